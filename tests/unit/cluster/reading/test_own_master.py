"""Which master in the file of a Sentinel is ours."""

import pytest

from redis_ha.cluster.reading.config_file import MASTER
from redis_ha.cluster.reading.own_master import OwnMaster, OwnServers, in_config

OWN = OwnServers("new", {"10.0.0.1", "10.0.0.2"}, {"6379", "6380"})


def monitor(name, address="10.0.0.1", port=6379):
    return f"sentinel monitor {name} {address} {port} 2\n"


CERTAIN = {
    "no master": ("", ()),
    "the name of the inventory": (monitor("new"), ()),
    "that name after all machines have moved": (monitor("new", "10.9.0.1"), ()),
    "a former name": (monitor("old"), ("old",)),
    "a former name with the other port": (monitor("old", port=6380), ("old",)),
    "an interrupted rename": (monitor("old") + monitor("new"), ("old",)),
    "a master that has left": (
        monitor("old", "10.0.0.9") + "sentinel known-replica old 10.0.0.2 6379\n",
        ("old",),
    ),
    "another Redis on a node": (monitor("other", port=7000) + monitor("old"), ("old",)),
    "another Redis on our former port": (monitor("other", port=6380) + monitor("new"), ()),
    "another set with the recorded name": (
        f"{MASTER}first\n" + monitor("first", "10.9.0.1") + monitor("second"),
        ("second",),
    ),
    "only another set": (f"{MASTER}new\n" + monitor("other", port=7000), ()),
    "half a line": ("sentinel monitor\nsentinel monitor old 10.0.0.1\n", ()),
}
UNCERTAIN = {
    "another Redis as new": monitor("new", port=7000) + monitor("old"),
    "different ports": monitor("one") + monitor("two", port=6380),
    "a different address or port": f"{MASTER}old\n" + monitor("old", "10.9.0.1"),
}


@pytest.mark.parametrize(("text", "former_names"), CERTAIN.values(), ids=CERTAIN)
def test_address_and_port_decide(text, former_names):
    assert in_config(OWN, text) == OwnMaster(former_names)


@pytest.mark.parametrize("doubt", UNCERTAIN)
def test_no_name_is_given_up_in_doubt(doubt):
    master = in_config(OWN, UNCERTAIN[doubt])
    assert (master.former_names, doubt in master.doubt) == ((), True)
