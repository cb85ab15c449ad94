"""A Celery application with the settings of the manual, or those of `CELERY_CONFIG_MODULE`."""

import time
from os import environ

from celery import Celery

app = Celery()
app.config_from_object(environ.get("CELERY_CONFIG_MODULE", "celeryconfig"))
app.conf.task_default_queue = environ["QUEUE"]


@app.task
def work(seconds: float) -> None:
    time.sleep(seconds)


@app.task(track_started=True)
def tracked_work(seconds: float) -> None:
    time.sleep(seconds)
