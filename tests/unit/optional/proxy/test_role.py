"""The table `[proxy]`."""

import pytest

from redis_ha.optional.proxy.role import Proxy


@pytest.mark.parametrize(("text", "address"), [("172.17.0.1",) * 2, ("FD00:0::1", "fd00::1")])
def test_extra_address_is_an_ip_address(text: str, address: str) -> None:
    assert Proxy(extra_address=text).extra_address == address


@pytest.mark.parametrize(
    "text", ["", "docker0", "172.17.0.1:6379", "172.17.0.0/16", "::", "127.0.0.1", "fe80::1%eth0"]
)
def test_other_text_is_no_extra_address(text: str) -> None:
    with pytest.raises(ValueError, match=r"takes (an IP|a single|an additional) address"):
        Proxy(extra_address=text)
