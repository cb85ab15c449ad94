"""The steps that `provision` reports, and the work that it leaves out."""

import pytest

from redis_ha.errors import CommandFailed
from redis_ha.provision import apply
from redis_ha.provision.scripts import ScriptRun, StepResult
from tests.unit.procedures.fake.scripts import DUE


def results(fake, node):
    return {step.step: step.result for step in fake.steps if step.node == node}


def test_steps_are_read_from_the_output_of_scripts(empty):
    empty.provision()
    assert {step.node for step in empty.steps} == {"redis1", "redis2", "redis3"}
    assert results(empty, "redis2")["packages"] == results(empty, "redis2")["redis"] == "changed"
    empty.forget_events()
    empty.provision()
    assert ({step.result for step in empty.steps}, empty.events) == ({"ok"}, [])


@pytest.mark.parametrize("script", ["1-provision.sh", "2-configure.sh"])
def test_failure_of_a_script_is_a_failed_step_and_an_error(fake, script):
    fake.machine("redis2").failing.add(f"redis/{script}")
    with pytest.raises(CommandFailed, match=r"^redis2: .* no space left$"):
        fake.provision()
    failed = [(step.node, step.step) for step in fake.steps if step.result == "failed"]
    assert failed == [("redis2", script)]


def test_runtime_users_are_saved_before_the_restart_of_an_interrupted_run(fake):
    fake.machine("redis3").files[f"{DUE}/redis"] = b"restart\n"
    fake.redis("redis3").set_user("shop", ["on", ">secret"])
    fake.provision(is_check=True)
    assert fake.events == []
    fake.provision()
    assert (fake.restarts(), "shop" in fake.redis("redis3").users) == (["redis3"], True)


@pytest.mark.parametrize("has_packages", [True, False])
def test_servers_get_a_second_query_only_after_packages_have_changed(fake, has_packages):
    """An installation may take long."""
    sentinel, queries = fake.machine("redis1").running["sentinel"], []
    answer = sentinel.answer
    sentinel.answer = lambda client, words: queries.append(words) or answer(client, words)
    fake.machine("redis2").has_packages = has_packages
    apply.provision_required(ScriptRun.for_servers(fake.environment, fake.on_step))
    assert sum("CKQUORUM" in words for words in queries) == (1 if has_packages else 3)


def test_step_record_has_milliseconds():
    record = StepResult("redis1", "packages", "ok", 1.23456).as_json()
    expected = {"node": "redis1", "step": "packages", "result": "ok", "seconds": 1.235}
    assert record | expected == record
