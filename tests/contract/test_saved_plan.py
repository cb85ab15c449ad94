"""`provision --check --save PLAN` and `provision --plan PLAN`."""

from pathlib import Path

import pytest

from redis_ha.cluster.reading.client import redis_client
from redis_ha.nodes.environment import opened
from tests.contract.conftest import SUBNET, one_node
from tests.contract.inv import Inv


def test_plan_is_applied_only_while_nothing_else_has_changed(bare: Inv, tmp_path: Path) -> None:
    def want(memory: str) -> None:
        text = one_node(f"127.6.{SUBNET}.0/24")
        bare.inventory.write_text(text.replace("[redis]", f'[redis]\nmaxmemory = "{memory}"'))

    def refusal() -> str:
        result = bare("provision", "--plan", str(plan))
        assert result.status == 1
        return result.error

    plan = tmp_path / "request 7" / "plan.json"
    want("100mb")
    assert bare("up").status == 0
    want("200mb")
    assert bare("provision", "--check", "--save", str(plan)).status == 0
    text = plan.read_text()
    assert "maxmemory" in text
    assert [secret for secret in bare.secrets if secret in text] == []
    plan.write_text(text, encoding="utf-8-sig", newline="\r\n")  # as it returns from a ticket

    want("300mb")
    assert "not as in the plan: the inventory" in refusal()
    want("200mb")
    with (
        opened(str(bare.inventory), "local") as environment,
        redis_client(environment, environment.node("redis1")) as client,
    ):
        client.config_set("tcp-keepalive", "0")
        assert "the running redis of redis1" in refusal()
        assert client.info()["maxmemory"] == 100 << 20
        client.config_set("tcp-keepalive", "60")
        applied = bare("provision", "--plan", str(plan))
        assert applied.status == 0, applied.err
        assert client.info()["maxmemory"] == 200 << 20


@pytest.mark.parametrize(
    ("option", "message"),
    [("--save", "only works with --check"), ("--plan", "is not a complete plan")],
)
def test_wrong_use_is_explained(bare: Inv, option: str, message: str) -> None:
    result = bare("provision", option, str(bare.inventory))
    assert result.status == 2
    assert message in result.error
