"""`server_defaults.py PROGRAM` prints the built-in settings of a Redis program as JSON.

This file runs on nodes: Python 3.9, standard library only. No command shows defaults, so it starts
the program without a configuration file, in an empty folder and without a port.
"""

import json
import os
import socket
import subprocess
import sys
import tempfile

SOCKET = "socket"
TIMEOUT_S = 30
OVERRIDDEN = {"port": "6379", "unixsocket": "", "dir": "./"}
"""The defaults that the temporary server cannot show."""


def read_defaults(program: str) -> dict[str, str]:
    """Return the settings of a server that starts in the current folder."""
    command = ("timeout", str(TIMEOUT_S), program, "--port", "0", "--unixsocket", SOCKET)
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as server:
        line = b"no output"
        try:
            for line in server.stdout or ():
                if b"ready to accept connections" in line.lower():
                    return {**_config_get(), **OVERRIDDEN}
        finally:
            server.terminate()
    sys.exit(line.decode(errors="replace").strip())


def _config_get() -> dict[str, str]:
    with socket.socket(socket.AF_UNIX) as connection, connection.makefile("rb") as replies:
        connection.connect(SOCKET)
        connection.sendall(b"CONFIG GET *\r\n")

        def read_string() -> str:
            return replies.read(int(replies.readline()[1:]) + 2)[:-2].decode()

        return {read_string(): read_string() for _ in range(int(replies.readline()[1:]) // 2)}


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="redis-ha-defaults.") as folder:
        os.chdir(folder)
        json.dump(read_defaults(sys.argv[1]), sys.stdout)
