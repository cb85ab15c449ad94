"""The ACL users of a fake server. Keys, channels and selectors are kept, and not checked."""
# ruff: noqa: C901 - one branch for each rule

from dataclasses import dataclass, field
from functools import cache
from hashlib import sha256

from tests.unit.procedures.fake.world import Refused, Unknown

ADMIN = {
    *("acl", "bgsave", "config", "failover", "psync", "replconf", "replicaof", "sentinel"),
    *("slaveof", "sync", "client|kill", "client|list", "client|pause", "client|unpause"),
}
CATEGORIES = {
    "@admin": ADMIN,
    "@dangerous": {*ADMIN, "info", "role"},
    "@read": {"get"},
    "@connection": {"ping", "client"},
    "@transaction": {"multi", "exec"},
}
NO_PASSWORD = "The password you are trying to remove from the user does not exist"


@cache
def digest(password):
    return sha256(password.encode()).hexdigest()


@dataclass
class User:
    is_on: bool = False
    is_open: bool = False
    hashes: list = field(default_factory=list)
    rights: tuple = ()

    def apply(self, rule):
        sign, rest = rule[0], rule[1:]
        last = "".join(self.rights[-1:])
        if last.startswith("(") and not last.endswith(")"):  # within a selector
            self.rights = (*self.rights[:-1], f"{last} {rule}")
        elif rule == "reset":
            self.is_on, self.is_open, self.hashes, self.rights = False, False, [], ()
        elif rule in ("on", "off"):
            self.is_on = rule == "on"
        elif rule in ("nopass", "resetpass"):
            self.is_open, self.hashes = rule == "nopass", []
        elif sign in "#>":
            new = rest if sign == "#" else digest(rest)
            self.is_open, self.hashes = False, list(dict.fromkeys([*self.hashes, new]))
        elif sign == "!":
            if rest not in self.hashes:
                raise Refused(f"ERR Error in ACL SETUSER modifier '{rule}': {NO_PASSWORD}")
            self.hashes.remove(rest)
        elif rule in ("+@all", "-@all"):
            self.rights = (*(right for right in self.rights if right[0] not in "+-"), rule)
        elif sign in "+-~&(" or rule == "resetchannels":
            self.rights = (*(right for right in self.rights if right != rule), rule)
        else:
            raise Unknown(f"ACL rule {rule}")

    def accepts(self, password):
        return self.is_on and (self.is_open or digest(password) in self.hashes)

    def may(self, *words):
        return _may(self.rights, words[0].lower(), "|".join(words[:2]).lower())

    def __str__(self):
        login = ["nopass"] if self.is_open else [f"#{one}" for one in self.hashes]
        return " ".join(["on" if self.is_on else "off", *login, *self.rights])


@cache
def _may(rights, command, subcommand):
    """The last rule that names a command decides."""
    for right in reversed(rights):
        names = CATEGORIES.get(right[1:], {right[1:]})
        if right[0] in "+-" and names & {"@all", command, subcommand}:
            return right[0] == "+"
    return False
