"""`drill` and `failover`, also interrupted ones."""

import json
import signal
import socket
from contextlib import suppress
from pathlib import Path

import pytest

from redis_ha import archive
from redis_ha.nodes import is_stopped
from redis_ha.templates import PROJECT
from redis_ha.wait import wait_until
from tests.contract.inv import Inv, run
from tests.suites.support.writes_under_load import LIGHT_LOAD
from tests.web_server import serving

LOAD = ("--load", str(LIGHT_LOAD))


def roles(inv: Inv) -> list[str]:
    return sorted(node["role"] for node in inv("status", "--json").record["nodes"])


FAULT_S = 180
"""The longest time until a drill causes its fault, on a busy machine."""


def network_of(inv: Inv) -> str:
    return inv.inventory.read_text().split("[local]")[1].split('"')[1].removesuffix("0/24")


def has_killed_redis(inv: Inv) -> bool:
    """Return whether a Redis refuses connections. `status` would take longer than a short fault."""
    for host in (11, 12, 13):
        try:
            socket.create_connection((f"{network_of(inv)}{host}", 6379), timeout=1).close()
        except ConnectionRefusedError:
            return True
    return False


def has_paused_redis(inv: Inv) -> bool:
    """Return whether a Redis of this environment is stopped by a signal."""
    network = network_of(inv)
    for folder in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # the process has ended
            title = (folder / "cmdline").read_text()
            if f" {network}" in title and is_stopped((folder / "stat").read_text()):
                return True
    return False


def test_drill_writes_records_and_a_report(inv: Inv) -> None:
    with serving(lambda _: (200, "")) as url:
        result = inv("drill", "--faults", "power,sentinel-kill:redis2:26379", "--site", url, *LOAD)
    assert result.status == 0, result.err
    assert "warning: these pages read nothing from the Redis" in result.err
    (page,) = [line for line in result.err.splitlines() if line.endswith("report.html")]
    folder = PROJECT / Path(page.removeprefix("record: ")).parent
    records = [json.loads(path.read_text()) for path in sorted(folder.glob("*.json"))]
    assert [(record["fault"], record["verdict"]) for record in records] == [
        ("power", "not applicable"),
        ("sentinel-kill", "valid"),
    ]
    assert "no power to cut" in records[0]["reason"]
    assert [len(record["rounds"]) for record in records] == [0, 1]
    assert records[1]["rounds"][0]["clients"]["site-page"]["pages"]["statuses"]["200"] > 0
    assert f"Visitors of {url}" in (folder / "report.html").read_text()
    (history,) = folder.glob("*.csv.gz")
    assert records[1]["rounds"][0]["history"] == history.name
    recheck = run("judge", str(folder))
    assert recheck.status == 0, recheck.err
    assert recheck.out.splitlines()[0] == (
        "valid, as recorded: 2 drills: 1 valid, 1 not applicable."
    )
    assert not any(secret in page for secret in inv.secrets for page in texts(folder))


def texts(folder: Path) -> list[str]:
    """Return the content of all files, unpacked."""
    return [archive.read_packed(path).decode() for path in folder.iterdir()]


def test_failover_reverts_the_fault_after_sigterm(inv: Inv) -> None:
    with inv.start("failover", "--fault", "host", *LOAD) as process:
        wait_until(lambda: has_killed_redis(inv), what="the fault", timeout_s=FAULT_S)
        process.send_signal(signal.SIGTERM)  # has the effect of Ctrl-C
        _, errors = process.communicate(timeout=60)
    assert process.returncode == 2
    assert errors.splitlines()[-1] == "redis-ha: interrupted; repeat the command to continue"
    assert "was reverted" in errors
    assert "down" not in roles(inv)
    assert inv("heal").status == 0


@pytest.mark.night
def test_heal_reverts_the_fault_of_a_killed_drill(inv: Inv) -> None:
    with inv.start("failover", "--fault", "hang", *LOAD) as process:
        wait_until(
            lambda: has_paused_redis(inv), what="the fault", timeout_s=FAULT_S, interval_s=0.01
        )
        process.kill()
        process.communicate(timeout=60)
    assert "down" in roles(inv)
    result = inv("heal")
    assert result.status == 0, result.err
    assert result.out.startswith("healthy: ")
    assert roles(inv) == ["master", "replica", "replica"]


@pytest.mark.parametrize(
    ("words", "line"),
    [
        (("--faults", ","), "--faults: specify at least one fault, or `all`"),
        (("--faults", ""), "`--faults` needs a value: --faults FAULTS"),
        (("--faults", "kill", "--compare", "hang"), "--compare: hang: not among --faults"),
        (("--rounds", "0"), "--rounds: takes a whole number from 1 to 1000, not `0`"),
    ],
)
def test_drill_refuses_invalid_options(inv: Inv, words: tuple[str, ...], line: str) -> None:
    result = inv("drill", *words)
    assert (result.status, result.out) == (2, "")
    assert line in result.error


def test_drill_with_an_unknown_fault_creates_no_folder(inv: Inv) -> None:
    before = set((PROJECT / "reports").glob("drill-*"))
    assert inv("drill", "--faults", "kill,nope").status == 2
    assert set((PROJECT / "reports").glob("drill-*")) == before
