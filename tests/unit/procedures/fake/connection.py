"""Connections to fake servers. The product's client and its logins are real; sockets are not."""

import ssl
from collections import deque
from functools import cache
from io import BytesIO

import redis
from cryptography import x509
from redis.backoff import NoBackoff
from redis.retry import Retry

from redis_ha.cluster.reading import client as real
from redis_ha.nodes.tls import NO_CHECK_TIME
from tests.unit.procedures.fake import tls
from tests.unit.procedures.fake.world import Refused

OWN_ADDRESS = "192.0.2.1"


class Socket:
    """What the product and redis-py use of a socket."""

    def __init__(self, client, replies):
        self.client, self._replies = client, replies

    def settimeout(self, _):
        pass

    def shutdown(self, _):
        pass

    def close(self):
        self.client.close()

    def makefile(self, _):
        snapshot = self._replies.popleft()
        return BytesIO(b"\n$%d\r\n%s" % (len(snapshot), snapshot))


class TlsSocket(Socket, ssl.SSLSocket):
    def getpeercert(self):
        return tls.described(self.client.server.certificate)


@cache
def _authorities(context):
    return tuple(map(x509.load_der_x509_certificate, context.get_ca_certs(binary_form=True)))


class Wire(redis.Connection):
    """Stands below the product's connection, where redis-py would use its socket."""

    def __init__(self, *, world, **options):
        super().__init__(**options)
        self._world, self._commands, self._replies = world, deque(), deque()

    def send_command(self, *words, **_):
        self.send_packed_command([words])

    def pack_commands(self, commands):
        return commands

    def send_packed_command(self, commands, check_health=True):
        """Run all commands: Ctrl-C does not stop those that were sent."""
        if not self._sock:
            self.connect()
        self._commands.extend(commands)
        self._execute()

    def _execute(self):
        client, before = self._sock.client, self._world.changes
        while self._commands and client.is_open and not client.server.is_stalled:
            name, *rest = self._commands.popleft()
            words = [*name.split(), *(w.decode() if type(w) is bytes else str(w) for w in rest)]
            try:
                self._replies.append(client.server.execute(client, words))
            except Refused as error:
                self._replies.append(error)
        if self._world.changes > before:
            try:
                self._world.react()
            except KeyboardInterrupt:
                self.disconnect()
                raise

    def can_read(self, timeout=0):
        return False

    def read_response(self, *_, disconnect_on_error=True, **__):
        if self._sock and not self._replies:
            self._execute()
            if (
                not self._replies
                and self._sock.client.is_open
                and self._sock.client.server.is_stalled
            ):
                self._world.sleep(real.TIMEOUT_S)
                if disconnect_on_error:
                    self.disconnect()
                raise redis.TimeoutError("Timeout reading from socket")
        if not self._replies:
            self.disconnect()
            raise redis.ConnectionError("Connection closed by server.")
        reply = self._converted(self._replies.popleft())
        if isinstance(reply, redis.ConnectionError):
            self.disconnect()
        if isinstance(reply, Exception):
            raise reply
        return reply

    def _converted(self, reply):
        if isinstance(reply, list) and any(isinstance(one, Refused) for one in reply):
            return list(map(self._converted, reply))
        return self._parser.parse_error(str(reply)) if isinstance(reply, Refused) else reply


class Connection(real.ServerConnection, Wire):
    def _connect(self):
        if not (server := self._world.server_at(self.host, self.port)):
            raise ConnectionRefusedError(111, "Connection refused")
        is_overloaded = self._world.now_s < server.overloaded_until_s
        is_plain = not (server.has_tls or self._may_be_plain)
        if is_overloaded or (self._tls and (server.is_stalled or is_plain)):
            self._world.sleep(real.TIMEOUT_S)
            raise TimeoutError
        if server.has_tls:
            self._verify(server.certificate)
        self._commands.clear()
        self._replies.clear()
        return (TlsSocket if server.has_tls else Socket)(server.open(OWN_ADDRESS), self._replies)

    def _verify(self, certificate):
        if not self._tls:
            raise ConnectionResetError(104, "Connection reset by peer")
        authorities, any_date = _authorities(self._tls), self._tls.verify_flags & NO_CHECK_TIME
        if not tls.is_trusted(certificate, authorities, any_date=bool(any_date)):
            is_expired = tls.is_trusted(certificate, authorities, any_date=True)
            raise ssl.SSLError(1, real.EXPIRED if is_expired else "certificate verify failed")


class Client(real.RememberingClient):
    def connect_error(self):
        options = self.connection_pool.connection_kwargs
        server = options["world"].server_at(options["host"], options["port"])
        return real.TLS if server and server.has_tls else None


def connect(world, address, port, password, *, name=real.OWN_NAME, user=None, database=0, **more):
    """Return a client as `cluster.client.connect` does."""
    assert database == 0, "the fake has one database"
    more.pop("timeout_s", None)
    pool = redis.ConnectionPool(
        Connection,
        world=world,
        host=address,
        port=port,
        username=user,
        password=password,
        client_name=name,
        driver_info=None,
        retry=Retry(NoBackoff(), 0),
        protocol=2,
        decode_responses=True,
        **more,
    )
    return Client.from_pool(pool)
