"""Only the settings without which Celery cannot log in."""

import celeryconfig
from redis_settings import MASTER, SENTINEL_LOGIN

broker_url = result_backend = celeryconfig.broker_url
broker_transport_options = result_backend_transport_options = {
    "master_name": MASTER,
    "sentinel_kwargs": SENTINEL_LOGIN,
}
