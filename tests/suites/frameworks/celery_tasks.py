"""A Celery application with the settings of the manual, or those of `CELERY_CONFIG_MODULE`."""

from os import environ

from celery import Celery

app = Celery()
app.config_from_object(environ.get("CELERY_CONFIG_MODULE", "celeryconfig"))


@app.task
def double(number: int) -> int:
    return 2 * number
