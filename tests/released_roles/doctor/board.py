from redis_ha.doctor.settings import Settings
from redis_ha.finding import Finding, Severity


def readers(settings: Settings):
    for redis in settings.redis:
        yield Finding("board.readers", Severity.NOTE, str(redis.maxclients), "20000", "many read")


def findings_on(topology, kernels):
    for node, kernel in kernels.items():
        yield Finding(
            setting="board.kernel",
            severity=Severity.RISKY,
            now=f"{kernel} ({topology.node(node).name})",
            better="a newer one",
            why="the board is slow",
        )


RULES = (readers,)
