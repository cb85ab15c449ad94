"""Change to TLS and back: the configuration of servers, and when a change is refused."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from redis_ha import inventory, proc
from redis_ha.cluster.reading import config_file
from redis_ha.cluster.reading.client import client_address
from redis_ha.errors import InventoryError, NotApplicable
from redis_ha.inventory.access import Access
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.tls import TlsPhase
from redis_ha.proc import Result
from redis_ha.provision import files
from redis_ha.provision.access import tls
from redis_ha.provision.scripts import ScriptRun
from tests.unit import builders

PLAIN, ADDING, TLS, REMOVING = TlsPhase


@pytest.fixture
def built(tmp_path: Path) -> Environment:
    return builders.folders(tmp_path)


def config(built: Environment, process: str = "redis") -> str:
    context = files.context_for(built, built.node("redis1"), "redis1")
    return files.server_configs(context)[process]


@pytest.mark.parametrize(("process", "port"), [("redis", "6379"), ("sentinel", "26379")])
def test_server_with_tls_has_no_other_port(built: Environment, process: str, port: str) -> None:
    assert not config_file.has_tls(config(built, process))
    text = config(built.with_tls(TLS), process)
    settings = config_file.parse_config(text)
    assert config_file.has_tls(text)
    assert settings[("port",)] == (("0",),)
    assert settings[("tls-port",)] == ((port,),)
    assert settings[("tls-replication",)] == (("yes",),)


def test_lines_that_a_server_keeps_after_tls_are_no_difference(built: Environment) -> None:
    plain, with_tls = config(built), config(built.with_tls(TLS)).splitlines()
    off = ["port 6379", "tls-port 0", "tls-replication no", "tls-auth-clients yes"]
    others = [line for line in with_tls if not line.startswith(("port ", "tls-"))]
    rewritten = "\n".join([*others, *off])
    assert config_file.setting_differences(plain, rewritten) == []
    assert config_file.setting_differences(plain, rewritten.replace("tls-port 0", "tls-port 1"))


def test_settings_come_in_an_order_that_redis_accepts(built: Environment) -> None:
    node = built.node("redis1")
    certificates, trusted, ports = tls._settings(built, node, ADDING)
    assert certificates[::2] == ("tls-cert-file", "tls-key-file")
    assert trusted[0] == "tls-ca-cert-file"
    assert ports == ("port", "0", "tls-port", "6379", "tls-replication", "yes")
    first, *_ = tls._settings(built, node, REMOVING)
    assert first == ("tls-port", "0", "port", "6379", "tls-replication", "no")


def test_stopped_servers_change_at_once(built: Environment) -> None:
    run = ScriptRun(built.with_tables(Access(tls=True)), (), print, print)
    tls.begin_stopped(run, builders.snapshot())
    assert built.tls.phase is PLAIN
    down = [builders.redis_view(name, "down") for name in builders.NAMES]
    tls.begin_stopped(run, builders.snapshot(down, []))
    assert built.tls.phase is TLS


@pytest.mark.parametrize("output", ["No tls-cert-file configured!", "Failed finding TLS support."])
def test_local_server_without_tls_is_refused(
    built: Environment, output: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(proc, "run", lambda *_, **__: Result((), 1, output, ""))
    tls.require_support(built)
    with_tls = built.with_tables(Access(tls=True))
    if "configured" in output:
        tls.require_support(with_tls)
    else:
        with pytest.raises(NotApplicable, match="was built without TLS: install one that has it"):
            tls.require_support(with_tls)


def test_address_of_a_client_has_no_port() -> None:
    entries = SimpleNamespace(four={"addr": "10.0.0.7:4711"}, six={"addr": "[fd00::7]:4711"})
    assert client_address(entries.four) == "10.0.0.7"
    assert client_address(entries.six) == "fd00::7"


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ('[access]\ncertificates = "own"', "access.certificates: needs `tls = true`"),
        ("[access]\ntls = true\n[redis.directives]\ntls-port = 1", "is set by access.tls"),
    ],
)
def test_keys_that_contradict_tls_are_refused(text: str, reason: str, tmp_path: Path) -> None:
    nodes = [
        f'[[nodes]]\nname = "{name}"\nhost = {host}\nroles = {roles}\nsentinels = [26379]'
        for name, host, roles in (
            ("redis1", 11, ["redis"]),
            ("redis2", 12, ["redis"]),
            ("web1", 21, ["proxy", "web", "typo3"]),
        )
    ]
    path = tmp_path / "shop.toml"
    path.write_text("\n".join([text, *nodes]))
    with pytest.raises(InventoryError) as caught:
        inventory.load(str(path))
    assert reason in str(caught.value)
