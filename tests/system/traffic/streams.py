"""The streams of an open loop: the Python client, watches, the Redis port, and etcd's JSON gateway."""

import asyncio
import json
import random
import re
from abc import abstractmethod
from asyncio import StreamReader
from base64 import b64encode

from cartwheel_client import AsyncClient, Client, Error, PutItem
from cartwheel_client._core.settings import address

from traffic.open_loop import Stream
from traffic.protocols import ErrorReply

VALUE_BYTES, LARGE_BYTES = 100, 100_000


def key_names(count: int) -> list[str]:
    """At least `count` keys. Their number is odd, so that gets and puts alternate on each key."""
    return [f"key-{number}" for number in range(count | 1)]


def preload(client: Client, bucket: str, keys: list[str]) -> dict[str, bytes]:
    """Writes the keys, and returns their contexts."""
    contexts = {}
    for start in range(0, len(keys), 250):
        batch = keys[start : start + 250]
        written = client.bucket(bucket).put_many([PutItem(key, random.randbytes(VALUE_BYTES)) for key in batch])
        contexts |= {key: each.context for key, each in zip(batch, written, strict=True)}
    return contexts


class Native(Stream):
    """The asyncio client with its default timeouts and retries. With `contexts`, a put replaces the previous put."""

    value_bytes = VALUE_BYTES

    def __init__(
        self,
        rate: float,
        keys: list[str],
        endpoints: list[str],
        bucket: str,
        contexts: dict[str, bytes] | None = None,
        follow_layout: bool = False,
    ) -> None:
        super().__init__(rate, keys)
        self.endpoints, self.bucket_name = endpoints, bucket
        self.contexts, self.follow_layout = contexts, follow_layout

    async def open(self) -> None:
        self.bucket = AsyncClient(self.endpoints, follow_layout=self.follow_layout).bucket(self.bucket_name)

    async def request(self, operation: str, key: str) -> None:
        if operation == "get":
            if not await self.bucket.get(key):
                raise ErrorReply("the key is missing")
        elif self.contexts:
            written = await self.bucket.put(key, random.randbytes(self.value_bytes), context=self.contexts[key])
            self.contexts[key] = written.context
        else:
            await self.bucket.put(key, random.randbytes(self.value_bytes))


class LargePuts(Native):
    operations, value_bytes = ("put",), LARGE_BYTES


class Increments(Native):
    operations = ("increment",)

    async def request(self, operation: str, key: str) -> None:
        await self.bucket.counter(key).add()


class Events(Native):
    """A request is a put of a new key, and ends with the key's event, which may precede the acknowledgement."""

    operations = ("event",)

    async def open(self) -> None:
        await super().open()
        self.waiting: dict[bytes, asyncio.Future[None]] = {}
        self.tasks = [asyncio.create_task(self._watch())]

    async def request(self, operation: str, key: str) -> None:
        event = self.waiting[key.encode()] = asyncio.Future()
        self.tasks.append(asyncio.create_task(self._put(key)))
        await event

    async def _put(self, key: str) -> None:
        try:
            await super().request("put", key)
        except Error as error:
            self._end(key.encode(), error)

    async def _watch(self) -> None:
        watch = self.bucket.watch()
        while True:
            try:
                for event in (await anext(watch)).events:
                    self._end(event.key)
            except Error as error:
                # An error counts only as that of a request.
                while not self.waiting:
                    await asyncio.sleep(0.001)
                for key in list(self.waiting):
                    self._end(key, ErrorReply(f"the watch has failed: {error!r}"))

    def _end(self, key: bytes, error: Exception | None = None) -> None:
        event = self.waiting.pop(key, None)
        if event is None or event.cancelled():
            return
        if error:
            event.set_exception(error)
        else:
            event.set_result(None)


class Pooled(Stream):
    """A connection for each request in flight, so that no request waits behind another. Nothing is retried."""

    def __init__(self, rate: float, keys: list[str], endpoint: str) -> None:
        super().__init__(rate, keys)
        self.address = address(endpoint)

    async def open(self) -> None:
        self.idle = [await asyncio.open_connection(*self.address)]

    async def request(self, operation: str, key: str) -> None:
        reader, writer = self.idle.pop() if self.idle else await asyncio.open_connection(*self.address)
        try:
            writer.write(self.encode(operation, key.encode()))
            await self.receive(reader)
        except BaseException:
            writer.close()
            raise
        self.idle.append((reader, writer))

    @abstractmethod
    def encode(self, operation: str, key: bytes) -> bytes: ...

    @abstractmethod
    async def receive(self, reader: StreamReader) -> None: ...


class Redis(Pooled):
    def encode(self, operation: str, key: bytes) -> bytes:
        words = [b"GET", key] if operation == "get" else [b"SET", key, random.randbytes(VALUE_BYTES)]
        return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)

    async def receive(self, reader: StreamReader) -> None:
        line = await reader.readuntil(b"\r\n")
        if line == b"$%d\r\n" % VALUE_BYTES:
            await reader.readexactly(VALUE_BYTES + 2)
        elif line != b"+OK\r\n":
            raise ErrorReply(line.decode().strip())


class Etcd(Pooled):
    value_bytes = VALUE_BYTES

    def encode(self, operation: str, key: bytes) -> bytes:
        fields = {"key": key} if operation == "get" else {"key": key, "value": random.randbytes(self.value_bytes)}
        body = json.dumps({name: b64encode(data).decode() for name, data in fields.items()})
        path = "range" if operation == "get" else "put"
        return f"POST /v3/kv/{path} HTTP/1.1\r\nHost: etcd\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()

    async def receive(self, reader: StreamReader) -> None:
        head = await reader.readuntil(b"\r\n\r\n")
        length = re.search(rb"Content-Length: (\d+)", head)
        # A chunked body ends with an empty line, which JSON can't contain.
        body = await (reader.readexactly(int(length[1])) if length else reader.readuntil(b"\r\n\r\n"))
        if not head.startswith(b"HTTP/1.1 200"):
            raise ErrorReply(" ".join(body.decode().split()))


class LargeEtcdPuts(Etcd):
    operations, value_bytes = ("put",), LARGE_BYTES
