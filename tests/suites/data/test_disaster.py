"""The commands of docs/backup.md and docs/undo.md work as written, on containers as servers."""

import itertools
import json
import os
import re
import shutil
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
import redis
from redis.sentinel import Sentinel

from redis_ha import state
from redis_ha.backup import history
from redis_ha.wait import now_s, wait_until
from tests.contract.places import copy_checkout
from tests.manual.reader import INV, Reader, Step, reading, steps
from tests.suites.support.machines import JUMP, NAME, Machines, new_machines
from tests.unit.docs.pages import page

pytestmark = [pytest.mark.night, pytest.mark.timeout(2400)]
servers = contextmanager(new_machines)
STATE = ".state/production/hosts"
TABLES = '[access]\ntls = true\n[backup]\nhistory_hours = 1\nrecipient = "{recipient}"\n'
SESSIONS = {f"session:{number}": "value" for number in range(1000)}


@contextmanager
def new_reader(folder: Path) -> Iterator[Reader]:
    folder.mkdir(parents=True)
    copy_checkout(folder)
    with reading(folder, INV, os.environ["PATH"]) as reader:
        reader.follow(Step("export INVOKE_INVENTORY=production INVOKE_PROVIDER=hosts"))
        yield reader


def enter_servers(reader: Reader, machines: Machines, recipient: str) -> None:
    own = machines.inventory(TABLES.format(recipient=recipient), allow='["restore"]').inventory
    shutil.copy(own, reader.folder / "inventories/production.toml")


def accept_host_keys(reader: Reader, machines: Machines) -> None:
    machines.accept_host_keys()
    (reader.folder / STATE).mkdir(parents=True, exist_ok=True)
    shutil.copy(state.folder(NAME, "hosts") / "known_hosts", reader.folder / STATE)


@contextmanager
def application(machines: Machines, passwords: dict[str, str], ca: str) -> Iterator[redis.Redis]:
    """Yield a client that asks the Sentinels, and trusts only this CA."""
    login = {"username": "app", "password": passwords["user_app"], "retry": None}
    options = {**login, "ssl": True, "ssl_ca_data": ca, "socket_timeout": 2}
    places = [(address, 26379) for name, address in machines.addresses.items() if name != JUMP]
    sentinel = Sentinel(places, sentinel_kwargs=options, **options)
    client = sentinel.master_for("mymaster")
    try:
        yield client
    finally:
        for one in (client, *sentinel.sentinels):
            one.connection_pool.disconnect()


@contextmanager
def retrying(client: redis.Redis) -> Iterator[dict[str, bool]]:
    """Keep writing; yield each accepted key, and whether the old data were there before it."""
    accepted: dict[str, bool] = {}
    ends = threading.Event()

    def write() -> None:
        for number in itertools.takewhile(lambda _: not ends.wait(0.02), itertools.count()):
            with suppress(redis.RedisError):
                key = f"new:{number}"
                accepted[key] = all(client.pipeline().exists("session:0").set(key, 1).execute())

    writer = threading.Thread(target=write)
    writer.start()
    try:
        yield accepted
    finally:
        ends.set()
        writer.join()


def credentials(reader: Reader) -> tuple[dict[str, str], str]:
    folder = reader.folder / STATE
    passwords = json.loads((folder / "secrets.json").read_text())
    return passwords, (folder / "certificates/ca.crt").read_text()


def follow(reader: Reader, step: Step, **values: str) -> str:
    """Run a step with values for its placeholders."""
    return reader.follow(Step(re.sub("[A-Z]+", lambda word: values[word[0]], step.command)))


def mend_mistakes(reader: Reader, client: redis.Redis, page_steps: list[Step]) -> str:
    """Follow the pages up to the disaster; return the path of the backup."""
    take, check, restore, export = page_steps
    list_ids, preview, undo, rewind = steps(page("docs/undo.md"))
    client.mset(SESSIONS)
    client.wait(2, 1000)
    follow(reader, take)
    (backup,) = (str(path) for path in reader.folder.glob("backups/*.rdb.age"))
    client.set("later", 1)
    status, output = reader.run(f"./inv restore {backup} --key backup.key")
    assert status == 2
    assert re.search(r"(?s)keys afterwards.*1001 +1000.*logout.*--confirm production", output)
    follow(reader, check, BACKUP=backup)
    follow(reader, restore, BACKUP=backup)
    client.connection_pool.disconnect()
    assert client.dbsize() == len(SESSIONS)

    client.flushdb()
    client.set("later", 1)
    deletion = re.findall(r"^(\w{10}) .*FLUSHDB", follow(reader, list_ids), re.MULTILINE)[-1]
    moment = history.iso(time.time())
    follow(reader, preview, ID=deletion)
    follow(reader, undo, ID=deletion)
    assert client.dbsize() == len(SESSIONS) + 1
    follow(reader, rewind, TIME=moment)
    client.connection_pool.disconnect()
    assert client.keys() == [b"later"]
    follow(reader, export)
    return backup


def test_manual_leads_from_a_backup_to_new_machines(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory, tmp_path: Path
) -> None:
    *earlier, take_secrets, up, status = steps(page("docs/backup.md"))
    (safe := tmp_path / "safe").mkdir()
    with servers(request, tmp_path_factory) as machines, new_reader(tmp_path / "a/old") as reader:
        key = reader.follow(Step("age-keygen -o backup.key"))
        recipient = key.split()[-1]
        enter_servers(reader, machines, recipient)
        accept_host_keys(reader, machines)
        reader.follow(Step("./inv up"))
        before = credentials(reader)
        with application(machines, *before) as client:
            backup = Path(mend_mistakes(reader, client, earlier))
        for path in (backup, reader.folder / "backup.key", reader.folder / "production.age"):
            shutil.copy(path, safe)
    shutil.rmtree(tmp_path / "a")

    with servers(request, tmp_path_factory) as machines, new_reader(tmp_path / "b/new") as reader:
        shutil.copytree(safe, reader.folder, dirs_exist_ok=True)
        enter_servers(reader, machines, recipient)
        with application(machines, *before) as client, retrying(client) as accepted:
            follow(reader, take_secrets)
            accept_host_keys(reader, machines)
            code, output = reader.run(f"./inv restore {backup.name} --key backup.key")
            assert (code, "up --from" in output) == (2, True), output
            start_s = now_s()
            follow(reader, up, BACKUP=backup.name)
            print(f"`up --from` took {now_s() - start_s:.0f} s")  # noqa: T201
            follow(reader, status)
            wait_until(lambda: len(accepted) > 20, what="accepted writes", timeout_s=60)
            keys = {**accepted}
            assert all(keys.values())
            assert client.exists(*SESSIONS, *keys) == len(SESSIONS) + len(keys)
            print(f"{len(keys)} writes were accepted, and all are there")  # noqa: T201
        assert credentials(reader) == before
        code, output = reader.run(f"./inv up --from {backup.name} --key backup.key")
        assert (code, "is for new nodes" in output) == (2, True), output
