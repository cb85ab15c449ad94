"""Which users of an existing server are reported. The suite of this name tests our own users."""

import pytest

from redis_ha.doctor.hello_channel import publishers
from redis_ha.finding import Severity
from tests.unit.builders import redis_view, snapshot

CASES = {
    "shop on ~* &* +@all -@admin": [Severity.RISKY],
    "shop on resetchannels &_[^x]* -@all +@pubsub": [Severity.RISKY],
    "shop on resetchannels -@all (resetchannels &*:hello -@all +publish)": [Severity.RISKY],
    "shop on &* -@all +subscribe (resetchannels &[^_]* -@all +publish)": [],
    "shop off ~* &* +@all -@admin": [],
    "watcher on &* -@all +publish +slaveof": [],
    "default on ~* &* +@all": [],
}


@pytest.mark.parametrize(("user", "severities"), CASES.items(), ids=CASES)
def test_application_that_may_publish_is_reported(user: str, severities: list[Severity]) -> None:
    servers = [redis_view(name, users=(f"user {user}",)) for name in ("redis1", "redis2")]
    assert [finding.severity for finding in publishers(snapshot(servers))] == severities
