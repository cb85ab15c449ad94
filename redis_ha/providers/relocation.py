"""Decide who owns the containers or virtual machines of a project that was moved or copied.

Their names and addresses come from a number, which the state folder records with its project's
path. If that project still has the machines, this one is a copy, and gets another number. If not,
only the user knows: the original may have been renamed too, or its disk may be unmounted.
"""

import json
import os
import shutil
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import chain, count
from pathlib import Path

from redis_ha import journal, state
from redis_ha.errors import ConfirmationNeeded
from redis_ha.places import CMD, IS_CHECKOUT, PROJECT
from redis_ha.providers import Log, docker_engine

DOCKER, VAGRANT = "docker", "vagrant"
NOUNS = {DOCKER: "containers", VAGRANT: "virtual machines"}
COMPOSE, LOGINS = "compose.json", "ssh-config"
OF_MACHINES = (COMPOSE, LOGINS, "machines.json", "hosts", "move.json", journal.FOLDER)
"""The entries of a state folder that do not apply to new machines."""
SERVICE = PROJECT / "docker" / "compose.yaml"
TAKEOVERS = "~/.local/state/redis-ha/moved"
"""Has the new path of each moved environment, for a project that appears at the old path later."""


@dataclass(frozen=True)
class Home:
    """The files that one project has about the machines of an environment."""

    project: Path
    inventory: str
    provider: str

    @property
    def folder(self) -> Path:
        root = state.STATE if self.project == state.WORKSPACE else self.project / ".state"
        return root / self.inventory / self.provider

    @property
    def handle(self) -> Path:
        """Return the file or the folder through which the project controls its machines."""
        if self.provider == DOCKER:
            return self.folder / COMPOSE
        from redis_ha.providers.vagrant_host import dotfile_folder  # Docker needs none of it

        return self.project / "vagrant" / dotfile_folder(self.inventory)

    @property
    def has_machines(self) -> bool:
        """Return True if its files list machines. Unreadable files list none."""
        with suppress(OSError):
            return self.handle.is_file() or any(self.handle.glob("machines/*/*/id"))
        return False

    def claim(self) -> tuple[Path | None, int]:
        """Return the project that has used the machines last, if it is known, and their number."""
        with suppress(OSError, ValueError, KeyError):
            record = json.loads((self.folder / state.HOME).read_bytes())
            return Path(record["project"]), int(record["number"])
        number = state.number_in_use(self.folder)  # releases up to 0.9.0 have no such record
        for project in (*self._vagrant_projects(), self.project, state.project_of(self.inventory)):
            if number in (None, own := state.fingerprint(self.inventory, project=project)):
                return project, own
        return None, number or 0

    def _vagrant_projects(self) -> list[Path]:
        """Return where Vagrant has run. A plain `vagrant up` leaves no other trace."""
        files = self.handle.glob("machines/*/*/vagrant_cwd") if IS_CHECKOUT else ()
        return [Path(file.read_text(encoding="utf-8").strip()).parent for file in files]

    def rival(self, number: int, former: Path | None = None) -> Path | None:
        """Return another project that owns the machines with this number."""
        projects = [former] if former else []
        with suppress(OSError):
            projects.insert(0, Path(self.takeover(number).read_text(encoding="utf-8")))
        others = (replace(self, project=path) for path in projects if not self.shares_state(path))
        owners = (other for other in others if other.has_machines and other.claim()[1] == number)
        return next((owner.project for owner in owners), None)

    def shares_state(self, project: Path) -> bool:
        """Return True if a project has this very state folder, perhaps through a link."""
        with suppress(OSError):
            return self.folder.samefile(replace(self, project=project).folder)
        return project == self.project

    def takeover(self, number: int) -> Path:
        """Return the file that names the project which has taken these machines over."""
        # `Path.expanduser` fails for a user without a home.
        folder = os.path.expanduser(TAKEOVERS)  # noqa: PTH111
        return Path(folder, f"{self.inventory}-{self.provider}-{number:08x}")

    def record(self, number: int) -> None:
        """Save that this project uses the machines with this number."""
        text = json.dumps({"project": str(self.project), "number": number})
        state.write_private(self.folder / state.HOME, text)


def number_of(inventory: str, provider: str) -> int:
    """Return the number in the names and addresses of this project's machines."""
    home = Home(state.WORKSPACE, inventory, provider)
    project, number = home.claim()
    return number if project and home.shares_state(project) else state.fingerprint(inventory)


def settle(inventory: str, provider: str, log: Log, confirm: Callable[[str], bool]) -> None:
    """Make sure that a state folder refers only to machines that this project owns.

    Raises:
        ConfirmationNeeded: the project may have been moved, and the user has not confirmed it.
    """
    if provider not in NOUNS:
        return
    folder, home = state.folder(inventory, provider), Home(state.WORKSPACE, inventory, provider)
    former, number = home.claim()
    if rival := home.rival(number, former):
        if home.has_machines:
            log(
                f"this folder is a copy of {rival}, which keeps its {NOUNS[provider]}; the copy "
                f"has the same passwords, and gets new {NOUNS[provider]} without data"
            )
        _start_anew(home, number)
    elif former and home.shares_state(former):
        if not (folder / state.HOME).exists() and os.access(folder, os.W_OK):
            home.record(number)
    elif _may_exist(home, number):
        _require_move(home, former, confirm)
        _take_over(home, number)
        log(f"this folder has taken over the {NOUNS[provider]} of `{inventory}`")
    else:
        if home.has_machines:
            log(f"the {NOUNS[provider]} of `{inventory}` are gone; it gets new ones without data")
        _start_anew(home, number)


def _may_exist(home: Home, number: int) -> bool:
    if home.has_machines and home.provider == DOCKER:
        label = f"com.docker.compose.project=redis-ha-{home.inventory}-{number:08x}"
        return bool(docker_engine.list_containers(label))
    return home.has_machines


def _require_move(home: Home, former: Path | None, confirm: Callable[[str], bool]) -> None:
    origin = f"{former}, where the project is missing" if former else "another folder"
    problem = f"the {NOUNS[home.provider]} of `{home.inventory}` belong to {origin}"
    if not confirm(f"{problem}. This folder will take them over; answer no if it is only a copy"):
        raise ConfirmationNeeded(
            f"{problem}; nothing was changed",
            details=[
                f"if it was moved or restored to this folder, `{CMD} up --yes` takes them over",
                f"if this is a copy that needs its own, delete {home.handle}",
            ],
        )


def _take_over(home: Home, number: int) -> None:
    """Keep the machines, and replace the paths of the old project."""
    (home.folder / LOGINS).unlink(missing_ok=True)  # `up` asks Vagrant for the keys' new paths
    if home.provider == DOCKER:
        compose = json.loads(home.handle.read_bytes())
        for service in compose["services"].values():
            service["extends"]["file"] = str(SERVICE)
        state.write_private(home.handle, json.dumps(compose, indent=2))
    with suppress(OSError):  # a service account may have no home
        home.takeover(number).parent.mkdir(parents=True, exist_ok=True)
        home.takeover(number).write_text(str(home.project), encoding="utf-8")
    home.record(number)


def _start_anew(home: Home, old: int) -> None:
    """Forget the machines without touching them, and choose a number that no other project has."""
    for path in (home.handle, *(home.folder / name for name in OF_MACHINES)):
        if path.is_dir():
            shutil.rmtree(path)
        path.unlink(missing_ok=True)
    spare = (state.fingerprint(home.inventory, str(attempt)) for attempt in count())
    numbers = chain([state.fingerprint(home.inventory)], spare)
    home.record(next(number for number in numbers if number != old and not home.rival(number)))
