"""The defaults that follow the number of nodes."""

import pytest

from redis_ha import inventory

NODE = '[[nodes]]\nname = "redis{0}"\nhost = 1{0}\nroles = ["redis"]\nsentinels = [26379]\n'
OWN = "[redis]\nmin_replicas_to_write = 1\n[sentinel]\nquorum = 2\n"


@pytest.mark.parametrize(
    ("count", "tables", "limits"),
    [(3, "", (1, 2)), (4, "", (2, 3)), (5, "", (2, 3)), (7, "", (3, 4)), (5, OWN, (1, 2))],
)
def test_missing_limits_follow_the_nodes(tmp_path, count, tables, limits):
    path = tmp_path / "shop.toml"
    added = "".join(map(NODE.format, range(4, count + 1)))
    path.write_text(f'extends = "default"\n{tables}{added}')
    topology = inventory.load(str(path))
    assert (topology.redis.min_replicas_to_write, topology.sentinel.quorum) == limits
