"""`./inv` with the timers of SSH and of the lease at a sixth of their length."""

from redis_ha.cli import program
from redis_ha.nodes import lease
from redis_ha.providers import ssh_transport

if __name__ == "__main__":
    ssh_transport.DEAD_S /= 6
    lease.LEASE_S //= 6
    lease.RENEW_S /= 6
    program.main()
