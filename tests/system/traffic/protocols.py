"""Gets, puts and increments over the native port, the HTTP port and the Redis port."""

import http.client
import json
import random
from socket import create_connection
from typing import Any

from cartwheel_client import Bucket, Error
from cartwheel_client._core.settings import address

TIMEOUT = 5


class ErrorReply(Exception):
    """An error from the HTTP, Redis or DynamoDB port."""


ERRORS = (Error, ErrorReply, OSError, http.client.HTTPException)


class Native:
    def __init__(self, bucket: Bucket[bytes], has_contexts: bool = True) -> None:
        self.bucket, self.has_contexts = bucket, has_contexts
        self.context, self.context_bytes = b"", 0

    def get(self, key: str) -> set[bytes]:
        found = self.bucket.get(key, strict=True)
        self.context, self.context_bytes = found.context, max(self.context_bytes, len(found.context))
        return set(found.values)

    def put(self, key: str, value: bytes | None) -> None:
        """Replaces the values of the last get; `None` deletes them."""
        options = {"context": self.context} if self.has_contexts else {}
        if value is None:
            self.bucket.delete(key, **options)
        else:
            self.bucket.put(key, value, **options)

    def increment(self, key: str) -> int:
        return self.bucket.counter(key).add()


class Port:
    """A client of one bucket, with a connection to each node, over a protocol without retries of its own."""

    def __init__(self, endpoints: list[str], may_crash: bool) -> None:
        self.addresses, self.connections = [address(endpoint) for endpoint in endpoints], {}
        # A node that drains answers each request that it has started, so a closed connection leaves no doubt.
        self.unstarted = ConnectionRefusedError if may_crash else ConnectionError

    def ask(self, *request: Any) -> Any:
        # After a restart of all nodes, the first pass finds only closed connections.
        for node in 2 * random.sample(self.addresses, len(self.addresses)):
            try:
                connection = self.connections.pop(node, None) or self.connect(*node)
                reply = self.exchange(connection, *request)
            except self.unstarted:
                continue
            self.connections[node] = connection
            return reply
        raise ConnectionError("no node accepts a request")


class Http(Port):
    def connect(self, host: str, port: int) -> Any:
        return http.client.HTTPConnection(host, port + 2, timeout=2 * TIMEOUT)

    def exchange(self, connection: Any, method: str, key: str, body: bytes | None = None) -> bytes | None:
        headers = {"Content-Type": "application/json"} if method == "POST" else {}
        connection.request(method, f"/v1/buckets/redis/keys/{key}", body, headers)
        response = connection.getresponse()
        reply = response.read()
        if (method, response.status) == ("GET", 404):
            return None
        if response.status >= 300:
            raise ErrorReply(response.status, reply)
        return reply

    def get(self, key: str) -> set[bytes]:
        return {self.ask("GET", key)} - {None}

    def put(self, key: str, value: bytes | None) -> None:
        self.ask("PUT" if value else "DELETE", key, value)

    def increment(self, key: str) -> int:
        return json.loads(self.ask("POST", key, b'{"increment": 1}'))["total"]


class Redis(Port):
    def connect(self, host: str, port: int) -> Any:
        connection = create_connection((host, port + 3), 2 * TIMEOUT)
        return connection, connection.makefile("rb")

    def exchange(self, connection: Any, *words: bytes) -> bytes | None:
        sender, replies = connection
        sender.sendall(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words))
        if not (line := replies.readline()):
            raise ConnectionError("the node has closed the connection")
        if line.startswith(b"-"):
            raise ErrorReply(line)
        if not line.startswith(b"$"):
            return line[1:-2]
        return None if line == b"$-1\r\n" else replies.read(int(line[1:]) + 2)[:-2]

    def get(self, key: str) -> set[bytes]:
        return {self.ask(b"GET", key.encode())} - {None}

    def put(self, key: str, value: bytes | None) -> None:
        self.ask(*([b"SET", key.encode(), value] if value else [b"DEL", key.encode()]))

    def increment(self, key: str) -> int:
        """The script is one of django-redis."""
        if random.random() < 0.5:
            return int(self.ask(b"EVAL", b"return redis.call('INCRBY', KEYS[1], ARGV[1])", b"1", key.encode(), b"1"))
        return int(self.ask(b"INCR", key.encode()))
