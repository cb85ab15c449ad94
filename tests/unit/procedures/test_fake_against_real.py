"""A fake and a real server get the same file and the same commands, and have to agree."""

from functools import partial

import pytest
import redis

from redis_ha import proc
from redis_ha.cluster.reading import acl, client, config_file
from redis_ha.cluster.reading.sentinel import pairs
from redis_ha.nodes import LOOPBACK
from redis_ha.nodes.accounts import hashed
from redis_ha.providers import local
from redis_ha.wait import wait_until
from tests.bare_server import free_port
from tests.unit.procedures.fake import config, connection
from tests.unit.procedures.fake.machine import Machine
from tests.unit.procedures.fake.world import World
from tests.unit.procedures.steps import is_ready

OLD, NEW = hashed("old"), hashed("new")
COMMON = """\
# A comment
bind 127.0.0.1
port {port}
dir {folder}
protected-mode yes
requirepass old
user app on >old ~* resetchannels -@all +ping
"""
USERS = [
    "LOGIN default wrong",
    f"ACL SETUSER app {NEW}",
    "LOGIN app old",
    "LOGIN app new",
    f"ACL SETUSER app !{OLD[1:]}",
    f"ACL SETUSER app !{OLD[1:]}",
    "LOGIN app old",
    "ACL LOG 1",
    "ACL GETUSER app",
    "ACL GETUSER missing",
    "ACL DRYRUN app PING",
    "ACL DRYRUN app INFO",
    "ACL DRYRUN missing PING",
    f"ACL SETUSER other reset on {NEW} resetchannels -@all +info",
    "ACL LIST",
    "ACL DELUSER app",
    "LOGIN app new",
    "CLIENT KILL ID 99999",
    "CLIENT LIST ID 99998 99999",
    "CLIENT LIST TYPE replica",
]
REDIS = [
    *USERS,
    "CONFIG GET *",
    "CONFIG GET key-load-delay",
    f"ACL SETUSER default {NEW}",
    "CONFIG SET requirepass old",
    "ACL GETUSER default",
    "CONFIG SET requirepass new",
    "ACL GETUSER default",
    "ACL SETUSER limited on +@all -@admin -@dangerous +info",
    "ACL DRYRUN limited INFO",
    "ACL DRYRUN limited CONFIG REWRITE",
    "ACL DRYRUN limited CLIENT SETNAME 1",
    "ACL DELUSER limited",
    "CONFIG SET maxmemory 2mb min-replicas-to-write 1",
    "CONFIG SET maxmemory 3mb databases 16",
    "CONFIG SET misspelt 1",
    "CONFIG GET maxmemory",
    "SET key value",
    "CLIENT PAUSE 1 WRITE",
    "CLIENT UNPAUSE",
    "PUBSUB NUMSUB __sentinel__:hello",
    "ROLE",
    "INFO everything",
    "REPLICAOF 127.0.0.1 {unused}",
    "SET key value",
    "INFO everything",
    "CONFIG SET replica-serve-stale-data no",
    *("PING", "EXISTS key", "BGSAVE", "BGREWRITEAOF", "ROLE", "SET key value"),
    "CONFIG REWRITE",
]
SENTINEL = [
    *USERS,
    "SENTINEL MASTER other",
    "SENTINEL SET shop auth-user app auth-pass new down-after-milliseconds 60000",
    "SENTINEL CONFIG SET sentinel-pass new",
    "SENTINEL CONFIG GET *",
    "SENTINEL MASTER shop",
    "SENTINEL GET-MASTER-ADDR-BY-NAME shop",
    "SENTINEL REPLICAS shop",
    "SENTINEL CKQUORUM shop",
    "SENTINEL FAILOVER shop",
    "SENTINEL FLUSHCONFIG",
]
CASES = {
    "redis": (
        'save ""\nmaxmemory 1mb\nlazyfree-lazy-user-flush yes\nrepl-backlog-size 1mb\n',
        (),
        REDIS,
    ),
    "sentinel": ("sentinel monitor shop 127.0.0.1 {unused} 2\n", ("--sentinel",), SENTINEL),
}
SAME_INFO = ("role", "connected_slaves", "master_host", "master_link_status", "loading")
SAME_INFO += ("master_link_down_since_seconds", "min_slaves_good_slaves", "second_repl_offset")
SAME_MASTER = ("name", "ip", "port", "quorum", "down-after-milliseconds", "num-other-sentinels")
SAME_SETTINGS = config.DEFAULTS.keys() - {"replicaof"}
SAME_SETTINGS -= {name for name in config.DEFAULTS if name.startswith("tls-")}  # not in each build


def fields(names):
    return lambda reply: {name: pairs(reply).get(name) for name in names}


RELEVANT = {
    "ACL LOG": lambda log: [(one["reason"], one["username"]) for one in acl.log_entries(log)],
    "ACL GETUSER": lambda reply: reply and sorted(pairs(reply)["passwords"]),
    "ACL DRYRUN": lambda reply: reply == "OK",
    "ACL LIST": acl.parse_users,
    "CONFIG GET": fields(SAME_SETTINGS),
    "INFO": lambda reply: (acl.has_deleted(reply), [reply.get(name) for name in SAME_INFO]),
    "SENTINEL CONFIG GET": fields(("sentinel-pass", "sentinel-user", "resolve-hostnames")),
    "SENTINEL MASTER": fields(SAME_MASTER),
}
"""The part of a reply that procedures use, by the beginning of the command. Else it is all."""


def answer(connect, own, command):
    """Return the relevant part of a reply, or the first words of an error."""
    name, *words = command.split()
    try:
        if name == "LOGIN":
            with connect(words[1], user=words[0], name=None) as other:
                return other.ping()
        reply = client.send(own, name, *words)
    except redis.RedisError as error:
        return type(error), client.server_reply(error).split()[:2]
    part = next((part for start, part in RELEVANT.items() if command.startswith(start)), None)
    return part(reply) if part else reply


def answers(connect, commands):
    with connect("old") as own:
        return [(command, answer(connect, own, command)) for command in commands]


@pytest.mark.parametrize("process", CASES)
def test_fake_answers_and_rewrites_its_file_as_a_real_server(process, tmp_path):
    more, flags, commands = CASES[process]
    port, unused = free_port(), free_port()
    text = (COMMON + more).format(port=port, unused=unused, folder=tmp_path)
    commands = [command.format(unused=unused) for command in commands]

    world = World()
    machine = world.machines["one"] = Machine(world, "one", LOOPBACK)
    machine.files[machine.config_path(process)] = text.encode()
    machine.start(process)
    of_fake = answers(partial(connection.connect, world, LOOPBACK, port), commands)

    (file := tmp_path / "server.conf").write_text(text)
    connect = partial(client.connect, LOOPBACK, port, timeout_s=30)
    with proc.background(str(local.locate_server()), str(file), *flags):
        wait_until(lambda: is_ready(connect), what="the real server answers", timeout_s=60)
        of_real = answers(connect, commands)
    for (command, fake), (_, real) in zip(of_fake, of_real, strict=True):
        assert fake == real, command
    rewritten = machine.text(machine.config_path(process))
    assert config_file.setting_differences(rewritten, file.read_text()) == []
    assert rewritten.startswith("# A comment")
