"""A message on every Redis node, which is changed node by node."""

from redis_ha.roles.file import File
from redis_ha.roles.role import Role

ROLE = Role(
    name="motd",
    stands_on=lambda spec: "redis" in spec.roles,
    files=(File("motd/motd.j2", "/etc/motd"),),
    is_clustered=True,
)
