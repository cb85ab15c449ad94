"""A server that rewrites its file."""

from redis_ha.roles.file import File
from redis_ha.roles.process import Process
from redis_ha.roles.role import Role

ROLE = Role(
    name="ledger",
    processes=lambda spec, topology: (Process("ledger", "ledger", ("ledger.service",), 8097),),
    files=(File("board/process.conf.j2", "/etc/{process}.conf", is_rewritten=True),),
    optional="ledger",
)
