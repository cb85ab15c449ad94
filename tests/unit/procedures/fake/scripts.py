"""What the scripts of provision/ do on a fake machine. Each yields the lines of its output."""

from redis_ha.provision.access.firewall import OPERATORS, RULES
from tests.unit.procedures.fake import rdb
from tests.unit.procedures.fake.guard import GUARD_CONFIGS
from tests.unit.procedures.fake.machine import DATA, DROP_IN
from tests.unit.procedures.fake.redis_server import Redis
from tests.unit.procedures.fake.sentinel_server import Sentinel
from tests.unit.procedures.fake.world import Refused

DUE = "/var/lib/redis-ha/due"
HEADERS = ("# Managed by redis-ha", "# Directives of the inventory:", "# Master of the inventory:")


class Call:
    """The options of a script, and the files that were uploaded with it."""

    def __init__(self, words, uploads):
        self._words, self.uploads, self.is_check = words, uploads, "--check" in words

    def all(self, option):
        words = self._words
        return [words[at + 1] for at, word in enumerate(words) if word == option]

    def one(self, option):
        return next(iter(self.all(option)), None)

    @property
    def verb(self):
        return self._words[0]

    @property
    def processes(self):
        return [word.partition("=")[0] for word in self.all("--process")]

    def step(self, name, *, is_due):
        return f":: {name} {'ok' if not is_due else 'due' if self.is_check else 'changed'}"


def prepare(machine, call):
    is_due = not machine.has_packages
    if is_due and not call.is_check:
        machine.has_packages = True
        machine.record("install packages")
    yield call.step("packages", is_due=is_due)


def prepare_proxy(machine, call):
    machine.record("install the proxy's packages")
    yield call.step("packages", is_due=True)


def configure(machine, call):
    """As role.sh: a restart that is due is saved before its file changes."""
    folder, pending, installed = call.one("--files"), {}, []
    for line in call.uploads[f"{folder}/files.list"].decode().splitlines():
        path, *_, action, processes = line.split()
        new, name = call.uploads[f"{folder}/files{path}"], path.rpartition("/")[2]
        is_due = action != "keep" and machine.files.get(path) != new
        if is_due and action != "nothing" and processes != "-":
            pending |= {f"{DUE}/{process}": b"restart\n" for process in processes.split(",")}
        if is_due and not call.is_check:
            machine.files |= {**pending, path: new}
            installed.append(name)
        yield call.step(name, is_due=is_due)
    if installed:
        machine.record("install", *installed)
    for process in call.processes:
        marker = f"{DUE}/{process}"
        is_due = marker in pending or marker in machine.files or process not in machine.running
        if is_due and not call.is_check:
            machine.require_gate(process)
            if not machine.restart(process):
                yield f":: {process} failed"
                raise Refused(machine.log[process])
            machine.remove(marker)
        yield call.step(process, is_due=is_due)


def try_configs(machine, call):
    for role, kind in (("redis", Redis), ("sentinel", Sentinel)):
        for path in call.all(f"--{role}"):
            try:
                kind(machine, role, call.uploads[path].decode())
            except Refused as error:
                raise Refused(f"try.sh: {role} refuses its configuration: {error}") from None
    return ()


def stop(machine, call):
    for process in call.processes:
        machine.require_gate(process)
        machine.stop(process)
    return ()


def upgrade(machine, call):
    if call.is_check:
        return ["package redis-server 1 2"] if machine.has_update else []
    if call.verb == "packages":
        machine.record("upgrade")
        return ()
    for process in call.processes:
        machine.require_gate(process)
        machine.stop(process)
        machine.start(process)
    machine.has_update = False
    return ()


def examine(machine, call):
    """The machine has no problem."""
    return ()


def other_instances(machine, call):
    """A file with `shop` in its name belongs to another Redis."""
    names = {path.removeprefix(f"{DATA}/").partition("/")[0] for path in machine.below(DATA)}
    return [f"{name}\tredis-server@shop.service" for name in names if "shop" in name]


def keep_data(machine, call):
    are_unused = "redis" not in machine.running or machine.disk_fault == "hidden"
    assert are_unused, "the data of a running Redis are moved"
    names = {path.removeprefix(f"{DATA}/").partition("/")[0] for path in machine.below(DATA)}
    saved = []
    for name in sorted(names):
        if name in call.all("--name"):
            saved.append(f"{DATA}/{name}.replaced-{machine.world.next_id()}")
            machine.move(f"{DATA}/{name}", saved[-1])
    if saved:
        machine.record("keep data")
        yield f"its old data are saved: {' '.join(saved)}"


def put_data_back(machine, call):
    assert "redis" not in machine.running, "the data of a running Redis are replaced"
    for name in call.all("--saved"):
        machine.move(f"{DATA}/{name}", f"{DATA}/{name.rpartition('.replaced-')[0]}")
    machine.record("put data back")
    return ()


def load_snapshot(machine, call):
    return _load(machine, call, machine.files[f"{DATA}/{call.one('--snapshot')}"])


def load_append_only(machine, call):
    """The fake loads only the base of append-only files."""
    folder, manifest = f"{DATA}/{call.one('--from')}", call.uploads[call.one("--manifest")]
    content = machine.files[f"{folder}/{manifest.decode().split()[1]}"]
    machine.remove(folder)
    return _load(machine, call, content)


def _load(machine, call, content):
    assert "redis" not in machine.running, "the data of a running Redis are replaced"
    name = call.one("--dump") or f"{call.one('--folder')}/{call.one('--file')}.1.base.rdb"
    machine.files[f"{DATA}/{name}"], machine.written_s = content, machine.world.epoch_s
    machine.record("load", str(len(rdb.load(content))), "keys")
    return ()


def put_back(machine, call):
    machine.files[call.one("--file")] = call.uploads[call.one("--from")]
    machine.record("put back", call.one("--file"))
    return ()


def certificate(machine, call):
    if not (text := machine.text("/etc/redis-ha/tls/node.pem")):
        raise Refused("certificate.sh: /etc/redis-ha/tls/node.pem is missing")
    yield text.partition("-----BEGIN PRIVATE KEY")[0]


def firewall(machine, call):
    """The fake stores the rules, and filters nothing."""
    rules = call.uploads.get(f"{call.one('--files')}/firewall.nft")
    if call.verb == "check":
        yield f":: firewall {'ok' if machine.files.get(RULES[0]) == rules else 'due'}"
    elif call.verb == "keep":
        machine.files[RULES[0]] = rules
        machine.record("change firewall")
    elif call.verb == "remove":
        machine.remove(RULES[0])
        machine.remove(OPERATORS)
        machine.record("remove firewall")


def count_keys(machine, call):
    if (keys := rdb.load(machine.files[f"{DATA}/{call.verb}"])) is not None:
        yield str(len(keys))


def leave(machine, call):
    folders = ("/usr/local/lib/redis-ha/", "/var/lib/redis-ha/")
    ends = (DROP_IN, "/redis-guard.service", *GUARD_CONFIGS)
    paths = [path for path in machine.files if path.startswith(folders) or path.endswith(ends)]
    yield from (f"note removes {path}" for path in paths)
    if call.is_check or not paths:
        return
    machine.stop("guard")
    for path in paths:
        machine.remove(path)
    for path in (machine.config_path(server.process) for server in machine.servers()):
        lines = machine.text(path).splitlines(keepends=True)
        machine.files[path] = "".join(one for one in lines if not one.startswith(HEADERS)).encode()
    machine.record("leave")


def fault(name):
    """Return the script of a fault. The fake only knows whether the fault is there."""

    def run(machine, call):
        yield f":: {name} {'changed' if name in machine.faults else 'ok'}"
        if call.verb in ("heal", "unmount"):
            machine.faults.discard(name)

    return run


SCRIPTS = {
    "faults/network.sh": fault("network"),
    "faults/disk.sh": fault("disk"),
    "redis/1-provision.sh": prepare,
    "guard/1-provision.sh": lambda *_: (),  # its machines have Python
    "proxy/1-provision.sh": prepare_proxy,
    "redis/2-configure.sh": configure,
    "common/2-configure.sh": configure,
    "common/kernel.sh": lambda *_: (),  # its kernels have the right settings
    "common/replaced.sh": lambda *_: (),  # nothing reads its copies
    "redis/try.sh": try_configs,
    "redis/stop.sh": stop,
    "common/take-down.sh": stop,
    "common/examine.sh": examine,
    "redis/other-instances.sh": other_instances,
    "redis/upgrade.sh": upgrade,
    "redis/keep-data.sh": keep_data,
    "redis/put-data-back.sh": put_data_back,
    "redis/highest-database.sh": lambda *_: ["0"],  # the fake has one database
    "redis/count-keys.sh": count_keys,
    "redis/load-snapshot.sh": load_snapshot,
    "redis/load-aof.sh": load_append_only,
    "redis/put-back.sh": put_back,
    "redis/certificate.sh": certificate,
    "access/ports.sh": lambda *_: (),  # the suites test the connections of peers
    "access/firewall.sh": firewall,
    "redis/leave.sh": leave,
}
"""By their paths below provision/."""
