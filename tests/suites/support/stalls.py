"""Freeze Redis servers for a while, as an overloaded machine does."""

from contextlib import contextmanager
from threading import Timer

from redis_ha.cluster.changing import wait

STALL_S = 8


@contextmanager
def stalled(environment, *roles, seconds=STALL_S):
    """Freeze the servers with these roles from the start of the block; yield their nodes."""
    servers = wait.wait_healthy(environment).nodes
    nodes = [environment.node(server.name) for server in servers if server.role in roles]

    def resume():
        for node in nodes:
            node.units.resume("redis")

    for node in nodes:
        node.units.pause("redis")
    timer = Timer(seconds, resume)
    timer.start()
    try:
        yield nodes
    finally:
        timer.cancel()
        timer.join()
        if environment.is_up():
            resume()
