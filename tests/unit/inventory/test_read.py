import re
import tomllib
from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.errors import InventoryError
from redis_ha.inventory import INVENTORIES
from redis_ha.optional.commander.role import Commander
from redis_ha.optional.typo3.role import Typo3
from tests.unit.inventory.files import FINE, written


def refusal(folder: Path, text: str) -> str:
    """Return the error message without the file's path."""
    path = written(folder, text)
    with pytest.raises(InventoryError) as caught:
        inventory.load(path)
    lines = str(caught.value).splitlines()
    assert all(line.startswith(f"{path}: ") for line in lines)
    return "\n".join(line.removeprefix(f"{path}: ") for line in lines)


@pytest.mark.parametrize("path", sorted(INVENTORIES.glob("*.toml")), ids=lambda path: path.stem)
def test_sample_inventories_are_valid(path: Path) -> None:
    assert inventory.load(str(path)).name == path.name.split(".")[0]


def test_default_inventory_has_three_nodes() -> None:
    default = inventory.load("default")
    nodes = {node.name: (node.priority, node.sentinels) for node in default.redis_nodes}
    assert nodes == {"redis1": (50, (26379,)), "redis2": (75, (26379,)), "redis3": (100, (26379,))}
    assert (default.sentinel.quorum, default.sentinel.master_name) == (2, "mymaster")
    assert default.table(Commander).port == 8081
    assert default.node("redis1").roles == ("redis", "commander")
    assert default.node("web1").roles == ("proxy", "web")


def test_base_inventory_of_the_cases_is_valid(tmp_path: Path) -> None:
    loaded = inventory.load(written(tmp_path, FINE))
    assert loaded.name == "mine"


REDIS_KEYS = (
    "appendfsync, databases, directives, maxmemory, maxmemory_policy, min_replicas_max_lag, "
    "min_replicas_to_write, port, product, purposes"
)
TOP_KEYS = (
    "access, adopted, backup, client, commander, docker, extends, hosts, instance, local, "
    "monitor, nodes, proxy, redis, "
    "sentinel, site, typo3, vagrant, web, without"
)
BROKEN = {
    "unknown table": (
        ("[redis]", "[colours]\nred = 1\n[redis]"),
        f"colours: unknown key; valid keys are {TOP_KEYS}",
    ),
    "name at the top": (
        ("[redis]", 'name = "other"\n[redis]'),
        f"name: unknown key; valid keys are {TOP_KEYS}",
    ),
    "unknown key of a table": (
        ("[redis]", "[redis]\ncolour = 1"),
        f"redis.colour: unknown key; valid keys are {REDIS_KEYS}",
    ),
    "unknown key of a node": (
        ("host = 12", "host = 12\nport = 1"),
        "nodes[1].port: unknown key; valid keys are address, host, login, memory_mb, name, "
        "priority, roles, sentinels",
    ),
    "missing key": (("host = 12", ""), "nodes[1].host: is required"),
    "text instead of a number": (
        ("quorum = 2", 'quorum = "two"'),
        "sentinel.quorum: input should be a valid integer, unable to parse string as an integer, "
        "not `two`",
    ),
    "truth instead of a number": (
        ("quorum = 2", "quorum = true"),
        "sentinel.quorum: input should be a valid integer, not `True`",
    ),
    "priority too high": (
        ("priority = 75", "priority = 1001"),
        "nodes[1].priority: input should be less than or equal to 1000, not `1001`",
    ),
    "priority below 0": (
        ("priority = 75", "priority = -1"),
        "nodes[1].priority: input should be greater than or equal to 0, not `-1`",
    ),
    "unknown role": (
        ('roles = ["redis"]\npriority = 75', 'roles = ["db"]'),
        "nodes[1].roles[0]: input should be 'redis', 'sentinel', 'commander', "
        "'proxy', 'web', 'typo3', 'site' or 'monitor', "
        "not `db`",
    ),
    "name that is no host name": (
        ('"redis2"', '"Redis_2"'),
        "nodes[1].name: takes up to 31 lower-case letters, digits and `-`, a letter first, "
        "no `-` at the end, not `Redis_2`",
    ),
    "same name": (
        ('"redis2"', '"redis1"'),
        "nodes.name: `redis1` is used 2 times, but must be unique",
    ),
    "same host number": (
        ("host = 12", "host = 11"),
        "nodes.host: `11` is used 2 times, but must be unique",
    ),
    "quorum above the number of Sentinels": (
        ("quorum = 2", "quorum = 3"),
        "sentinel.quorum: at most 2 (the number of Sentinels)",
    ),
    "more replicas asked for than there are": (
        ("to_write = 1", "to_write = 2"),
        "redis.min_replicas_to_write: at most 1 (the number of replicas)",
    ),
    "no node that may be master": (
        (r"priority = \d+", "priority = 0"),
        "nodes: at least one with the role redis needs a priority above 0",
    ),
    "no node with Redis": (
        (r'\["redis"\]', '["web"]'),
        "nodes: at least one with the role redis needs a priority above 0",
    ),
}


@pytest.mark.parametrize(("edit", "message"), BROKEN.values(), ids=BROKEN.keys())
def test_error_has_the_key_and_the_allowed_values(
    edit: tuple[str, str], message: str, tmp_path: Path
) -> None:
    old, new = edit
    pattern = old if "\\" in old else re.escape(old)
    text = re.sub(pattern, new, FINE)
    assert text != FINE
    tomllib.loads(text)  # valid TOML: the error is about its content
    assert refusal(tmp_path, text) == message


ROUGHLY = {
    "no nodes": ("[redis]\n", ["nodes: is required"]),
    "empty nodes": ("nodes = []\n", ["nodes: ", "at least 1"]),
    "nodes that are no list": ("nodes = 3\n", ["nodes: ", "`3`"]),
    "nodes by name": (
        '[nodes.redis1]\nname = "redis1"\nhost = 11\nroles = ["redis"]\n',
        ["nodes: ", "`[[nodes]]`"],
    ),
    "single brackets": (
        FINE.replace("[[nodes]]", "[nodes]"),
        ["line 15", "Cannot declare ('nodes',) twice"],
    ),
    "a key after the last node": (f'{FINE}jump = "gate"\n', ["nodes[1].jump: unknown key"]),
    "a key in the wrong table": (f"{FINE}[local]\nquorum = 2\n", ["local.quorum: unknown key"]),
    "swapped letters": (f"{FINE}[access]\ntsl = true\n", ["access.tsl: unknown key", ", tls, "]),
    "a key of a table in a list": (
        f'{FINE}[[access.users]]\nname = "shop"\nkey = ["a"]\n',
        ["access.users[0].key: unknown key (did you mean `keys`?)"],
    ),
    "a boolean as a number": (FINE.replace("75", "false"), ["nodes[1].priority: ", "`False`"]),
    "a directive that is a key": (
        FINE.replace("quorum = 2", "down-after-milliseconds = 5000"),
        ["sentinel.down-after-milliseconds: unknown key", "down_after_ms"],
    ),
    "the same among the directives": (
        f"{FINE}[sentinel.directives]\ndown-after-milliseconds = 5000\n",
        ["is set by sentinel.down_after_ms"],
    ),
    "no Sentinel": (FINE.replace("sentinels = [26379]", ""), ["add `sentinels = [26379]`"]),
    "a fraction": (FINE.replace("[redis]", '[redis]\nmaxmemory = "1.5gb"'), ["`1536mb`"]),
    "nodes that are no tables": ('nodes = ["redis1"]\n', ["nodes: ", "`['redis1']`"]),
    "table that is none": (f"redis = 3\n{FINE.replace('[redis]', '[local]')}", ["redis: ", "`3`"]),
    "bad subnet": (f'{FINE}\n[docker]\nsubnet = "10.0.0.0/99"\n', ["docker.subnet: ", "/99"]),
    "subnet with host bits": (f'{FINE}\n[docker]\nsubnet = "10.0.0.1/24"\n', ["docker.subnet: "]),
    "subnet too small for a node": (
        f'{FINE}\n[docker]\nsubnet = "10.0.0.0/29"\n',
        ["docker.subnet", "10.0.0.0/29", "redis1"],
    ),
    "local network too small for a node": (
        f'{FINE}\n[local]\nnetwork = "127.0.0.0/29"\n',
        ["local.network", "127.0.0.0/29", "redis1"],
    ),
    "local network that is not this machine's": (
        f'{FINE}\n[local]\nnetwork = "192.0.2.0/24"\n',
        ["local.network", "127.0.0.0/8"],
    ),
    "the console on the port of Redis": (
        FINE.replace('roles = ["redis"]', 'roles = ["redis", "commander"]', 1)
        + "\n[commander]\nport = 6379\n",
        ["commander.port: redis1 uses port 6379 already"],
    ),
    "the console on the port of a Sentinel": (
        FINE.replace('roles = ["redis"]', 'roles = ["redis", "commander"]', 1)
        + "\n[commander]\nport = 26379\n",
        ["commander.port: redis1 uses port 26379 already"],
    ),
    "a database that Redis does not have": (
        f"{FINE}\n[commander]\ndatabases = [0, 16]\n",
        ["commander.databases: at most 15 (redis.databases), not `16`"],
    ),
    "a database twice": (
        f"{FINE}\n[commander]\ndatabases = [1, 1]\n",
        ["commander.databases: lists 1 more than once"],
    ),
    "no database": (f"{FINE}\n[commander]\ndatabases = []\n", ["commander.databases: "]),
    "a place to listen that is none": (
        f'{FINE}\n[commander]\nlisten = "everywhere"\n',
        ["commander.listen: ", "'loopback', 'node' or 'all'"],
    ),
    "a prefix without its slash": (
        f'{FINE}\n[commander]\nurl_prefix = "redis"\n',
        ["commander.url_prefix: "],
    ),
    "the proxy on the port of Redis": (
        FINE.replace('roles = ["redis"]', 'roles = ["redis", "proxy"]', 1),
        ["proxy.port: redis1 uses port 6379 already"],
    ),
    "the proxy's page on its own port": (
        f'{FINE}\n[[nodes]]\nname = "web1"\nhost = 21\nroles = ["proxy"]\n'
        "[proxy]\nstatus_port = 6379\n",
        ["proxy.status_port: web1 uses port 6379 already"],
    ),
    "a proxy and no Sentinel to follow": (
        FINE.replace("sentinels = [26379]", "sentinels = []").replace("quorum = 2", "quorum = 1")
        + '\n[[nodes]]\nname = "web1"\nhost = 21\nroles = ["proxy"]\n',
        ["the proxy needs Sentinels, and no node has one"],
    ),
    "two Sentinels on one port": (
        FINE.replace("sentinels = [26379]", "sentinels = [26379, 26379]", 1),
        ["nodes[0].sentinels: lists 26379 more than once"],
    ),
    "a Sentinel on the port of Redis": (
        FINE.replace("sentinels = [26379]", "sentinels = [6379]", 1),
        ["nodes.sentinels: redis1 uses port 6379 already"],
    ),
    "a name of two lines": (FINE.replace('"redis2"', '"""a\nb"""'), ["nodes[1].name: "]),
    "no TOML": ("nodes = [", ["not valid TOML: "]),
}


@pytest.mark.parametrize(("text", "parts"), ROUGHLY.values(), ids=ROUGHLY.keys())
def test_error_names_the_cause(text: str, parts: list[str], tmp_path: Path) -> None:
    message = refusal(tmp_path, text)
    assert [part for part in parts if part not in message] == []


ALL = {
    "two values": (
        FINE.replace("host = 12", "host = 1").replace("quorum = 2", "quorum = 0"),
        ["nodes[1].host: ", "sentinel.quorum: "],
    ),
    "a key and a value": (
        f"{FINE}\n[client]\ncolour = 1\n[redis.directives]\ntimeout = [1]\n",
        ["client.colour: ", "redis.directives.timeout: takes a number, a boolean, or one line"],
    ),
    "two contradictions": (
        f'{FINE}\n[local]\nnetwork = "192.0.2.0/24"\n[redis.directives]\nport = 1\n',
        ["local.network: ", "redis.directives.port: "],
    ),
}


@pytest.mark.parametrize(("text", "parts"), ALL.values(), ids=ALL)
def test_each_error_of_a_file_has_a_line(text: str, parts: list[str], tmp_path: Path) -> None:
    lines = refusal(tmp_path, text).splitlines()
    assert [sum(part in line for part in parts) for line in lines] == [1] * len(parts)


@pytest.mark.parametrize(
    ("size", "size_bytes"),
    [("2GB", 2 << 30), ("2G", 2 * 10**9), ("512m", 512 * 10**6), ("2000000b", 2 * 10**6)],
)
def test_size_is_read_as_redis_reads_it(size: str, size_bytes: int, tmp_path: Path) -> None:
    text = FINE.replace("[redis]", f'[redis]\nmaxmemory = "{size}"')
    assert inventory.load(written(tmp_path, text)).redis.maxmemory_bytes == size_bytes


UNSURE = {
    "a line that is no TOML": FINE.replace("host = 12", "host: 12"),
    "the name of a table": FINE.replace("[sentinel]\nquorum = 2", "[sentinels]\nquorum = 1")
    .replace("sentinels = [26379]", "")
    .replace("priority = 75", "sentinels = [26379]"),
    "a node": FINE.replace("host = 12", "host = 1"),
    "a port": FINE.replace("[redis]\n", "[redis]\nport = 99999\n").replace("26379", "6379"),
    "a role": FINE.replace('["redis"]', '["redis", "typo3", "wep", "proxy"]', 1),
}


@pytest.mark.parametrize("text", UNSURE.values(), ids=UNSURE)
def test_consequence_of_an_error_is_not_reported(text: str, tmp_path: Path) -> None:
    assert len(refusal(tmp_path, text).splitlines()) == 1


SAVED = {
    "a byte-order mark": FINE.encode("utf-8-sig"),
    "UTF-16, as Windows PowerShell writes": FINE.encode("utf-16"),
    "UTF-16 of the other order": b"\xfe\xff" + FINE.encode("utf-16-be"),
    "line ends of Windows": FINE.replace("\n", "\r\n").encode(),
    "line ends of old Macs": FINE.replace("\n", "\r").encode(),
    "a number in quotes": FINE.replace("quorum = 2", 'quorum = "2"').encode(),
    "numbers of a list in quotes": FINE.replace("[26379]", '["26379"]').encode(),
    "a whole number with a point": FINE.replace("quorum = 2", "quorum = 2.0").encode(),
}


@pytest.mark.parametrize("content", SAVED.values(), ids=SAVED)
def test_encodings_and_line_ends_of_editors_are_read(content: bytes, tmp_path: Path) -> None:
    path = tmp_path / "mine.toml"
    path.write_text(FINE)
    plain = inventory.load(str(path))
    path.write_bytes(content)
    assert inventory.load(str(path)) == plain


def test_number_without_quotes_is_read_as_text(tmp_path: Path) -> None:
    text = FINE.replace("[redis]\n", "[redis]\nmaxmemory = 268435456\n")
    loaded = inventory.load(written(tmp_path, f"{text}\n[typo3]\nversion = 12.4\n"))
    assert (loaded.redis.maxmemory, loaded.table(Typo3).version) == ("268435456", "12.4")


def test_number_in_quotes_is_checked(tmp_path: Path) -> None:
    message = refusal(tmp_path, FINE.replace("quorum = 2", 'quorum = "0"'))
    assert message == "sentinel.quorum: input should be greater than or equal to 1, not `0`"


@pytest.mark.parametrize("name", ["mine.TOML", "MINE.TOML", "Mine.Toml"])
def test_file_name_may_have_capital_letters(name: str, tmp_path: Path) -> None:
    (tmp_path / name).write_text(FINE)
    assert inventory.load(str(tmp_path / name)).name == "mine"
    (tmp_path / "above.toml").write_text(f'extends = "{name}"')
    assert inventory.load(str(tmp_path / "above.toml")).sentinel.quorum == 2


def test_invalid_file_name_is_refused(tmp_path: Path) -> None:
    (tmp_path / "my shop.toml").write_text(FINE)
    with pytest.raises(
        InventoryError, match=r"the file's name: takes up to 31 lower-case letters.* not `my shop`"
    ):
        inventory.load(str(tmp_path / "my shop.toml"))


def test_invalid_encoding_is_reported_with_its_line(tmp_path: Path) -> None:
    (tmp_path / "mine.toml").write_bytes(f"# Köln\n{FINE}".encode("latin-1"))
    with pytest.raises(InventoryError, match="line 1 is not valid UTF-8; save the file as UTF-8"):
        inventory.load(str(tmp_path / "mine.toml"))


MISTAKES = (
    "```toml",
    "maxmemory = 256mb",
    "maxmemory = “256mb”",
    "port: 6379",
    "port = 06379",
    "port = 6379,",
    "port = 6379\u00a0",
    "x = Yes",
)


@pytest.mark.parametrize("line", MISTAKES)
def test_syntax_error_has_line_and_the_right_form(line: str, tmp_path: Path) -> None:
    message = refusal(tmp_path, FINE.replace("[redis]\n", f"[redis]\n{line}\n"))
    assert "(at line 3, column " in message
    assert message.endswith("`key = value`, with text in straight quotation marks")


def test_missing_inventory_is_an_error_with_all_names() -> None:
    with pytest.raises(
        InventoryError, match=r"nowhere\.toml: no such inventory; there are .*defau"
    ):
        inventory.load("nowhere")


def test_folder_is_refused_as_an_inventory(tmp_path: Path) -> None:
    (tmp_path / "folder.toml").mkdir()
    with pytest.raises(InventoryError, match=r"folder\.toml: Is a directory"):
        inventory.load(str(tmp_path / "folder.toml"))
