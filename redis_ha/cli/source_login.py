"""Log in to the source of a move, with a password from a file, a variable or the terminal."""

from pathlib import Path

from redis_ha.cli import existing
from redis_ha.errors import Unreachable, WrongPassword
from redis_ha.move import checks, replication
from redis_ha.move.source import NAME as SOURCE
from redis_ha.move.source import Source, SourceAddress
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.unfinished_move import MoveRecord, PasswordInput

VARIABLE = "REDIS_HA_REDIS_PASSWORD"


def log_in(
    environment: Environment, record: MoveRecord, variable: str = "", *, may_ask: bool = True
) -> Source:
    """Return the source with the password that it accepts. After the promotion it may be down."""
    from redis_ha.providers.hosts import HostsProvider  # slow to import

    address = SourceAddress.parse(record.url)
    tls = existing.tls_context({"tls": address.has_tls, "ca": record.ca, "cert": "", "key": ""})
    checks.require_node_address(environment, address)
    if isinstance(environment.provider, HostsProvider):
        environment.provider.log_in()
        environment.provider.reach_through(replication.first_node(environment).name, address.host)
    file = record.password_file
    source = Source(address, existing.read_passwords(file)["redis"] if file else variable, tls)
    try:
        return _with_password(source, may_ask=may_ask)
    except Unreachable:
        if record.is_promoted:
            return source
        checks.require_scheme(address)
        raise


def _with_password(source: Source, *, may_ask: bool) -> Source:
    if source.accepts_login():
        return source
    address, tls = source.address, source.tls
    if may_ask and not source.password:
        source = Source(address, existing.ask_password(SOURCE, address.user, VARIABLE), tls)
        if source.accepts_login():
            return source
    raise WrongPassword(f"{SOURCE} rejects the password of the user {address.user or 'default'}")


def password_input(source: Source, password_file: str) -> PasswordInput:
    """Return how redis-cli can get the password. It takes the first line of a file literally."""
    if not source.password:
        return "none"
    path = Path(password_file)
    is_literal = path.is_file() and path.read_bytes().split(b"\n")[0] == source.password.encode()
    return "file" if is_literal else "prompt"
