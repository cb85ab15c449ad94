"""An application that has only the variables of `connect env`."""

import os
import time
from contextlib import suppress
from itertools import count

from redis import RedisError, Sentinel

variables = os.environ
options = {"socket_timeout": 1}
if ca := variables.get("REDIS_CA_FILE"):
    options |= {"ssl": True, "ssl_ca_certs": ca}
sentinels = Sentinel(
    [address.split(":") for address in variables["REDIS_SENTINELS"].split(",")],
    sentinel_kwargs={
        "username": variables["REDIS_SENTINEL_USERNAME"],
        "password": variables["REDIS_SENTINEL_PASSWORD"],
        **options,
    },
)
master = sentinels.master_for(
    variables["REDIS_MASTER_NAME"],
    username=variables["REDIS_USERNAME"],
    password=variables["REDIS_PASSWORD"],
    **options,
)
for number in count(1):
    with suppress(RedisError):
        key = f"shop:variables:{number}"
        pipeline = master.pipeline(transaction=False).set(key, number)
        _, replicas, client = pipeline.wait(1, 500).client_info().execute()
        if replicas:
            os.write(1, f"{key} confirmed by {client['laddr']}\n".encode())
    time.sleep(0.5)
