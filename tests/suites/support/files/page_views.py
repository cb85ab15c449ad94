"""Act like the pages of a site: connect to the proxy, log in and write. Print each result."""

import socket
import sys
import time
from pathlib import Path


def view():
    password = Path("/srv/password").read_text().strip()
    try:
        with socket.create_connection(("127.0.0.1", 6379), timeout=30) as connection:
            connection.sendall(f"AUTH app {password}\r\nSET page 1\r\nQUIT\r\n".encode())
            replies = connection.makefile().read().split()
    except OSError as error:
        return repr(error)
    return "ok" if replies == ["+OK"] * 3 else repr(replies)


while True:
    sys.stdout.write(f"{view()}\n")
    sys.stdout.flush()
    time.sleep(0.2)
