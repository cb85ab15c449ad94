"""The manual's settings, for a worker that subscribes to nothing."""

import celeryconfig

broker_url = result_backend = celeryconfig.broker_url
worker_enable_remote_control = False
