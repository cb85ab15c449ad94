"""The SSH configuration of the user, as OpenSSH itself reads it (`ssh -G`)."""

import os
import pwd
import re
import shutil
import socket
from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path

from redis_ha import proc
from redis_ha.errors import ProviderError
from redis_ha.inventory.hosts import SshAddress

SSH_PORT = 22
LOOKUP_S = 30
"""`Match exec` runs commands, and `CanonicalizeHostname` asks the DNS."""
USER_KNOWN_HOSTS = "~/.ssh/known_hosts"
UNSUPPORTED = (
    "BindAddress",
    "BindInterface",
    "ControlPath",
    "HostbasedAuthentication",
    "PKCS11Provider",
)
"""Options that can be the reason why `ssh` logs in and this tool does not."""
OFF = ("none", "no")


@dataclass(frozen=True)
class HostConfig:
    """What `ssh` would use for a host.

    Args:
        name: as it was asked for; it may be an alias.
        keys, certificates, known_hosts: the files that exist.
        forgets_host_keys: `ssh` does not save a new host key.
        only_keys: the agent's other keys are not offered.
        agent: the socket of the agent, empty for none.
        host_key_alias: its name in the files with host keys, empty for its address.
        ca_algorithms: the algorithms with which an authority may sign its certificate.
        host_key_algorithms: the algorithms with which it may prove its identity.
        rsa_bits: the size of the smallest RSA key that is accepted.
        revoked: the file with revoked keys, empty for none.
        checks_address: no other key may be known for the address behind its name.
        known_hosts_command: prints more known hosts; it still has the tokens for the key.
        jump: the ProxyJump hosts, separated by commas.
        proxy_command: the shell command that connects to it, empty for none.
        unsupported: the options of `UNSUPPORTED` that are set.
    """

    name: str
    address: str
    user: str
    port: int
    keys: tuple[Path, ...]
    certificates: tuple[Path, ...]
    known_hosts: tuple[Path, ...]
    forgets_host_keys: bool
    only_keys: bool
    agent: str
    host_key_alias: str
    ca_algorithms: tuple[str, ...]
    jump: str
    proxy_command: str
    unsupported: tuple[str, ...]
    host_key_algorithms: tuple[str, ...]
    rsa_bits: int
    revoked: str
    checks_address: bool
    known_hosts_command: str


def lookup(login: SshAddress) -> HostConfig:
    """Return the configuration of a host; the login's user and port take precedence.

    Raises:
        ProviderError: OpenSSH is missing, or refuses its configuration.
    """
    user = ("-l", login.user) if login.user else ()
    port = ("-p", str(login.port)) if login.port else ()
    file = ("-F", str(_user_file())) if Path.home() != _account_home() else ()
    options = _options(login.host, *(file if _user_file().exists() else ()), *user, *port)

    def value(name: str) -> str:
        return next((text for text in options[name.lower()] if text not in OFF), "")

    tokens = _tokens(login.host, options)
    # ssh prints these in one line without quotes, and all are absolute.
    known = re.split(" (?=[/~])", f"{value('UserKnownHostsFile')} {value('GlobalKnownHostsFile')}")
    forgets_host_keys = value("UserKnownHostsFile") in ("", os.devnull)
    # ssh has replaced `~` by the home folder of the account.
    if forgets_host_keys or str(_account_home() / USER_KNOWN_HOSTS[2:]) in known:
        known.insert(0, USER_KNOWN_HOSTS)
    return HostConfig(
        login.host,
        tokens["h"],
        tokens["r"],
        int(tokens["p"]),
        _files(options["identityfile"], tokens),
        _files(options["certificatefile"], tokens),
        _files(known, tokens),
        forgets_host_keys,
        bool(value("IdentitiesOnly")),
        _agent(next(iter(options["identityagent"]), "SSH_AUTH_SOCK"), tokens),
        value("HostKeyAlias"),
        tuple(value("CASignatureAlgorithms").split(",")),
        value("ProxyJump"),
        expand(value("ProxyCommand"), tokens),
        tuple(filter(value, UNSUPPORTED)),
        tuple(value("HostKeyAlgorithms").split(",")),
        int(value("RequiredRSASize") or 0),
        os.path.expandvars(os.path.expanduser(expand(value("RevokedHostKeys"), tokens))),  # noqa: PTH111
        bool(value("CheckHostIP")),
        expand(value("KnownHostsCommand"), {**tokens, "%": "%%", "d": str(Path.home())}),
    )


def configured_user(host: str, default: str) -> str:
    """Return the `User` for a host from the user's own configuration, or else the default."""
    text = f'Include "{_user_file()}"\nMatch all\nUser {default}\n'
    return _options(host, "-F", "/dev/stdin", config=text)["user"][0]


def _user_file() -> Path:
    return Path.home() / ".ssh/config"


def _account_home() -> Path:
    """Return the home folder that OpenSSH uses. This tool also follows HOME."""
    try:
        return Path(pwd.getpwuid(os.getuid()).pw_dir)
    except KeyError:
        raise ProviderError(f"ssh needs an entry in /etc/passwd for user {os.getuid()}") from None


def _options(host: str, *flags: str, config: str = "") -> Mapping[str, list[str]]:
    if not shutil.which("ssh"):
        raise ProviderError("existing machines need OpenSSH: apt-get install openssh-client")
    command = ("ssh", "-G", "-T", *flags, "--", host)
    result = proc.run(*command, check=False, timeout_s=LOOKUP_S, input_text=config)
    if not result.ok:
        reason = result.stderr.strip().partition("\n")[0].strip()
        raise ProviderError(f"`ssh -G {host}` fails: {reason}")
    options = defaultdict(list)
    for line in result.stdout.splitlines():
        name, _, text = line.partition(" ")
        options[name.lower()].append(text)
    return options


def _tokens(name: str, options: Mapping[str, list[str]]) -> dict[str, str]:
    """Return the values of tokens such as `%h`, which ssh leaves in paths and commands."""
    account, machine = pwd.getpwuid(os.getuid()), socket.gethostname()
    remote = {"h": options["hostname"][0], "p": options["port"][0], "r": options["user"][0]}
    names = {"n": name, "k": next(iter(options["hostkeyalias"]), name), "%": "%"}
    local = {"d": "~", "i": str(account.pw_uid), "u": account.pw_name}
    return {**remote, **names, **local, "l": machine, "L": machine.partition(".")[0]}


def expand(text: str, tokens: Mapping[str, str]) -> str:
    """Replace the tokens that have a value."""
    return re.sub("%(.)", lambda match: tokens.get(match[1], match[0]), text)


def _files(names: Iterable[str], tokens: Mapping[str, str]) -> tuple[Path, ...]:
    """Return the files with these names that exist."""
    paths = (Path(os.path.expandvars(expand(name, tokens)).strip()) for name in names)
    found = (
        home.joinpath(*path.parts[1:]) if path.parts[:1] == ("~",) else path
        for path in paths
        for home in (Path.home(), _account_home())
    )
    return tuple(path for path in dict.fromkeys(found) if os.path.isfile(path))  # noqa: PTH113


def _agent(name: str, tokens: Mapping[str, str]) -> str:
    if name == "SSH_AUTH_SOCK":
        return os.environ.get(name, "")
    return "" if name in OFF else os.path.expandvars(Path(expand(name, tokens)).expanduser())
