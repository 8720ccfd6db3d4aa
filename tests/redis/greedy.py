"""The steps of greedy clients, for test_greedy_clients.py and, at full size, for tests/system/greedy-clients."""

import random

from ports import MIB, frame, watch
from wire import eventually

PATTERNS = 128


def create_database(target, name, number, policy="--linearizable"):
    """Creates a bucket with a change feed and the highest limits, and returns a Redis connection to it."""
    limits = "--key-len-max=16384", f"--value-len-max={8 * MIB}"
    target.create_bucket(name, policy, "--feed", f"--redis-database={number}", *limits)
    return target.redis(number)


def fill(redis, count, length, prefix="k"):
    keys, value = [f"{prefix}{number}" for number in range(count)], random.randbytes(length)
    for key in keys:
        eventually(lambda key=key: redis(["SET", key, value]) == "OK")
    return keys


def subscribe_to_all(target):
    """A subscriber with as many patterns as it may have, each of which matches every channel."""
    subscriber = target.redis()
    subscriber.send([["PSUBSCRIBE", *(f"[_{number}]*" for number in range(PATTERNS))]])
    for _ in range(PATTERNS):
        assert subscriber.read()[0] == b"psubscribe"
    return subscriber


def mset_of_long_keys(count):
    return ["MSET", *(word for number in range(count) for word in (f"{number:015000}", "v"))]


def current_cursor(target, bucket):
    return target.native()("Watch", watch(bucket, from_now=True))[1]


def gets_per_event(target, bucket, cursor):
    """The cost of the first batch after a cursor."""
    before = target.metric("requests_total", kind="get")
    events, *_ = target.native()("Watch", watch(bucket, cursor))
    # The shards report their counters with a delay.
    uptime = target.metric("uptime_seconds")
    eventually(lambda: target.metric("uptime_seconds") >= uptime + 2)
    eventually(lambda: target.metric("requests_total", kind="get") > before)
    return (target.metric("requests_total", kind="get") - before) / len(events)


def open_idle_watches(target, bucket, count):
    """Returns how many of the watches the node has accepted, and the length of one request."""
    request = watch(bucket, current_cursor(target, bucket), wait_ms=55_000)
    refused = 0
    for _ in range(count // 500):
        connection = target.native()
        connection.socket.sendall(b"".join(frame("Watch", request, call) for call in range(2, 502)))
        # The reply to a watch that does not wait follows the refusals of the earlier watches.
        connection.socket.sendall(frame("Watch", watch(bucket, from_now=True), call=1))
        while connection.read_frame()[0] != 1:
            refused += 1
    return count - refused, len(frame("Watch", request))


def open_stalled_streams(target, bucket, count):
    """Opens streams of server-sent events that nobody reads, and returns their statuses."""
    return [target.http(f"/v1/buckets/{bucket}/events", is_slow=True).status for _ in range(count)]
