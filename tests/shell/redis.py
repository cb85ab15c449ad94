"""A test server for the guard: `redis.py FOLDER`.

It replies to INFO with FOLDER/info and FOLDER/priority. It saves its port there, the received
password, and all priorities that were set.
"""

import socketserver
import sys
from pathlib import Path

FOLDER = Path(sys.argv[1])


class Connection(socketserver.StreamRequestHandler):
    def handle(self):
        while count := self.rfile.readline():
            words = [self.word() for _ in range(int(count[1:]))]
            self.wfile.write(self.reply(words))

    def word(self):
        length = int(self.rfile.readline()[1:])
        return self.rfile.read(length + 2)[:-2].decode()

    def reply(self, words):
        if words[0] == "INFO":
            priority = (FOLDER / "priority").read_bytes().strip()
            text = (FOLDER / "info").read_bytes() + b"slave_priority:%s\r\n" % priority
            return b"$%d\r\n%s\r\n" % (len(text), text)
        if words[0] == "AUTH":
            (FOLDER / "password").write_text(f"{words[1]}\n")
        elif words[:2] == ["CONFIG", "SET"]:
            (FOLDER / "priority").write_text(words[3])
            with (FOLDER / "priorities").open("a") as file:
                file.write(f"{words[3]}\n")
        return b"+OK\r\n"


class Server(socketserver.ThreadingTCPServer):
    daemon_threads = True


server = Server(("127.0.0.1", 0), Connection)
(FOLDER / "port").write_text(str(server.server_address[1]))
server.serve_forever()
