"""A hook of pytest that saves the logs of a failed test's nodes, before its fixtures end."""

import pytest

from redis_ha.nodes.environment import Environment
from tests.contract.inv import Inv


def pytest_exception_interact(node: pytest.Item | pytest.Collector) -> None:
    commands: dict[tuple[str, str], Inv] = {}
    for fixture in (getattr(node, "funcargs", None) or {}).values():
        for value in (fixture, *getattr(fixture, "__dict__", {}).values()):
            if isinstance(value, Inv):  # it also has the variables that its commands need
                commands[value.inventory.stem, value.provider] = value
            elif isinstance(value, Environment):
                path, provider = value.topology.path, value.choice.name
                commands.setdefault((path.stem, provider), Inv(path, provider))
    for inv in commands.values():
        inv.save_logs()
