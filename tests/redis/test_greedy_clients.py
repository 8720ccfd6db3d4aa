"""No client takes the memory of a node, or the share of another client."""

import sys
import time

import pytest

import greedy
from ports import MIB, Target

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="needs /proc and all of 127.0.0.0/8")

# The memory for clients in a small budget.
LIMIT = 64 * MIB


@pytest.fixture
def node(tmp_path):
    with Target(tmp_path, settings={"memory.budget": "128MiB", "ring.partitions": 16}) as node:
        yield node


@pytest.fixture
def redis(node):
    return greedy.create_database(node, "data", 0)


def test_the_notifications_of_many_patterns_are_built_in_pieces(node, redis):
    subscribers = [greedy.subscribe_to_all(node) for _ in range(2)]
    before = node.reset_peak_memory()
    assert redis(greedy.mset_of_long_keys(30)) == "OK"
    for subscriber in subscribers:
        messages = set()
        while len(messages) < 30 * 2 * greedy.PATTERNS:
            messages.add(hash(tuple(subscriber.read())))
    assert node.peak_memory() - before < LIMIT


def test_mgets_of_large_values_are_read_in_pieces(node, redis):
    keys = greedy.fill(redis, 48, 4_000_000)
    readers = [node.redis() for _ in range(6)]
    before = node.reset_peak_memory()
    for reader in readers:
        reader.send([["MGET", *keys]])
    for reader in readers:
        reply = reader.read()
        values = reply if isinstance(reply, list) else [reply]
        assert all(isinstance(value, bytes) or value.code == "OOM" for value in values)
    # The allocator keeps freed memory for a while.
    assert node.peak_memory() - before < 2 * LIMIT
    assert len(redis("GET k0")) == 4_000_000


def test_pipelined_transactions_that_share_no_commit_wait_for_their_client(node, redis):
    for key in "ab":
        assert redis(["SADD", key, key.encode() * 1_000_000]) == 1
    failing, transaction = ["MSET", "k" * 17_000, 1, "n", 0], ["MULTI", "SUNION a b", "INCR n", "EXEC"]
    other = node.redis()
    redis.send([failing, *transaction * 60, "SELECT 0"])
    # Longer than the time limit of a batch.
    time.sleep(5)
    assert int(other("GET n")) < 30
    assert redis.read().code == "ERR"
    assert [[redis.read() for _ in transaction][-1][1] for _ in range(60)] == list(range(1, 61))


def test_a_watch_reads_few_more_values_than_its_batch_holds(node, redis):
    cursor = greedy.current_cursor(node, "data")
    greedy.fill(redis, 16, 1, "a")
    greedy.fill(redis, 40, 1_000_000)
    assert greedy.gets_per_event(node, "data", cursor) <= 2


def test_the_idle_watches_of_one_bucket_leave_room_for_another_bucket(node, redis):
    node.create_bucket("other", "--feed")
    accepted, _ = greedy.open_idle_watches(node, "data", 17_000)
    assert 1000 < accepted < 17_000
    assert node.http("/v1/buckets/other/changes").status == 200


def test_stalled_streams_of_events_leave_room_for_a_new_reader(node, redis):
    greedy.fill(redis, 12, 1_000_000)
    greedy.open_stalled_streams(node, "data", 8)
    reader = node.http("/v1/buckets/data/events", source="127.0.0.2")
    assert reader.status == 200
    assert len(reader.readline()) > 1_000_000
