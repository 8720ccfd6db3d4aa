"""Raw clients for the native and the HTTP port, which never retry, and a cluster whose memory they measure."""

import contextlib
import http.client
import re
import socket
import struct
from pathlib import Path

import msgpack
from cartwheel_client.testing import LocalCluster

from wire import Connection, eventually, port_of

MIB = 1 << 20
PORT_OFFSETS = {"native": 0, "http": 2, "redis": 3}
HEADER = struct.Struct(">IBHBQI")
KINDS = {"Hello": 1, "Get": 16, "Put": 17, "List": 19, "GetBatch": 20, "Watch": 24}
ERROR_FLAG = 2
DEFAULT_QUORUMS = [0, 0, 0, 0, 0, False, False]


def frame(kind, body, call=1):
    body = msgpack.packb(body)
    return HEADER.pack(16 + len(body), 1, KINDS[kind], 0, call, 60_000) + body


HELLO = frame("Hello", {"versions": {"min": 1, "max": 1}, "cluster": None, "peer_kind": {"Client": "test"}})


def get(bucket, key):
    return [bucket, key.encode(), b"", DEFAULT_QUORUMS]


def watch(bucket, cursor=b"", from_now=False, wait_ms=0):
    return [bucket, cursor, [b"", False, None], from_now, 0, wait_ms]


def http_request(path, method="GET", body=b""):
    return f"{method} {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body


class Refused(Exception):
    """An error reply."""


class Native:
    def __init__(self, stream):
        self.socket, self.input = stream, stream.makefile("rb")
        stream.sendall(HELLO)
        self.read()

    def close(self):
        self.input.close()
        self.socket.close()

    def __call__(self, kind, body):
        self.socket.sendall(frame(kind, body))
        return self.read()

    def read_frame(self):
        if not (header := self.input.read(HEADER.size)):
            raise EOFError("the node has closed the connection")
        length, _, _, flags, call, _ = HEADER.unpack(header)
        return call, flags, msgpack.unpackb(self.input.read(length - 16))

    def read(self):
        _, flags, body = self.read_frame()
        if flags & ERROR_FLAG:
            raise Refused(body)
        return body


class Target(LocalCluster):
    """A cluster whose clients all connect to node 1. Their connections end with the `with` block."""

    def __init__(self, directory, nodes=1, settings=None):
        defaults = {"listen.drain_ms": 0, "node.shards": 2, "storage.reserve_bytes": MIB}
        super().__init__(directory, nodes=nodes, settings=defaults | (settings or {}))
        self.connections = contextlib.ExitStack()

    def __exit__(self, *_):
        self.connections.close()
        super().__exit__()

    def own(self, connection):
        return self.connections.enter_context(contextlib.closing(connection))

    def dial(self, protocol, source="127.0.0.1", is_slow=False):
        """A slow connection has a small receive buffer, so that its unread replies stay in the node."""
        stream = self.own(socket.socket())
        stream.settimeout(60)
        stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if is_slow:
            stream.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        stream.bind((source, 0))
        stream.connect(("127.0.0.1", int(self.endpoints[0].rpartition(":")[2]) + PORT_OFFSETS[protocol]))
        return stream

    def native(self, **options):
        return self.own(Native(self.dial("native", **options)))

    def redis(self, database=0):
        connection = self.own(Connection(port_of(self)))
        eventually(lambda: connection(["SELECT", database]) == "OK")
        return connection

    def http(self, path, **options):
        """The response to a GET, whose body is not read yet."""
        stream = self.dial("http", **options)
        stream.sendall(http_request(path))
        response = self.own(http.client.HTTPResponse(stream))
        response.begin()
        return response

    def metric(self, name, **labels):
        series = re.findall(rf"^cartwheel_{name}\{{(.*)\}} (.*)", self.http("/metrics").read().decode(), re.M)
        wanted = [f'{label}="{value}"' for label, value in labels.items()]
        return sum(float(value) for own, value in series if all(label in own for label in wanted))

    def peak_memory(self):
        status = Path(f"/proc/{self._running[1]}/status").read_text()
        return 1024 * int(re.search(r"VmHWM:\s*(\d+)", status)[1])

    def reset_peak_memory(self):
        """Returns the resident memory, which is the new peak."""
        Path(f"/proc/{self._running[1]}/clear_refs").write_text("5")
        return self.peak_memory()
