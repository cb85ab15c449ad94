"""The drop-in of Redis's unit."""

from dataclasses import replace

import pytest

from redis_ha import inventory
from redis_ha.provision import redis
from tests.unit import builders

UNIT = "# /usr/lib/systemd/system/redis.service\n[Service]\nExecStop=/bin/kill $MAINPID\n"


def drop_in(name: str, *lines: str) -> str:
    return "\n".join(("", f"# /etc/systemd/system/redis.service.d/{name}", "[Service]", *lines, ""))


CASES = {
    "no unit": ("", []),
    "the unit's": (UNIT, ["/bin/kill $MAINPID"]),
    "not ours": (UNIT + drop_in("10-redis-ha.conf", "ExecStop=ours"), ["/bin/kill $MAINPID"]),
    "no later one": (UNIT + drop_in("override.conf", "ExecStop=later"), ["/bin/kill $MAINPID"]),
    "replaced before": (UNIT + drop_in("05-a.conf", "ExecStop=", "ExecStop = -a"), ["-a"]),
    "several lines": ("#ExecStop=a \\\nExecStop=b\\\n; text\nc\nExecStopPost=d\n", ["b c"]),
}


@pytest.mark.parametrize(("unit", "commands"), CASES.values(), ids=CASES)
def test_stop_commands_are_those_before_our_drop_in(unit: str, commands: list[str]) -> None:
    assert redis.stop_commands(unit, "10-redis-ha.conf") == commands


def test_systemd_expands_nothing_in_the_names_of_append_only_files(tmp_path) -> None:
    topology = inventory.load("default")
    settings = replace(topology.redis, directives={"appendfilename": '"100% $a"'})
    environment = builders.folders(tmp_path, topology.with_tables(settings))
    variables = redis.variables(environment, environment.node("redis1"), {})
    assert variables["aof_names"] == 'appendonlydir "100%% $$a"'
