"""The buckets and keys of the fixtures: how they are written, and what every later version must read."""

import random
from datetime import datetime, timezone

from cartwheel_client import Sibling

FAR = datetime(2100, 1, 1, tzinfo=timezone.utc)
# Large enough for a blob file.
LARGE = random.Random(1).randbytes(1000) * 20
BINARY_KEY = b"\x00\xff/.."
BUCKETS = {
    "carts": {"feed": True},
    "sessions": {"conflict": "lww", "durability": "buffered", "ttl": "1h", "stamp_on_arrival": True},
    "files": {"ordered": True, "strict": True, "quota_bytes": 10**9, "rate_limit": 5000},
    "tags": {"type": "set"},
    "hits": {"type": "counter"},
    "bookings": {"linearizable": True},
    "redis": {"linearizable": True, "redis_database": 0},
}


def buckets(client):
    """Creates the buckets, and fails if one exists with another policy."""
    return [client.create_bucket(name, **options) for name, options in BUCKETS.items()]


def write(client, redis):
    carts, sessions, files, tags, hits, bookings, _ = buckets(client)
    carts.put("siblings", b"milk")
    carts.put("attributes", b"lait", content_type="text/plain", metadata={"language": "français"}, expires_at=FAR)
    carts.put(BINARY_KEY, b"")
    carts.put("deleted", b"gone")
    carts.delete("deleted")
    sessions.put("ada", b"first", ttl="never")
    for key, value in {"b/large": LARGE, "c": b"3", "a": b"1"}.items():
        files.put(key, value)
    tags.set("post").add(b"rust", b"dynamo", b"removed")
    hits.counter("home").add(50)
    bookings.put("room", b"ada", if_version=0)
    bookings.put("lease", b"holder", expires_at=FAR)
    bookings.counter("guests").add(8, bound=10)
    assert redis.pipeline("HSET hash a 1 b 2", "SADD set x", "SET string text") == [2, 1, "OK"]


def write_more(client):
    """The writes after a restart, which stay in the write-ahead log."""
    carts, sessions, _, tags, hits, *_ = buckets(client)
    sessions.put("ada", b"last", ttl="never", dw=1)
    carts.put("siblings", b"eggs")
    tags.set("post").remove(b"removed")
    hits.counter("home").add(-8)


def check(client, redis):
    carts, sessions, files, tags, hits, bookings, _ = buckets(client)
    assert sorted(carts.keys()) == [BINARY_KEY, b"attributes", b"siblings"]
    assert sorted(carts.get("siblings").values) == [b"eggs", b"milk"]
    assert carts.get("attributes").siblings == [Sibling(b"lait", "text/plain", [("language", "français")], FAR)]
    assert carts.get(BINARY_KEY).values == [b""]
    assert not carts.get("deleted")
    assert sessions.get("ada").values == [b"last"]
    assert list(files.scan()) == [b"a", b"b/large", b"c"]
    assert files.get("b/large").value() == LARGE
    assert sorted(tags.set("post").elements()) == [b"dynamo", b"rust"]
    assert hits.counter("home").get() == 42
    assert bookings.get("room").value() == b"ada"
    assert bookings.get("lease").siblings[0].expires_at == FAR
    assert redis.pipeline("HMGET hash a b", "SMEMBERS set", "GET string") == [[b"1", b"2"], [b"x"], b"text"]

    watched = set()
    for batch in carts.watch(heartbeat=0):
        watched |= {event.key for event in batch.events if event.kind == "put"}
        if batch.is_caught_up:
            break
    assert watched == set(carts.keys())

    # The old records take new writes.
    assert hits.counter("home").add(1) == 43
    assert bookings.counter("guests").add(1, bound=10) == 9
    version = bookings.get("room").version
    assert bookings.put("room", b"bob", if_version=version).version > version
