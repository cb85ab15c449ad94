"""A message on every Redis node, which is changed node by node."""

from redis_ha.roles.file import File
from redis_ha.roles.role import Role, in_list

ROLE = Role(
    name="motd",
    stands_on=in_list("redis"),
    files=(File("motd/motd.j2", "/etc/motd"),),
    is_clustered=True,
)
