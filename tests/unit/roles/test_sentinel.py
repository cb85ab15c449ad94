"""How long a restarted master may load its data."""

import pytest

from redis_ha.roles.sentinel import Sentinel

MASTER, PRIMARY = (f"sentinel {word}-reboot-down-after-period" for word in ("master", "primary"))
CASES = [
    ({}, [f"{MASTER} mymaster 2000"], 2000),
    ({MASTER: "mymaster 5000"}, [f"{MASTER} mymaster 5000"], 5000),
    ({PRIMARY: "mymaster 0"}, [f"{PRIMARY} mymaster 0"], 0),
    ({MASTER: "another 5000"}, [f"{MASTER} another 5000"], 0),
]


@pytest.mark.parametrize(("directives", "lines", "period_ms"), CASES)
def test_directives_may_set_another_period(
    directives: dict[str, bool | int | str], lines: list[str], period_ms: int
) -> None:
    settings = Sentinel(directives=directives)
    assert list(settings.lines) == lines
    assert settings.reboot_ms == period_ms
