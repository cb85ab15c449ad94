"""What drills print; pytest shows it if a test fails."""

from redis_ha.cli.drill_tables import round_line
from redis_ha.drill.record import Round


def print_round(round_: Round) -> None:
    """Print the result of a round in one line."""
    print(round_line(round_))  # noqa: T201
