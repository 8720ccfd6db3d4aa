"""A node that follows a script, for the replies that a real node gives only by chance."""

import contextlib
import socket
import socketserver
import ssl
import struct
import threading
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, TypeAlias

import msgpack

HEADER = struct.Struct(">IBHBQI")
TIME_MS = 1_800_000_000_000
CLUSTER = bytes([7] * 16)


@dataclass
class Received:
    """A request, and the means to answer it."""

    kind: int
    flags: int
    call_id: int
    remaining_ms: int
    body: Any
    connection: socket.socket

    def reply(self, body: object, flags: int = 1, epoch: int = 1) -> None:
        data = msgpack.packb(body)
        header = HEADER.pack(16 + len(data), 1, self.kind, flags, self.call_id, epoch)
        with contextlib.suppress(OSError):
            self.connection.sendall(header + data)


Action: TypeAlias = Callable[[Received], None]


def error(kind: str, name: str, *fields: object) -> list[object]:
    return [kind, f"refused with {name}", {name: fields} if fields else name]


def refuse(kind: str, name: str, *fields: object) -> Action:
    return lambda request: request.reply(error(kind, name, *fields), flags=3)


def reply(body: object) -> Action:
    return lambda request: request.reply(body)


def found(*values: bytes, context: bytes = b"read") -> Action:
    return reply([[[value, None] for value in values], context, None, False])


def echo(request: Received) -> None:
    """Answers a get with its key as the value."""
    found(request.body[1])(request)


def stored(request: Received) -> None:
    request.reply([b"written", None, 0, 7])


def hang_up(request: Received) -> None:
    request.connection.shutdown(socket.SHUT_RDWR)


def last_frame(name: str = "NotServing") -> bytes:
    body: bytes = msgpack.packb(error("RetryElsewhere", name, 1, "it is stopping"))
    return HEADER.pack(16 + len(body), 1, 0, 3, 0, 1) + body


def ignore(request: Received) -> None:
    pass


class FakeNode(socketserver.ThreadingTCPServer):
    """Answers each request by the next action of its script; the last action repeats."""

    daemon_threads = True

    def __init__(
        self,
        *script: Action,
        hello: Action | None = None,
        tls: ssl.SSLContext | None = None,
        **welcome: int | bytes,
    ) -> None:
        super().__init__(("127.0.0.1", 0), _Session)
        if tls is not None:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        defaults = {"version": 1, "credits": 1024, "frame_limit": 10 << 20, "time_ms": TIME_MS}
        self.hello = hello or reply({"cluster": CLUSTER, **defaults, **welcome})
        self.endpoint = f"127.0.0.1:{self.server_address[1]}"
        self.script = list(script)
        self.requests: list[Received] = []
        self.connections = self.resets = 0
        threading.Thread(target=self.serve_forever, args=(0.005,), daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()

    def answer(self, request: Received) -> None:
        if request.kind == 1:
            self.connections += 1
            self.hello(request)
            return
        self.requests.append(request)
        (self.script.pop(0) if len(self.script) > 1 else self.script[0])(request)


class _Session(socketserver.StreamRequestHandler):
    server: FakeNode

    def handle(self) -> None:
        try:
            while header := self.rfile.read(HEADER.size):
                length, _, kind, flags, call_id, remaining = HEADER.unpack(header)
                body = msgpack.unpackb(self.rfile.read(length - 16))
                self.server.answer(Received(kind, flags, call_id, remaining, body, self.connection))
        except ConnectionResetError:
            self.server.resets += 1
