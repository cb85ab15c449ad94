"""Steps that several scenarios take on the fake set."""

from contextlib import suppress
from dataclasses import replace

import redis
from prometheus_client.parser import text_string_to_metric_families

from redis_ha.monitor import source
from redis_ha.monitor.exporter import Exporter
from redis_ha.operations import lifecycle
from redis_ha.provision.scripts import ScriptRun


def change_redis(fake, **settings):
    fake.change(replace(fake.topology.redis, **settings))


def running(fake):
    return [name for name, machine in fake.world.machines.items() if "redis" in machine.running]


def stop(fake):
    lifecycle.down(fake.environment)
    fake.environment.provider.up(fake.log)


def lose(fake, *names):
    for name in names:
        machine = fake.machine(name)
        for process in [*machine.running]:
            machine.stop(process)
        machine.is_reachable = False
    fake.sleep(10)
    fake.forget_events()


def is_ready(connect):
    with suppress(redis.RedisError), connect("old") as connected:
        return connected.ping()
    return False


def finder(fake):
    find = source.of_inventory(fake.environment)
    return lambda: replace(find(), connect=fake.connect)


def scraper(fake):
    """Return a function that returns the samples by their names and labels."""
    exporter = Exporter("shop", finder(fake), fake.log)

    def scrape():
        samples = {}
        for family in text_string_to_metric_families(exporter.text()):
            for sample in family.samples:
                assert sample.labels.pop("set") == "shop"
                words = (sample.name.removeprefix("redis_ha_"), *sample.labels.values())
                samples[" ".join(words).strip()] = sample.value
        return samples

    return scrape


NODES = ("redis1", "redis2", "redis3")


def up(fake):
    lifecycle.up(ScriptRun.for_servers(fake.environment, fake.on_step, fake.log)).require_complete()


def damage(fake, names, process, change):
    for machine in map(fake.machine, names):
        path = machine.config_path(process)
        if (text := change(machine.files.pop(path))) is not None:
            machine.files[path] = text
