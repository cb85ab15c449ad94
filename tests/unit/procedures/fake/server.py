"""What a fake Redis and a fake Sentinel share: the file, logins, users, clients and TLS."""
# ruff: noqa: PLR0911 - one branch for each command
# ruff: noqa: C901 - one branch for each command

from tests.unit.procedures.fake import config, tls
from tests.unit.procedures.fake.acl import User
from tests.unit.procedures.fake.world import Client, Refused, Unknown

VERSION = "8.0.2"
WRONGPASS = "WRONGPASS invalid username-password pair or user is disabled."


class Server:
    """A running server. It is made from the text of its file.

    Raises:
        Refused: it does not start with this file.
    """

    overloaded_until_s = 0.0
    """Until then, new connections of this tool time out."""
    stalled_until_s = 0.0
    """Until then it does nothing, as after SIGSTOP. Its connections stay open."""

    def __init__(self, machine, process, text):
        self.machine, self.world, self.process = machine, machine.world, process
        self.pid, self.start_s = self.world.next_id(), self.world.now_s
        self.clients, self.links, self.acl_log = [], {}, []
        self.settings, self.has_deleted = dict(config.DEFAULTS), False
        self.users = {"default": User(True, True, [], ("~*", "&*", "+@all"))}
        lines = config.directives(text)
        for name, *values in sorted(lines, key=lambda words: words[0] == "user"):
            self.read_directive(name, values)
        self.load_certificates()

    @property
    def is_stalled(self):
        return self.world.now_s < self.stalled_until_s

    def stall(self, seconds):
        self.stalled_until_s = self.world.now_s + seconds

    def read_directive(self, name, values):
        if name == "user":
            self.set_user(values[0], ["reset", *values[1:]])
        elif name in self.settings:
            self.set(name, " ".join(values))
        else:
            raise Refused(
                f"'{name} {' '.join(values)}': Bad directive or wrong number of arguments"
            )

    def set(self, name, value):
        if name == config.LIMITS:
            value = config.merged_limits(self.settings[name], value)
        self.settings[name] = config.value_of(value)
        if name == "requirepass":
            self.set_user("default", ["resetpass", f">{value}"] if value else ["nopass"])

    def set_user(self, name, rules):
        user = self.users.setdefault(name, User())
        for rule in rules:
            user.apply(rule)

    def user_lines(self):
        return [f"user {name} {self.users[name]}" for name in sorted(self.users)]

    def own_lines(self):
        """Return the lines of a rewrite besides settings and users."""
        return []

    def rewrite(self):
        """Write the file; say whether it has changed."""
        path = self.machine.config_path(self.process)
        old = self.machine.text(path)
        new = config.rewritten(old, self.settings, [*self.user_lines(), *self.own_lines()])
        self.machine.files[path] = new.encode()
        return new != old

    def restarted(self):
        """Return the server that would start with its file; nothing happens to this one."""
        text = self.machine.text(self.machine.config_path(self.process))
        return type(self)(self.machine, self.process, text)

    def record(self, *words, subject=""):
        if self.world.records_commands or words[0] == "promotes":
            self.world.record(" ".join([self.machine.name, self.process, *words]), subject)

    def stop(self):
        self.clients.clear()
        self.close_links()

    # TLS and connections

    @property
    def has_tls(self):
        return self.settings["tls-port"] != "0"

    @property
    def port(self):
        return int(self.settings["tls-port" if self.has_tls else "port"])

    def load_certificates(self):
        names = ("tls-cert-file", "tls-ca-cert-file")
        self._pair, self._trusted = (self.machine.files.get(self.settings[one]) for one in names)
        if self.has_tls and not (self._pair and self._trusted):
            raise Refused("ERR Unable to update TLS configuration. Check server logs.")

    @property
    def certificate(self):
        return tls.certificates(self._pair)[0]

    @property
    def authorities(self):
        return tls.certificates(self._trusted)

    def open(self, address):
        client = Client(self, address, self.world.next_id(), self.world.now_s)
        client.user = "default" if self.users["default"].is_open else None
        self.clients.append(client)
        return client

    def log_in(self, client, user, password):
        if user not in self.users or not self.users[user].accepts(password):
            self.acl_log.insert(0, (self.world.now_s, user, client.address))
            self.world.refused_logins.append((client.address, user))
            raise Refused(WRONGPASS)
        client.user = user

    def accept(self, address, user, password):
        """Return the connection of another program, None if its login is refused."""
        client = self.open(address)
        try:
            self.log_in(client, user or "default", password)
        except Refused:
            client.close()
            return None
        return client

    def link(self, place, user, password, needs):
        """Return its connection to another server, None without one. An open one is kept.

        Args:
            needs: the command for which it connects.
        """
        client = self.links.get(place)
        if not (client and client.is_open):
            other = self.world.server_at(*place)
            is_reached = other and not other.is_stalled and self.agrees_on_tls(other)
            client = other.accept(self.machine.address, user, password) if is_reached else None
            if client and not other.users[client.user].may(needs):
                client.close()
            self.links[place] = client
        return client if client and client.is_open and not client.server.is_stalled else None

    def agrees_on_tls(self, other):
        if other.has_tls != (self.settings["tls-replication"] == "yes"):
            return False
        return not other.has_tls or (
            tls.is_trusted(other.certificate, self.authorities)
            and tls.is_trusted(self.certificate, other.authorities)
        )

    def close_links(self):
        for client in filter(None, self.links.values()):
            client.close()
        self.links.clear()

    # Commands

    def execute(self, client, words):
        """Return the reply to a command.

        Raises:
            Refused: the reply is an error.
        """
        if words[0] == "AUTH":
            self.log_in(client, *["default", *words[1:]][-2:])
            return "OK"
        if words == ["HELLO"]:  # so guards do not inquire about connections: the fake never forks
            raise Refused("ERR unknown command 'HELLO'")
        if client.user is None:
            raise Refused("NOAUTH Authentication required.")
        if not self.users[client.user].may(*words):
            raise Refused(f"NOPERM {_denial(client.user, words)}")
        return self.answer(client, words)

    def answer(self, client, words):
        match words:
            case ["PING"]:
                return "PONG"
            case ["INFO", *_]:
                return "".join(f"{name}:{value}\r\n" for name, value in self.info().items())
            case ["ACL", *rest]:
                return self._acl(rest)
            case ["CLIENT", *rest]:
                return self._client(client, rest)
        raise Unknown(f"{self.machine.name} {self.process}: {' '.join(words)}")

    def info(self):
        return {
            "redis_version": self.machine.version,
            "process_id": self.pid,
            "uptime_in_seconds": int(self.world.now_s - self.start_s),
            "server_time_usec": int(self.world.epoch_s * 1e6),
            "executable": "/usr/bin/redis-server",
            "config_file": self.machine.config_path(self.process),
            **({"cmdstat_acl|deluser": "calls=1,usec=1"} if self.has_deleted else {}),
        }

    def _acl(self, words):
        match words:
            case ["LIST"]:
                return self.user_lines()
            case ["USERS"]:
                return sorted(self.users)
            case ["GETUSER", name]:
                return ["passwords", list(self.users[name].hashes)] if name in self.users else None
            case ["SETUSER", name, *rules]:
                self.set_user(name, rules)
                self.record("ACL SETUSER", subject=name)
                return "OK"
            case ["DELUSER", name]:
                self.has_deleted = True
                self.clients[:] = [client for client in self.clients if client.user != name]
                self.record("ACL DELUSER", subject=name)
                return int(self.users.pop(name, None) is not None)
            case ["DRYRUN", name, *command]:
                if name not in self.users:
                    raise Refused(f"ERR User '{name}' not found")
                return "OK" if self.users[name].may(*command) else _denial(name, command)
            case ["LOG", length]:
                return [self._log_entry(*entry) for entry in self.acl_log[: int(length)]]
        raise Unknown(f"ACL {' '.join(words)}")

    def _log_entry(self, at_s, user, address):
        age, client = str(self.world.now_s - at_s), f"addr={address}:50000 name="
        return ["reason", "auth", "username", user, "age-seconds", age, "client-info", client]

    def _client(self, own, words):
        match words:
            case ["SETNAME", name]:
                own.name = name
                return "OK"
            case ["LIST"]:
                return "".join(map(self._client_line, self.clients))
            case ["NO-EVICT", "on"]:
                return "OK"
            case ["LIST", "ID", *ids]:
                return "".join(self._client_line(one) for one in self.clients if str(one.id) in ids)
            case ["LIST", "TYPE", kind]:
                return "".join(map(self._client_line, self._clients_of(kind)))
            case ["KILL", "TYPE", kind]:
                killed = [client for client in self._clients_of(kind) if client is not own]
                for client in killed:
                    client.close()
                self.record("CLIENT KILL", subject=kind)
                return len(killed)
            case ["KILL", "USER", name]:
                self.clients[:] = [one for one in self.clients if one.user != name or one is own]
                return 1
            case ["KILL", "ID", number]:
                killed = [client for client in self.clients if client.id == int(number)]
                for client in killed:
                    client.close()
                    self.record("CLIENT KILL", subject=client.address)
                return len(killed)
        raise Unknown(f"CLIENT {' '.join(words)}")

    def _clients_of(self, kind):
        flags = {"normal": "N", "replica": "S", "master": "M", "pubsub": "P"}[kind]
        return [client for client in self.clients if client.flags == flags]

    def _client_line(self, client):
        return (
            f"id={client.id} addr={client.address}:50000 name={client.name} "
            f"age={int(self.world.now_s - client.since_s)} flags={client.flags} "
            f"sub={int(client.flags == 'P')} user={client.user or 'default'}\n"
        )


def _denial(user, words):
    return f"User {user} has no permissions to run the '{words[0].lower()}' command"
