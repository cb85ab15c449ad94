"""What each release has stored for a set with ACL users, TLS and a proxy.

`python -m tests.stored RELEASE` starts such a set with the code of that release, and freezes its
files. It needs a `redis-server` with TLS on PATH. A sample never changes afterwards. Its passwords
and keys belong to no other set.
"""

import json
import lzma
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from redis_ha.templates import PROJECT
from tests.contract.places import Checkout, make_venv
from tests.earlier_releases import COMMITS, check_out

SAMPLES = PROJECT / "tests/golden/released/stored"
INVENTORY = """\
[sentinel]
quorum = 2

[proxy]
check_port = 18411

[local]
network = "127.0.83.192/26"

[[nodes]]
name = "app1"
host = 21
roles = ["proxy"]
""" + "".join(
    f'\n[[nodes]]\nname = "redis{n}"\nhost = 1{n}\nroles = ["redis"]\nsentinels = [26379]\n'
    for n in (1, 2, 3)
)
SINCE_0_2 = "\n[redis]\nrestart_grace_s = 600\n\n[access]\nusers = true\ntls = true\n"
STATE, RECORDS = ".state/sample/local", "var/lib/redis-ha"
AS_IN_PRODUCTION = """
from redis_ha.nodes.environment import opened
from redis_ha.provision import records
records._is_shared = lambda _: True
with opened("sample", "local") as environment:
    records.finish(environment)
"""
"""Production servers also record the table `access`."""


def read(release: str) -> dict[str, str]:
    """Return the files of a release by name."""
    files: dict[str, str] = json.loads(lzma.decompress(_path(release).read_bytes()))
    return files


def _path(release: str) -> Path:
    return SAMPLES / f"{release}.json.xz"


def since(first: str) -> list[str]:
    """Return a release and all later ones."""
    return [*COMMITS][[*COMMITS].index(first) :]


def freeze(release: str, root: Path) -> None:
    """Write the sample of a release, with a checkout in an empty folder."""
    make_venv(check_out(release, root))
    inventory = INVENTORY + (SINCE_0_2 if release in since("0.2") else "")
    (root / "inventories/sample.toml").write_text(inventory)
    try:
        _run(root, "up")
        files = {"inventory.toml": inventory, **dict(_stored(release, root))}
    finally:
        _run(root, "down", "--purge")
    SAMPLES.mkdir(exist_ok=True)
    _path(release).write_bytes(lzma.compress(json.dumps(files, indent=0).encode()))


def _run(root: Path, *words: str, provider: str = "local") -> None:
    result = Checkout(root)(*words, "--inventory", "sample", "--provider", provider)
    assert result.status == 0, result.out + result.err


def _stored(release: str, root: Path) -> Iterator[tuple[str, str]]:
    if release in since("0.2"):
        _run(root, "provision", "--check", "--save", str(root / "plan"))
        yield "plan", (root / "plan").read_text()
    if release in since("0.3"):
        _run(root, "monitor.services", "--to", str(root / "services"))
        (credentials,) = (root / "services").glob("*.json")
        yield "credentials", credentials.read_text()
    if release in since("0.6.0"):
        subprocess.run((root / ".venv/bin/python", "-c", AS_IN_PRODUCTION), cwd=root, check=True)
    folder = root / STATE
    state = {
        str(path.relative_to(folder)): path.read_text()
        for path in (*folder.glob("*"), *folder.glob("certificates/*"))
        if path.is_file() and path.suffix not in (".log", ".pid")
    }
    yield from ((f"state/{name}", text) for name, text in state.items())
    for path in folder.glob(f"**/redis1/{RECORDS}/*"):
        if path.is_file():
            yield f"node/{path.name}", path.read_text()
    if release in since("0.2"):
        yield "export", _export(root, state)


def _export(root: Path, state: dict[str, str]) -> str:
    """Return the decrypted export. Local nodes have none, so their state stands for containers."""
    for name, text in state.items():
        path = (root / STATE).with_name("docker") / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    key, export = root / "key", root / "export.age"
    subprocess.run(("age-keygen", "-o", key), check=True, capture_output=True)
    recipient = subprocess.check_output(("age-keygen", "-y", key), text=True).strip()
    _run(root, "secrets.export", str(export), "--recipient", recipient, provider="docker")
    return subprocess.check_output(("age", "-d", "-i", key, export), text=True)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        freeze(sys.argv[1], Path(temporary, "checkout"))
