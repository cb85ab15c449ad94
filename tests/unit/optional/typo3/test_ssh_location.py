"""Addresses of sites on other machines."""

import pytest

from redis_ha.errors import RedisHaError
from redis_ha.optional.typo3.check import site
from redis_ha.optional.typo3.check.site import SshLocation

VALID = {
    "ssh://web.example/srv/site": SshLocation("web.example", "/srv/site"),
    "ssh://ops@web.example:2222/srv/site/": SshLocation("web.example", "/srv/site/", "ops", 2222),
    "ssh://Shop/srv/a%20b": SshLocation("Shop", "/srv/a b"),
    "ssh://a%40b@[::1]:22/": SshLocation("::1", "/", "a@b", 22),
    "ssh://10.0.0.1/it's; $HOME": SshLocation("10.0.0.1", "/it's; $HOME"),
}


@pytest.mark.parametrize(("address", "location"), VALID.items(), ids=VALID)
def test_valid_address_is_read(address: str, location: SshLocation) -> None:
    assert site.read_location(address) == location


def test_location_is_printed_with_user_and_host() -> None:
    assert [str(location) for location in VALID.values()] == [
        *("web.example", "ops@web.example:2222", "Shop", "a@b@::1:22", "10.0.0.1")
    ]


@pytest.mark.parametrize(
    "address",
    [
        *("ssh://", "ssh://web.example", "ssh:///srv/site", "ssh://ops@/srv/site"),
        *("ssh://web.example:0/srv", "ssh://web.example:65536/srv", "ssh://web.example:a/srv"),
        *("ssh://-oProxyCommand=touch/srv", "ssh://ops@-v/srv", "ssh://a b/srv"),
        *("ftp://web.example/srv", "ssh://web.example/%00", "ssh://[::1/srv"),
    ],
)
def test_invalid_address_is_refused(address: str) -> None:
    with pytest.raises(RedisHaError, match=r"not an address such as ssh://\[USER@\]HOST"):
        site.read_location(address)


def test_password_is_refused_and_not_printed() -> None:
    with pytest.raises(RedisHaError, match="use an SSH key") as caught:
        site.read_location("ssh://ops:hunter2@web.example/srv/site")
    assert "hunter2" not in str(caught.value)
