"""`up` in an empty state, with a taken port, and after an interruption."""

import os
import signal
import socket

import pytest

from tests.contract.conftest import SUBNET, RunningEnvironment
from tests.contract.inv import Inv, run


def test_up_prints_the_status_and_the_next_steps(running_environment: RunningEnvironment) -> None:
    assert running_environment.up.status == 0, running_environment.up.err
    assert running_environment.up.out.startswith("contract is up (local)\n")
    assert f"\nConnect:\n  Sentinels    127.8.{SUBNET}.11:26379, " in running_environment.up.out
    assert "\nNext:\n  ./inv connect  " in running_environment.up.out
    assert running_environment.up.err.startswith("provider: local (as asked)\n")


def test_hints_select_the_environment_and_purge_invents_no_deletion(bare: Inv) -> None:
    selection = f"--inventory {bare.inventory} --provider local"
    error = run("maintenance", "on", "redis2", *bare.options).error
    assert error.endswith(f"`./inv maintenance redis2 on {selection}`")
    error = run("maintenance", INVOKE_INVENTORY=str(bare.inventory), INVOKE_PROVIDER="local").error
    assert error.endswith("`./inv maintenance NODE on`")
    assert "did you mean `phpredis`" in bare("connect", "php").error
    result = bare("status")
    assert (result.status, result.out, "does not exist yet" in result.error) == (1, "", True)
    assert bare("status", "--json").record["healthy"] is False
    result = bare("down", "--purge")
    assert (result.status, "does not exist" in result.out) == (0, True)


def test_up_with_a_taken_port_fails_and_writes_no_files(bare: Inv) -> None:
    address = f"127.6.{SUBNET}.12"
    with socket.create_server((address, 26379)):
        result = bare("up")
    assert (result.status, result.out) == (2, "")
    assert f"{address}:26379 cannot be used: Address already in use" in result.error
    assert "change `nodes.sentinels` or `local.network`" in result.error
    assert not (bare.folder / "supervisord.conf").exists()
    assert not (bare.folder / "redis1").exists()


@pytest.mark.night
def test_up_works_after_supervisord_was_killed_and_only_purge_deletes_passwords(bare: Inv) -> None:
    assert bare("up").status == 0
    secrets = bare.secrets
    os.kill(int((bare.folder / "supervisord.pid").read_text()), signal.SIGKILL)
    assert bare("up").status == 0  # the old servers still use the ports
    assert bare("down").out == "contract-bare is down (local)\n"
    assert bare.secrets == secrets
    assert bare("down", "--purge").out == "contract-bare is deleted (local)\n"
    assert not bare.folder.exists()


@pytest.mark.parametrize("step", ["supervisord runs", "redis1 redis, sentinel, guard: "])
def test_up_continues_after_an_interruption(step: str, bare: Inv) -> None:
    with bare.start("up") as process:
        assert process.stderr
        assert any(step in line for line in iter(process.stderr.readline, ""))
        process.send_signal(signal.SIGINT)
        _, rest = process.communicate(timeout=30)
    assert process.returncode == 2
    assert "Traceback" not in rest
    assert rest.splitlines()[-1] == "redis-ha: interrupted; repeat the command to continue"
    assert bare("up").status == 0
