"""The order of the timeouts does not depend on the inventory."""

import pytest

from redis_ha import inventory
from redis_ha.optional.web import service as web_service
from redis_ha.optional.web.role import Web
from redis_ha.roles.sentinel import Sentinel


@pytest.mark.parametrize("page_s", [1, 240, 3600])
@pytest.mark.parametrize("down_after_ms", [1000, 2000, 30_000])
def test_outer_timeouts_are_longer(page_s: int, down_after_ms: int) -> None:
    tables = (Web(page_s=page_s), Sentinel(down_after_ms=down_after_ms))
    timeouts = web_service.web_timeouts(inventory.load("default").with_tables(*tables))
    assert timeouts.connect_s < timeouts.hold_s < timeouts.read_s < timeouts.lock_s
    assert timeouts.terminate_s >= page_s + timeouts.lock_s + timeouts.read_s
    assert timeouts.fastcgi_s > timeouts.terminate_s
