"""A client that knows one address and a password. It prints each number whose write had a reply."""

import itertools
import socket
import sys
import time
from contextlib import suppress
from pathlib import Path

numbers = itertools.count()
while True:
    with suppress(OSError), socket.create_connection(("127.0.0.1", 6379), timeout=15) as server:
        replies = server.makefile("rb")
        server.sendall(f"AUTH app {Path('/srv/password').read_text().strip()}\r\n".encode())
        replies.readline()
        for number in numbers:
            server.sendall(f"SADD written {number}\r\n".encode())
            if replies.readline() != b":1\r\n":
                break
            sys.stdout.write(f"{number}\n")
            sys.stdout.flush()
            time.sleep(0.02)
    time.sleep(0.1)
