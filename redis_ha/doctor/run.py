"""Checks of this machine, the inventory and the running nodes, each with a fix."""

import sys
from collections.abc import Iterator
from dataclasses import replace

from redis_ha import roles
from redis_ha import version as version_module
from redis_ha.cluster.changing import handover
from redis_ha.cluster.judging import processes
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each, run_each
from redis_ha.doctor import (
    firewall,
    hooks,
    host,
    loading,
    local_clients,
    rules,
    server_rules,
    sizing,
)
from redis_ha.doctor.eviction import contents_of
from redis_ha.doctor.settings import ConfigTexts, read_settings
from redis_ha.errors import RedisHaError
from redis_ha.finding import Finding, Requirement, Severity
from redis_ha.kinds import DIFFERENCES, Kind
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD, IS_CHECKOUT
from redis_ha.providers import ExistingMachines, docker_engine
from redis_ha.provision import files as provision_files
from redis_ha.provision import machines, runtime_drift
from redis_ha.roles.adopted import is_adopted
from redis_ha.tool import Tool, locate
from redis_ha.verdict import differences
from redis_ha.verdict.model import Verdict
from redis_ha.verdict.read import read_verdict

PROJECT_TOOLS = (
    Tool("docker", ("docker",), "the provider docker", docker_engine.INSTALL),
    Tool("vagrant", ("vagrant",), "virtual machines", host.INSTALL),
    Tool("redis-benchmark", (), "`benchmark` on the local provider", "apt-get install redis-tools"),
    Tool(
        "ssh",
        ("hosts",),
        "production servers, `shell`, `logs --tmux` and the console on machines",
        "apt-get install openssh-client",
    ),
    Tool("tmux", (), "`logs --tmux`", "apt-get install tmux"),
    Tool("bats", (), "the session `shell`", "apt-get install bats"),
)
FOR_TESTS = ("bats", "chromium")
NOT_FOR_HOSTS = (*FOR_TESTS, "docker", "vagrant", "redis-benchmark", "nginx", "node")
_UPGRADE = f"and use `{CMD} upgrade`"
_ROLLING = f"remove it, and use `{CMD} restart --rolling`"
AUTOMATIC = {
    "unattended-upgrades": (
        "upgrades Redis",
        f'add "redis" and "valkey" to Unattended-Upgrade::Package-Blacklist, {_UPGRADE}',
    ),
    "dnf-automatic": (
        "upgrades Redis",
        f"add `excludepkgs = redis* valkey*` to [base] in /etc/dnf/automatic.conf, {_UPGRADE}",
    ),
    "automatic reboot": ("restarts the machine", "turn it off, or give each node a different time"),
    "needrestart": (
        "restarts Redis after library upgrades",
        "add `$nrconf{override_rc}{qr(^redis)} = 0;` to /etc/needrestart/conf.d/redis.conf",
    ),
    "scheduled restart": ("restarts Redis", _ROLLING),
    "scheduled upgrade": ("upgrades Redis", f"exclude Redis there, {_UPGRADE}"),
}
"""What the programs of provision/hosts/automatic.sh do, and the fix."""
RENDERED = {
    rules.HOSTNAMES: f"addresses instead of hostnames: `{CMD} provision` sets them",
    **loading.BY_INVENTORY,
    "repl-backlog-size": f"`{CMD} provision` sets it from `redis.directives` or `redis.maxmemory`",
}


def examine_tools() -> tuple[Tool, ...]:
    """Return all programs that redis-ha and its roles use."""
    return (*PROJECT_TOOLS, *(tool for role in roles.registry().values() for tool in role.tools))


def examine_environment(environment: Environment) -> Verdict | None:
    """Return the verdict on the set; None if no node runs or no Docker engine answers.

    Raises:
        WrongPassword: every server that answers refuses this environment's password.
    """
    try:
        running = environment.provider.running()
    except RedisHaError:  # `_engine_check` reports a missing engine
        return None
    return read_verdict(environment) if running else None


def verdict_checks(verdict: Verdict) -> list[Requirement]:
    """Return whether a failover would work, and a check for each finding, named by its kind.

    Differences between nodes and `maxclients` are among the settings, where they have a severity.
    """
    return [
        # It blocks nothing: an inventory may need every node for a write.
        Requirement("failover", verdict.is_ready, verdict.failover_line, False, ""),
        *(
            Requirement(
                finding.kind, False, finding.statement, finding in verdict.problems, finding.fix
            )
            for finding in verdict.findings
            if finding.kind not in {*DIFFERENCES, Kind.MANY_CLIENTS}
        ),
    ]


def doctor_report(environment: Environment, snapshot: Snapshot | None) -> list[Requirement]:
    """Return the checks of programs and ports, first those that block the current provider.

    Args:
        snapshot: None if the cluster does not run.
    """
    provider = environment.choice.name
    checks = [
        Requirement("python", True, sys.version.split()[0], True, ""),
        *_tool_checks(provider),
    ]
    if provider != "hosts":  # an inventory of existing machines has no other provider
        checks += [_engine_check(provider), _compose_check(provider), _redis_server_check(provider)]
    if snapshot:
        checks += _server_findings(environment, snapshot)
        checks += firewall.firewall_checks(environment.without(snapshot.stopped))
    if provider == "vagrant":
        checks += host.examine_host(environment.topology)
    return sorted(checks, key=lambda check: (not check.is_blocking, check.ok))


def _tool_checks(provider: str) -> list[Requirement]:
    """Return one check for each program. If it has several uses, the provider's comes first."""
    checks: dict[str, Requirement] = {}
    for tool in examine_tools():
        if (provider == "hosts" and tool.name in NOT_FOR_HOSTS) or (
            tool.name in FOR_TESTS and not IS_CHECKOUT
        ):
            continue
        if tool.name not in checks or provider in tool.providers:
            checks[tool.name] = _tool_check(tool, provider)
    return list(checks.values())


def _tool_check(tool: Tool, provider: str) -> Requirement:
    path = locate(tool.name)
    detail = path or f"not on PATH; for {tool.why}"
    return Requirement(tool.name, bool(path), detail, provider in tool.providers, tool.mend)


def _engine_check(provider: str) -> Requirement:
    engine = docker_engine.find_engine()
    detail = engine.problem or f"answers on {engine.socket}"
    return Requirement("Docker engine", engine.answers, detail, provider == "docker", engine.fix)


def _compose_check(provider: str) -> Requirement:
    problem = docker_engine.compose_problem()
    detail = problem or docker_engine.compose_version()
    is_needed = provider == "docker"
    return Requirement("Compose v2", not problem, detail, is_needed, docker_engine.INSTALL)


def _redis_server_check(provider: str) -> Requirement:
    from redis_ha.providers import local  # slow

    needed = provider == "local"
    try:
        server, version = local.find_server()
    except RedisHaError as error:
        mend = f"install {version_module.NEEDED} or newer, or --provider docker"
        return Requirement("redis-server", False, str(error), needed, mend)
    return Requirement("redis-server", True, f"{version} ({server})", needed, "")


def _server_findings(environment: Environment, snapshot: Snapshot) -> Iterator[Requirement]:
    """Yield the server version of each node."""
    try:
        installed = {} if snapshot.stopped else processes.installed_versions(environment, snapshot)
    except RedisHaError as error:
        yield Requirement("supported servers", False, f"not checked: {error}", False, "")
        return
    for name, version in {**installed, **snapshot.versions}.items():
        detail, mend = version.problem or str(version), processes.upgrade_hint(environment)
        yield Requirement(f"supported server on {name}", version.is_supported, detail, True, mend)


def examine_settings(environment: Environment, snapshot: Snapshot | None) -> list[Finding]:
    """Return the findings about the inventory and about running nodes.

    Args:
        snapshot: None if the cluster does not run. If a node is stopped, the configuration files
            are not checked, because the rules compare the files of all nodes.
    """
    topology = environment.topology

    def check_files(texts: ConfigTexts) -> list[Finding]:
        settings = replace(read_settings(topology, texts), contents=contents_of(snapshot))
        notes = rules.short_outages(settings) if environment.choice.name == "hosts" else ()
        return [*rules.check_settings(settings), *rules.guarantee(settings), *notes]

    # The inventory has only a part of the settings of adopted servers.
    planned = [] if is_adopted(topology) else check_files(provision_files.planned_texts(topology))
    findings = {"inventory": planned}
    if snapshot:
        environment = environment.without(snapshot.stopped)
        texts, missing = ({}, []) if snapshot.stopped else _config_texts(environment)
        changed = runtime_drift.read_drift(environment, snapshot)
        findings["nodes"] = [
            *(check_files(texts) if texts and not missing else missing),
            *_undrilled_versions(environment, snapshot),
            *_unstated_handover(environment),
            *server_rules.check_running(snapshot),
            *loading.skipped_commands(snapshot),
            *local_clients.findings(environment, snapshot),
            *_role_findings(environment),
            *_automatic_restarts(environment),
            *_small_machines(environment),
        ]
        findings["run time"] = differences.node_differences(
            snapshot, {setting.name for setting in changed}
        )
        if texts and changed and not missing:
            reported = {*findings["inventory"], *findings["nodes"]}
            findings["run time"] += [
                finding
                for finding in check_files(runtime_drift.with_runtime_settings(texts, changed))
                if finding not in reported
            ]
    elif not is_adopted(topology):
        planned += sizing.check_inventory(topology.redis)
    joined = rules.join_findings(findings)
    return joined if is_adopted(topology) else [*map(_for_inventory, joined)]


def _for_inventory(finding: Finding) -> Finding:
    """Replace the advice for a directive that `provision` renders."""
    return replace(finding, better=RENDERED.get(finding.kind or finding.setting, finding.better))


def _unstated_handover(environment: Environment) -> Iterator[Finding]:
    """Yield a hand-over that is off although the inventory does not say so."""
    if not environment.assumes_handover or len(environment.topology.redis_nodes) == 1:
        return
    if not environment.with_handover_of_nodes().topology.sentinel.handover:
        better = f"`true`, then `{CMD} up`; or `false` to keep it off"
        why = (
            "the inventory omits this key, so the set keeps what it has; after a crash of the "
            "master, writes pause until the Sentinels notice it"
        )
        yield Finding("sentinel.handover", Severity.NOTE, "off", better, why)


def _undrilled_versions(environment: Environment, snapshot: Snapshot) -> Iterator[Finding]:
    """Yield the versions of servers and Sentinels with which the hand-over is not tested."""
    if not environment.topology.sentinel.handover:
        return
    versions = {
        *snapshot.versions.values(),
        *(sentinel.server_version for sentinel in snapshot.sentinels),
    }
    for name in sorted(
        str(release) for release in versions if release and not handover.is_drilled(release)
    ):
        better = f"test it with `{CMD} failover kill`, which says if the guard declines"
        why = "no drill has passed with this version; if the hand-over fails, Sentinel takes over"
        yield Finding("sentinel.handover", Severity.NOTE, f"on, with {name}", better, why)


def _automatic_restarts(environment: Environment) -> Iterator[Finding]:
    """Yield the programs that upgrade or restart Redis on existing machines by themselves."""
    if not isinstance(environment.provider, ExistingMachines):
        return
    for (kind, source), nodes in machines.automatic_restarts(environment).items():
        action, better = AUTOMATIC[kind]
        why = f"it {action} without a switchover, possibly on all nodes at once"
        yield Finding(kind, Severity.RISKY, f"{source} on {', '.join(nodes)}", better, why)


def _small_machines(environment: Environment) -> Iterator[Finding]:
    """Yield a `maxmemory` that is too large for the machines."""
    limit = environment.topology.redis.maxmemory
    for warning in machines.memory_warnings(environment):
        yield Finding("maxmemory", Severity.RISKY, limit, warning.fix, warning.problem)


def _role_findings(environment: Environment) -> Iterator[Finding]:
    """Yield what roles find on their nodes; a role may read values that redis-ha does not set."""
    for name in roles.registry():
        read = hooks.FOUND_ON.of(name)
        check = hooks.FINDINGS_ON.of(name)
        if read and check:
            values = run_each(environment.nodes_with(name), read)
            found = {
                node: value for node, value in values.items() if not isinstance(value, RedisHaError)
            }
            yield from check(environment.topology, found)


def _config_texts(environment: Environment) -> tuple[ConfigTexts, list[Finding]]:
    """Return the configuration files of all nodes, and a finding if some cannot be read.

    Both are empty before the nodes are provisioned.
    """
    try:
        configs = for_each(environment.nodes.values(), provision_files.read_configs)
    except RedisHaError as error:
        return {}, [Finding("nodes", Severity.NOTE, "not read", f"`{CMD} status`", str(error))]
    texts = {
        name: {process: text for process, text in files.items() if text is not None}
        for name, files in configs.items()
    }
    if not any(texts.values()):
        return {}, []
    missing = [name for name, files in configs.items() if len(texts[name]) < len(files)]
    if not missing:
        return texts, []
    now, why = f"missing on {', '.join(missing)}", "a process there has no configuration file"
    return texts, [Finding("files", Severity.WRONG, now, f"`{CMD} provision`", why)]
