"""A webhook and a mail server with TLS on the loopback. Each appends its messages to a file."""

import email.policy
import json
import ssl
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult


def record(name, text):
    with Path(name).open("a", encoding="utf-8") as file:
        file.write(json.dumps(text) + "\n")


class Webhook(BaseHTTPRequestHandler):
    def do_POST(self):
        record("chat", json.loads(self.rfile.read(int(self.headers["Content-Length"])))["text"])
        self.send_response(204)
        self.end_headers()


class Mailbox:
    async def handle_DATA(self, _server, session, envelope):  # noqa: N802
        if not session.authenticated:
            return "530 Authentication required"
        mail = email.message_from_bytes(envelope.content, policy=email.policy.strict)
        record("mail", f"{mail['Subject']}\n{mail.get_content()}")
        return "250 OK"


context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("receivers.crt", "receivers.key")
Controller(
    Mailbox(),
    "127.0.0.1",
    465,
    ssl_context=context,
    auth_require_tls=False,  # that means STARTTLS
    authenticator=lambda *args: AuthResult(success=args[-1].password == b"PASSWORD"),
).start()
server = HTTPServer(("127.0.0.1", 443), Webhook)
server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
