"""The transport depends on private methods of Paramiko, which any release may change."""

from inspect import signature

import pytest
from paramiko import Transport

from redis_ha.providers.ssh_transport import WatchedTransport


@pytest.mark.parametrize(
    "name", ["_send_user_message", "_next_channel", "_parse_channel_open_failure"]
)
def test_paramiko_has_the_method_that_we_override(name):
    theirs, ours = (signature(vars(kind)[name]) for kind in (Transport, WatchedTransport))
    assert len(theirs.parameters) == len(ours.parameters)
