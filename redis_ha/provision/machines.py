"""Check existing machines before the first change, and take their services down."""

import re
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import Literal

from redis_ha import progress, roles, state
from redis_ha.cluster.reading.config_file import has_tls
from redis_ha.concurrency import for_each, run_each
from redis_ha.errors import (
    CheckFailed,
    CommandFailed,
    Diagnosis,
    NotApplicable,
    RedisHaError,
    Unwritable,
)
from redis_ha.guard import history
from redis_ha.nodes import Node, identity, neighbours, read_from_all, uploaded
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD, PROJECT
from redis_ha.proc import LATE
from redis_ha.providers import ExistingMachines, Log
from redis_ha.provision import buffers, other_instances, plan, stored_data
from redis_ha.provision.access import firewall
from redis_ha.provision.scripts import OnStep, ScriptRun, process_flags, run_script
from redis_ha.roles.guard import NAME as GUARD
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.roles.sentinel import NAME as SENTINEL
from redis_ha.roles.sentinel import timeout_drop_in
from redis_ha.text import endpoint, last_line, printable

SAFE_REMOVAL = "sudo apt-get remove redis-tools && sudo rm -f /var/lib/dpkg/info/redis-tools.postrm"
"""A removed package keeps the script that deletes the folders, and a later purge would run it."""
EXAMINE = "provision/common/examine.sh"
AUTOMATIC = "provision/hosts/automatic.sh"
TAKE_DOWN = "provision/common/take-down.sh"
EXAMINE_S = 900
"""The time for a machine's check, which may download its packages."""
MAX_CLOCK_SKEW_S = 60
"""Maximum clock difference. With a clock far behind, packages and certificates are rejected."""
MEMORY_FILES = (
    "/proc/meminfo",
    "/sys/fs/cgroup/memory.max",
    "/sys/fs/cgroup/memory/memory.limit_in_bytes",
)

Down = Literal["stop", "purge", "purge-data"]
"""On existing machines, `purge` also moves the data aside, and `purge-data` deletes them."""


def check_machines(
    environment: Environment, login_problems: Mapping[str, str], on_step: OnStep, log: Log
) -> dict[str, str]:
    """Check all machines before `up` changes any of them.

    If a machine with a Redis or a Sentinel cannot be used, the others only get their packages. No
    server starts or restarts until all of these machines are usable.

    Args:
        login_problems: why the login failed, by machine name.

    Returns:
        Why any other machines cannot be used, by name. They do not block changes to the servers.

    Raises:
        RedisHaError: a machine runs another tool's Redis, does not have its configured address, or
            cannot get its packages; nothing was changed.
        CheckFailed: a machine with a Redis or a Sentinel cannot be used.
    """
    problems = dict(login_problems)
    nodes = [node for node in environment.nodes.values() if node.name not in problems]
    results = run_each(nodes, partial(_examine, environment, installs=True))
    problems |= {name: str(result) for name, result in results.items() if result}
    _refuse_wrong_machines(results.values())
    if not problems.keys() & {node.name for node in environment.server_nodes}:
        return problems
    usable = frozenset(environment.nodes.keys() - problems.keys())
    if usable:
        available = plan.required_roles()
        ScriptRun(environment, available, on_step, log, only_on=usable).prepare()
        names = ", ".join(sorted(usable))
        log(f"{names}: only packages are installed, until all machines can be used")
    raise CheckFailed(f"{'; '.join(problems.values())}; then repeat `{CMD} up`")


def require_no_other_redis(environment: Environment) -> None:
    """Refuse existing machines on which another Redis is in the way, as `check_machines` does."""
    if isinstance(environment.provider, ExistingMachines):
        running = environment.provider.running()
        neighbours.require_room(environment)
        nodes = [node for node in environment.server_nodes if node.name in running]
        _refuse_wrong_machines(run_each(nodes, partial(_examine, environment)).values())


def _refuse_wrong_machines(results: Iterable[RedisHaError | None]) -> None:
    if found := [result for result in results if isinstance(result, WrongMachine)]:
        problems = "; ".join(str(item) for error in found for item in error.diagnoses)
        raise RedisHaError(problems, details=[line for error in found for line in error.details])


def require_checked(environment: Environment) -> None:
    """Check that `up` has examined existing machines once, from this or another state folder.

    Raises:
        NotApplicable: it has not.
    """
    is_checked = state.last_used(environment.topology.name) == environment.choice.name
    if is_checked or not isinstance(environment.provider, ExistingMachines):
        return
    identities = read_from_all(environment.server_nodes, identity.ON_NODE).values()
    if not identities or not all(identities):
        raise NotApplicable(f"run `{CMD} up` first: it checks what is running on the machines")


class WrongMachine(RedisHaError):
    """A machine lacks its configured address or its packages, or runs another tool's Redis."""


def require_usable(environment: Environment, node: Node) -> None:
    """Check one machine.

    Raises:
        RedisHaError: it cannot be used.
    """
    if error := _examine(environment, node):
        raise error


def _examine(
    environment: Environment, node: Node, *, installs: bool = False
) -> RedisHaError | None:
    """Return why a machine cannot be used, or None if it can.

    Args:
        installs: it also has to be able to get the packages that it lacks.
    """
    servers = node.servers
    ports = ",".join(str(process.port) for process in servers) or "-"
    units = ",".join(unit for process in servers for unit in process.units) or "-"
    flags = ("--ports", ports, "--units", units, *_check_flags(environment, node))
    if installs and (needs := ",".join(_needs(environment, node))):
        flags += ("--needs", needs)
    start_s = time.time()
    try:
        with progress.step(node.name, "checking the machine"), uploaded(node, EXAMINE) as script:
            output = script.run(*flags, timeout_s=EXAMINE_S).stdout
    except CommandFailed as error:
        reason = CheckFailed(f"{node.name}: {last_line(error.output).rstrip('.')}")
        return error if error.status == LATE else reason  # that would not say what has timed out
    except Unwritable as error:  # drop its advice: `up` gives one for all machines
        return CheckFailed(error.diagnosis.problem, node=node.name)
    facts = [line.split(" ", 3) for line in output.splitlines()]
    now_s = (start_s + time.time()) / 2
    if problem := next(filter(None, (_problem(node, fact, now_s) for fact in facts)), None):
        return problem
    if commands := re.findall(r"^selinux (.+)", output, re.MULTILINE):
        text = f"SELinux would block its servers: run `{' && '.join(dict.fromkeys(commands))}`"
        return CheckFailed(text, node=node.name)
    found = [(fact[1], f"{fact[2]} {fact[3]}") for fact in facts if fact[0] == "server"]
    if found and not servers.adopted:
        return _other_redis_error(node, found)
    conflicts = [*other_instances.conflicts(environment, node)]
    conflicts = conflicts or other_instances.foreign_units(node)
    return WrongMachine(*conflicts) if conflicts else None


def _problem(node: Node, fact: list[str], now_s: float) -> RedisHaError | None:
    """Return the problem that a line of the script's output reports, if any."""
    match fact:
        case ["addresses", *addresses]:
            return WrongMachine(_address_text(node, " ".join(addresses)))
        case ["enterprise"]:
            problem = "`instance` needs Debian or Ubuntu, not Enterprise Linux; nothing was changed"
            return WrongMachine(problem, node=node.name, fix="give this set machines of its own")
        case ["product" | "packages" as kind, *reason]:
            problem = f"{' '.join(reason)}; nothing was changed"
            fix = _product_fix(node, problem) if kind == "product" else ""
            return WrongMachine(problem, node=node.name, fix=fix)
        case ["unwritable", folder, *reason]:
            return CheckFailed(f"{node.name}: cannot write {folder}: {' '.join(reason)}")
        case ["clock", time_s] if abs(int(time_s) - now_s) > MAX_CLOCK_SKEW_S:
            return CheckFailed(f"{node.name}: {_clock_text(int(time_s) - now_s)}")
    return None


def _product_fix(node: Node, problem: str) -> str:
    """Return what to do on a machine that has the other product, or cannot install Valkey."""
    if "packages" not in problem:
        return "add a repository, or remove `redis.product` (docs/reference/servers.md#valkey)"
    other = "valkey" if node.layout.product == REDIS else REDIS
    removal = SAFE_REMOVAL if other == REDIS else "sudo apt-get remove valkey-tools"
    return (
        f"if a server of {other.title()} is in use there, remove `redis.product`. Otherwise run "
        f"`{removal}` (Enterprise Linux: `sudo dnf remove {other}`), and `{CMD} up`. Do not purge "
        "the packages, which would delete the data"
    )


def _check_flags(environment: Environment, node: Node) -> tuple[str, ...]:
    """Return the flags for the address and SELinux checks, which adopted servers do not need."""
    if not node.servers.names or node.servers.adopted:
        return ()
    ports = {str(process.port) for node in environment.nodes.values() for process in node.servers}
    has_scripts = node.spec.sentinels and timeout_drop_in(environment.topology)
    scripts = ("--scripts", "yes") if has_scripts else ()
    return ("--address", node.address, "--all-ports", ",".join(sorted(ports)), *scripts)


def _needs(environment: Environment, node: Node) -> Iterator[str]:
    """Yield the values of `--needs`. Other roles check their own packages, or are optional."""
    if node.servers.names and not node.servers.adopted:
        yield "server"
    if node.processes.of(GUARD, roles.PROXY):
        yield "python"
    if firewall.rules_for(environment, node):
        yield "firewall"


def _address_text(node: Node, addresses: str) -> str:
    return (
        f"{node.name}: the machine does not have the address {node.address} (is it behind NAT?); "
        "nothing was changed. Set `address` to one of its own that nodes and clients can reach "
        f"({addresses}), and `login` to the address for SSH"
    )


def memory_warnings(environment: Environment) -> Iterator[Diagnosis]:
    """Yield a warning if machines have too little memory for all their sets during a full sync."""
    redis = environment.topology.redis
    nodes = [node for node in environment.redis_nodes if node.is_machine]
    rooms = run_each(nodes, partial(_memory_room, environment)).values()
    small = [room for room in rooms if isinstance(room, tuple) and room[0] < redis.maxmemory_bytes]
    if small:
        machines, limit_mib = ", ".join(text for _, text in small), min(small)[0] >> 20
        fix = f"set at most {limit_mib}mb" if limit_mib > 0 else "lower it for all sets"
        yield Diagnosis(
            f"`redis.maxmemory` of {redis.maxmemory} does not fit into {machines} with room for a "
            "rewrite and the replication buffers, so the kernel may kill Redis",
            fix=f"{fix}, or add memory",
        )


def _memory_room(environment: Environment, node: Node) -> tuple[int, str] | None:
    """Return the largest `maxmemory` that fits a machine, and a description of its memory."""
    if not (size := _memory_bytes(node)):
        return None
    others = [entry for entry in neighbours.on_node(environment, node) if entry.maxmemory_bytes]
    shares = "".join(f", {entry.maxmemory_bytes >> 20} MiB for {entry}" for entry in others)
    free = size - sum(buffers.memory_needed(entry.maxmemory_bytes) for entry in others)
    room = buffers.largest_maxmemory(environment.topology.redis, free)
    return room, f"{node.name} ({size >> 20} MiB{shares})"


def _memory_bytes(node: Node) -> int | None:
    """Return the memory of a machine or the limit of a container, or None if it is unknown."""
    text = node.run("cat", *MEMORY_FILES, check=False).stdout
    total = [int(kib) << 10 for kib in re.findall(r"^MemTotal: +(\d+) kB", text, re.MULTILINE)]
    return min([*total, *map(int, re.findall(r"^\d+$", text, re.MULTILINE))], default=None)


def _clock_text(ahead_s: float) -> str:
    minutes = abs(ahead_s) / 60
    direction = "ahead of" if ahead_s > 0 else "behind"
    return f"its clock is {minutes:.0f} minutes {direction} this machine's: correct it"


def _other_redis_error(node: Node, found: list[tuple[str, str]]) -> WrongMachine:
    """Describe the Redis that already runs on a machine, and the operator's options."""
    servers = ", ".join(f"{server} ({unit})" for unit, server in found)
    problem = f"redis-ha did not install the Redis that runs there: {servers}; nothing was changed"
    own_units = {unit for process in node.servers for unit in process.units}
    port = "" if own_units & {unit for unit, _ in found} else "set another port in the inventory, "
    configs = node.read(*(process.config for process in node.servers)).values()
    uses_tls = any(has_tls(text) for text in configs if text)
    keep, routes = f"adopt it (`{CMD} adopt --sentinels {node.address} --write FILE`)", []
    if not any(_is_sentinel(node, *entry) for entry in found):
        keep = "migrate its data as follows (docs/moving.md)"
        routes = [*_lone_redis_routes(node, found[0][1], uses_tls=uses_tls)]
    elif uses_tls:
        keep = (
            f"move its data to other machines (`{CMD} backup --sentinels {node.address}`, then "
            f"`{CMD} up --from`; a set with TLS cannot be adopted)"
        )
    message = f"{problem}. To continue, {port}use another machine, or {keep}"
    return WrongMachine(message, node=node.name, details=routes)


def _is_sentinel(node: Node, unit: str, server: str) -> bool:
    return SENTINEL in unit + server or server.endswith(tuple(f":{p}" for p in node.spec.sentinels))


def _lone_redis_routes(node: Node, server: str, *, uses_tls: bool) -> Iterator[str]:
    """Yield the ways to keep the data of a Redis that has no Sentinel on its machine."""
    port = server.rpartition(":")[2] if ":" in server else "PORT"
    url = f"{'rediss' if uses_tls else 'redis'}://{endpoint(node.address, port)}"
    if node.processes.of(REDIS):
        data = node.layout.data
        yield (
            f"With an outage during the installation: have it save its data in {data}, stop and "
            f"disable it, and run `{CMD} up --data-from {node.name}`."
        )
    yield (
        f"With a short pause: take {node.name} out of the inventory, and run "
        f"`{CMD} up --from {url}`. Then stop and disable the old Redis, add {node.name} again, and "
        f"run `{CMD} up`. Until then, two servers cannot fail over."
    )
    yield (
        "Beside it, on other ports: give the inventory an `instance` (docs/several-sets.md), and "
        f"run `{CMD} up --from {url}`."
    )
    if not uses_tls:
        yield f"If it has Sentinels, adopt it: `{CMD} adopt --sentinels ADDRESS --write FILE`."
    yield "Its files stay on disk. Do not purge its package, which would delete them."
    yield (
        f"Afterwards, applications on {node.name} must connect through the Sentinels or a proxy: "
        "the Redis at 127.0.0.1 is not always the master."
    )


def automatic_restarts(environment: Environment) -> dict[tuple[str, str], list[str]]:
    """Return the nodes where a program upgrades or restarts Redis, by its kind and source."""
    script = (PROJECT / AUTOMATIC).read_text(encoding="utf-8")
    results = run_each(
        environment.server_nodes, lambda node: node.feed(script, "bash", sudo=True, timeout_s=60)
    )
    found: dict[tuple[str, str], list[str]] = {}
    for name, result in results.items():
        output = "" if isinstance(result, RedisHaError) else result.stdout
        for kind, source in re.findall(r"^:: (.+?): (.+)", output, re.MULTILINE):
            found.setdefault((kind, printable(source)), []).append(name)
    return found


def take_down(environment: Environment, how: Down, log: Log) -> None:
    """Stop and disable all services of redis-ha, so that they stay down after a reboot.

    Raises:
        RedisHaError: it failed on a machine; the others are done.
    """
    nodes = list(environment.nodes.values())
    stop_services(nodes, log)
    if how != "stop":
        identity.require_own(environment, of_all=True)
        for_each(nodes, lambda node: _purge(environment, node, how, log))


def stop_services(nodes: Sequence[Node], log: Log) -> None:
    """Stop the services of this tool on these machines."""
    # Stop the Sentinels first, or they would start a failover.
    for_each(nodes, lambda node: _run(node, ("stop",), node.processes.of(SENTINEL).names, log))
    for_each(nodes, lambda node: _run(node, ("stop",), node.processes.names[::-1], log))


def _purge(environment: Environment, node: Node, how: Down, log: Log) -> None:
    if firewall.installed_rules(node):
        with uploaded(node, firewall.SCRIPT) as script:
            script.run("remove")
    names = _data_names(environment, node) if node.processes.of(REDIS) else []
    _run(node, (how, *stored_data.name_flags(names)), node.processes.names, log)
    neighbours.deregister(node)


def _data_names(environment: Environment, node: Node) -> list[str]:
    """Return names and patterns for everything that this set has written to the data directory."""
    names = stored_data.own_names(environment, node)
    names += [stored_data.UPLOAD_FOLDER, history.FOLDER, history.UNDO_FOLDER]
    # The name of a temporary file does not show which Redis wrote it.
    return names if other_instances.used_names(environment, node) else [*names, "temp-*"]


def _run(node: Node, arguments: tuple[str, ...], processes: Sequence[str], log: Log) -> None:
    """Run `TAKE_DOWN` for these processes, skipping any that redis-ha did not install."""
    others = other_instances.not_installed(node)
    if own := tuple(name for name in processes if name not in others):
        with uploaded(node, TAKE_DOWN) as script:
            run_script(node, script, (*arguments, *process_flags(node, own)), lambda _: None, log)
