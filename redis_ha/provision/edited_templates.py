"""Support for edits of the templates of Redis and Sentinel.

A set needs most lines of these templates, so removing one is refused. The others are optional. If
they differ from the shipped ones, the rendered file lists their checksums. That tells them from an
operator's lines once the template no longer has them.
"""

from collections.abc import Iterator
from textwrap import wrap

from redis_ha.cluster.reading import config_file
from redis_ha.cluster.reading.config_file import Key, Values
from redis_ha.inventory import Inventory
from redis_ha.inventory.access import Access
from redis_ha.roles import redis, sentinel

SUBJECT = "template "
"""Starts the name under which the records keep the author of a line."""
CONDITIONAL = config_file.WRITTEN | config_file.SOMETIMES
"""Settings that the shipped templates render only for some nodes or inventories."""
DIRECTIVES = {redis.NAME: redis.REDIS_KEYS, sentinel.NAME: sentinel.SENTINEL_KEYS}
LOGINS = {
    redis.NAME: ("user default", "masteruser"),
    sentinel.NAME: ("user default", "sentinel sentinel-user", "sentinel auth-user"),
}
"""The further directives that a set with ACL users needs."""


def with_checksums(topology: Inventory, role: str, text: str) -> str:
    """Return a rendered file with the checksums of its optional lines, unless it needs none."""
    others = _required(topology, role) | config_file.from_inventory(text)
    optional = {
        key: values
        for key, values in config_file.parse_config(text).items()
        if key[:2] not in CONDITIONAL and not others & {key[0], _name(key)}
    }
    checksums = config_file.checksums(optional)
    if checksums == config_file.template_checksums(text):
        return text
    lines = wrap(" ".join(sorted(checksums)) or "none")
    return "\n".join([text.rstrip("\n"), *(config_file.TEMPLATE + line for line in lines), ""])


def added_lines(role: str, text: str) -> dict[str, tuple[Key, Values]]:
    """Return the lines that a file has from an edited template, by role and checksum."""
    if config_file.TEMPLATE not in text:
        return {}
    shipped = config_file.checksums(config_file.parse_config(config_file.OPTIONAL_LINES[role]))
    added = config_file.template_checksums(text) - shipped
    return {
        f"{SUBJECT}{role} {checksum}": (key, (words,))
        for key, values in config_file.parse_config(text).items()
        for words in values
        for checksum in config_file.checksums({key: (words,)}) & added
    }


def missing_directives(topology: Inventory, role: str, text: str) -> list[str]:
    """Return the directives that a set needs, and that a rendered file does not have."""
    access, required = topology.table(Access), _required(topology, role)
    if access.tls:
        required.update(config_file.TLS_DIRECTIVES)
    if access.wants_users:
        required.update(LOGINS[role])
    return sorted(required.difference(_names(text)))


def _required(topology: Inventory, role: str) -> set[str]:
    """Return the directives that each file of a role has, whatever its TLS and its users."""
    lines = (topology.redis if role == redis.NAME else topology.sentinel).lines
    optional = (*_names(config_file.OPTIONAL_LINES[role]), *map(_name, CONDITIONAL))
    return {*DIRECTIVES[role], *_names("\n".join(lines))}.difference(optional)


def _names(text: str) -> Iterator[str]:
    return map(_name, config_file.parse_config(text))


def _name(key: Key) -> str:
    return " ".join(key[:2])
