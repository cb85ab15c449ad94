"""Nodes and words for the tests that run commands."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from redis_ha import inventory
from redis_ha.nodes.ssh import SshNode
from redis_ha.nodes.systemd import SIGNAL
from redis_ha.proc import Result
from redis_ha.providers import Host, Ssh
from redis_ha.roles.layout import DEFAULT_LAYOUT

AWKWARD = ("a b", "it's", '"quoted"', "$HOME", "`id`", "*", "", "back\\slash", "new\nline", "ä")


def node_of(ssh: Ssh) -> SshNode:
    topology = inventory.load("default")
    spec = topology.node("redis1")
    return SshNode(Host(spec, "10.213.7.11", ssh), ssh, topology.processes(spec))


class RecordingNode:
    """Records each command. Uploads go to /upload and must be removed at the end."""

    layout = DEFAULT_LAYOUT
    name = "redis1"
    unit_files = ""
    """What `systemctl show` prints about them. That query is not recorded."""

    def __init__(self) -> None:
        self.commands: list[str] = []
        self.uploaded: set[str] = set()

    def run(self, *argv: str, sudo: bool = False, check: bool = True, **_: object) -> Result:
        del check
        if "FragmentPath" in " ".join(argv):
            return Result(argv, 0, self.unit_files)
        self.commands.append(" ".join((*(["sudo"] if sudo else []), *argv)))
        return Result(argv, 0, ":: struck 7.5\n" if SIGNAL in argv[1] else "")

    def path(self, absolute: str) -> str:
        return absolute

    def manual_command(self, program: str) -> str:
        return f"sudo {program}"

    @contextmanager
    def upload(self, files: Mapping[str, bytes]) -> Iterator[str]:
        self.uploaded = set(files)
        yield "/upload"
        self.commands.append("removed")


SUDO = """
[ "$1" = -n ] && exit 1
[ "$1 $2" = "-S -p" ] || exit 9
prompt=$3; shift 3
for _ in 1 2; do
	printf '%s' "$prompt" >&2
	IFS= read -r answer || exit 1
	if [ "$answer" = 'geheim ß' ]; then exec "$@"; fi
	echo 'Sorry, try again.' >&2
done
exit 1"""
"""Asks for a password, as sudo does."""
