"""The three forms of `restore`: a file, a time, or deletions to undo."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from datetime import datetime
from pathlib import Path

from redis_ha.backup import history, hold, restore, rewind, scheduled, undo
from redis_ha.backup.plan import Plan
from redis_ha.cluster.changing import reachable
from redis_ha.cluster.reading.patience import patient
from redis_ha.encryption import Key
from redis_ha.errors import RedisHaError, Unreachable
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import Log
from redis_ha.provision import other_instances, pending_edits
from redis_ha.provision.plan import Confirm, never_confirm
from redis_ha.text import printable


@dataclass(frozen=True)
class RestoreRequest:
    """The options of `restore`, as they were typed.

    Args:
        confirm_latest: as `confirm` of `scheduled.opened`.

    Raises:
        RedisHaError: they select no form, or an id is malformed.
    """

    file: str
    until: str
    without: str
    key: Key
    confirm_latest: Confirm = never_confirm

    def __post_init__(self) -> None:
        if not (self.file or self.until or self.without):
            raise RedisHaError(f"specify a backup: `{CMD} restore FILE`")
        if self.without and not self.ids:
            raise RedisHaError(f"`--without` needs an id; `{CMD} history` lists them")
        if malformed := [name for name in self.ids if not history.ID.fullmatch(name)]:
            raise RedisHaError(
                f"the history has no `{printable(malformed[0])}`: an id has ten hexadecimal digits",
                fix=f"`{CMD} history` lists the ids",
            )

    @property
    def ids(self) -> list[str]:
        """Return the ids of the deletions to undo."""
        return self.without.lower().replace(",", " ").split()

    @contextmanager
    def planned(self, environment: Environment, log: Log, *, is_check: bool) -> Iterator[Plan]:
        """Lock the environment, and yield the plan. Only the check of a file needs no lock."""
        if self.without:
            environment = reachable.without_dead_nodes(environment, log)
        else:
            environment = reachable.without_application_servers(environment, log)
            self._require_up(environment)
        with ExitStack() as stack:
            if not (self.file and is_check):
                stack.enter_context(environment.changing())
                stack.enter_context(patient())  # a short stall must not decide which node is used
            other_instances.require_separate(environment, touches_data=not self.without)
            if self.file:
                path = Path(self.file).expanduser()
                opened = scheduled.opened(environment, path, self.key, self.confirm_latest)
                file = stack.enter_context(opened)
                planning = restore.planned(environment, file, log, is_check=is_check)
            elif self.until:
                at_s = history.parse_time(self.until, datetime.now().astimezone())
                planning = rewind.planned(environment, at_s, log)
            else:
                planning = undo.planned(pending_edits.left_pending(environment), self.ids, log)
            plan = stack.enter_context(planning)
            ended = () if self.without else hold.warnings(environment, environment.nodes)
            yield replace(plan, warnings=[*plan.warnings, *ended])

    def _require_up(self, environment: Environment) -> None:
        try:
            environment.require_up()
        except Unreachable as error:
            if not self.file:
                raise
            fix = f"if they are new, `{CMD} up --from {self.file}` starts them with the data"
            raise Unreachable(str(error), fix=fix) from None
