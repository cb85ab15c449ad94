"""A replica without files stops only if the master has its data. `data_files` has real servers."""

import pytest

from redis_ha.cluster.state import RedisState
from redis_ha.provision.lost_folders import has_all_of


def server(**info):
    return RedisState("redis1", "192.0.2.11", "unknown", 6379, 100, info=info)


@pytest.mark.parametrize(
    ("history", "offset", "is_safe"),
    [("new", 150, True), ("old", 100, True), ("old", 101, False), ("other", 0, False)],
)
def test_master_has_the_writes_up_to_its_promotion(history, offset, is_safe):
    master = server(master_replid="new", master_replid2="old", second_repl_offset=101)
    assert has_all_of(master, server(master_replid=history, master_repl_offset=offset)) is is_safe
