import pytest

from redis_ha.drill import load as drill_load
from redis_ha.drill.clients import ClientSettings
from redis_ha.drill.history import History, Operation
from redis_ha.drill.load import LOADS
from redis_ha.drill.web_history import EDITOR, PAGE, VISITOR
from redis_ha.drill.worker import WorkerConfig
from redis_ha.optional.web.clients import SiteLoad, WebLoad
from tests.unit import builders

SITE_LOAD = SiteLoad((PAGE, VISITOR, EDITOR), 20.0, "secret", "secret", visitors=3)
WEB_LOAD = WebLoad("web1", (), "127.0.0.1", 80, {}, typo3=SITE_LOAD)


def config(*visits: WebLoad) -> WorkerConfig:
    return WorkerConfig(
        "drill", "", (), ClientSettings({"a": "127.0.0.1"}, 1, (), "m", "", ""), 10, visits
    )


def operations_of(client: str, count: int = drill_load.WRITES) -> list[Operation]:
    return [builders.operation(float(number), client=client) for number in range(count)]


def writers(count: int = drill_load.WRITES) -> list[Operation]:
    return [op for load in LOADS for op in operations_of(f"{load.kind}-0", count)]


def site(*pages: int) -> list[Operation]:
    """Return the operations of a load with a site, by the number of pages of each visitor."""
    visitors = [
        op for name, count in enumerate(pages) for op in operations_of(f"{VISITOR}-{name}", count)
    ]
    return [*writers(), *operations_of(f"{PAGE}-1"), *operations_of(f"{EDITOR}-1", 3), *visitors]


def slowest(operations: list[Operation], *visits: WebLoad) -> tuple[str, int, int]:
    return drill_load.slowest_kind(History(operations), config(*visits))


def test_slowest_kind_of_client_counts() -> None:
    first = LOADS[0].kind
    assert slowest([*writers(), *operations_of("naive-1")]) == (first, 50, 50)
    assert slowest([*writers(49), *operations_of("role-0")]) == (first, 49, 50)
    assert slowest(writers()[:-1]) == (LOADS[-1].kind, 49, 50)
    assert slowest(writers(), WEB_LOAD)[:2] == (PAGE, 0)


@pytest.mark.parametrize("pages", [(60, 2), (60, 2, 1), (2, 2, 0)])
def test_load_is_not_warm_before_all_logins(pages: tuple[int, ...]) -> None:
    assert slowest(site(*pages), WEB_LOAD) == (VISITOR, 2, 3)


def test_load_is_warm_after_all_logins() -> None:
    _, done, required = slowest(site(2, 2, 2), WEB_LOAD)
    assert done == required
