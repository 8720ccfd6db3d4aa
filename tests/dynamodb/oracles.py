"""Runs the two other servers of the DynamoDB API that ours is compared with."""

import contextlib
import shutil
import socket
import subprocess
from pathlib import Path

import pytest

from wire import eventually

DYNALITE = """
const server = require('dynalite')({createTableMs: 0, updateTableMs: 0, deleteTableMs: 0});
server.keepAliveTimeout = 0;
server.listen(0, '127.0.0.1', () => console.log(server.address().port));
"""


@contextlib.contextmanager
def running(*command):
    with subprocess.Popen(command, stdout=subprocess.PIPE, cwd=Path(__file__).parent) as process:
        try:
            yield process
        finally:
            process.kill()


@contextlib.contextmanager
def dynalite():
    with running("node", "-e", DYNALITE) as process:
        port = process.stdout.readline()
        assert port, "dynalite has not started: install package.json, here or on NODE_PATH"
        yield f"http://127.0.0.1:{int(port)}"


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def dynoxide():
    if not shutil.which("dynoxide"):
        pytest.skip("dynoxide is not on PATH: `make check-all` installs it")
    with socket.socket() as reservation:
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        port = reservation.getsockname()[1]
        with running("dynoxide", "--port", str(port), "--log", "quiet"):
            eventually(lambda: is_listening(port))
            yield f"http://127.0.0.1:{port}"
