"""The numbers of databases, which are part of the cluster's metadata."""

import json
import ssl
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from cartwheel_client import Client, Forbidden, Tls
from cartwheel_client.testing import LocalCluster

from wire import Error, eventually, port_of

NIL, PASSWORD = "$-1", "correct-horse-battery"


@pytest.fixture
def node(tmp_path):
    with LocalCluster(tmp_path / "node", nodes=1, settings={"listen.drain_ms": 0}) as node:
        yield node


def numbers(cluster):
    buckets = json.loads(cluster.run("bucket", "list", "-o", "json"))
    built_in = ("default", "@transactions.3")
    return {bucket["name"]: bucket.get("redis_database") for bucket in buckets if bucket["name"] not in built_in}


def test_only_a_write_creates_the_bucket_of_the_database_0(node, dial):
    client = dial(port_of(node))
    reads = ["GET k", "TTL k", "SCAN 0", "DBSIZE", "FLUSHDB", "WATCH k"]
    assert client.pipeline(*reads) == [NIL, -2, [b"0", []], 0, "OK", "OK"]
    assert client("PSUBSCRIBE *").code == "ERR"
    assert numbers(node) == {}
    assert client.pipeline("MULTI", "INCR k", "EXEC")[-1] == [1]
    assert numbers(node) == {"redis": 0}
    node.run("bucket", "delete", "redis", "--yes")
    assert all("--redis-database 0" in reply for reply in client.pipeline("SET k 1", "GET k"))
    assert numbers(node) == {}


def test_the_databases_up_to_15_exist_by_default(node, dial):
    client = dial(port_of(node))
    assert client.pipeline("SELECT 15", "GET k", "SET k 1", "SELECT 1", "GET k") == ["OK", NIL, "OK", "OK", NIL]
    assert numbers(node) == {"redis-15": 15}
    assert "--redis-database 16" in client("SELECT 16")


def test_a_number_has_one_bucket_and_outlasts_a_flush(cluster, connect):
    for options, cause in (
        ("--linearizable --redis-database=1", "the bucket cache is the Redis database 1"),
        ("--redis-database=7", "can't keep siblings"),
    ):
        with pytest.raises(RuntimeError, match=cause):
            cluster.create_bucket("refused", *options.split())
    cluster.create_bucket("late", "--conflict=lww")
    with pytest.raises(RuntimeError, match="the bucket cache is the Redis database 1"):
        cluster.run("bucket", "update", "late", "--redis-database=1")
    cluster.run("bucket", "update", "late", "--redis-database=255")
    assert connect(2, database=255).pipeline("FLUSHDB", "SET k 1") == ["OK", "OK"]
    assert connect(3, database=255)("GET k") == b"1"
    assert "redis_database=255" in cluster.run("bucket", "list")


def test_the_commands_in_flight_during_a_flush_end_at_once_and_without_doubt(cluster, connect):
    cluster.create_bucket("flushed", "--linearizable", "--redis-database=23")
    writers = [connect(number % 3 + 1, database=23) for number in range(24)]
    calls, stop = [[] for _ in writers], threading.Event()

    def write(number):
        key = f"k{number}"
        command = [f"SET {key} 1", f"INCR {key}", f"RPUSH {key} 1", f"MSET {key} 1 {key}:twin 1"][number % 4]
        while not stop.is_set():
            began = time.monotonic()
            calls[number].append((writers[number](command), time.monotonic() - began))

    def await_two_calls_of_each_writer():
        counts = [len(own) for own in calls]
        eventually(lambda: all(len(own) >= count + 2 for own, count in zip(calls, counts, strict=True)))

    with ThreadPoolExecutor(len(writers)) as threads:
        running = threads.map(write, range(len(writers)))
        try:
            await_two_calls_of_each_writer()
            for node in (1, 2, 3):
                assert connect(node, database=23)("FLUSHDB") == "OK"
                await_two_calls_of_each_writer()
        finally:
            stop.set()
        list(running)
    replies, seconds = zip(*(call for own in calls for call in own), strict=True)
    assert [reply for reply in replies if isinstance(reply, Error) and reply.code == "INDOUBT"] == []
    # A command that waits for the old bucket takes its whole timeout of four seconds.
    assert max(seconds) < 3.5


def test_no_command_or_subscription_stays_with_a_bucket_that_has_lost_its_number(node, dial):
    node.create_bucket("old", "--linearizable", "--feed", "--redis-database=0")
    node.create_bucket("new", "--linearizable")
    client, subscriber = dial(port_of(node)), dial(port_of(node))
    assert client("SET k old") == "OK"
    assert subscriber("SUBSCRIBE __keyevent@0__:del")[0] == b"subscribe"
    node.run("bucket", "update", "old", "--redis-database=none")
    assert client("SET k gap").code == "ERR"
    node.run("bucket", "update", "new", "--redis-database=0")
    assert client("GET k") == NIL
    with Client(node.endpoints) as native:
        native.bucket("old").delete("k")
    assert "no longer the Redis database 0" in subscriber.read()


def test_the_restore_of_one_bucket_leaves_the_number_with_its_bucket(node, tmp_path):
    node.create_bucket("pages", "--conflict=lww", "--redis-database=1")
    node.run("backup", "create", str(tmp_path / "backup"))
    node.run("restore", str(tmp_path / "backup"), "--bucket=pages", "--as=copy")
    assert numbers(node) == {"pages": 1, "copy": None}


def test_a_reader_creates_no_bucket_and_the_admin_of_one_bucket_takes_no_number(tmp_path, dial):
    with LocalCluster(tmp_path, nodes=1, tls=True, settings={"listen.redis": "", "listen.drain_ms": 0}) as node:
        node.run("user", "add", "ada", "--role=read", "--bucket=redis", stdin=PASSWORD)
        node.run("user", "grant", "ada", "admin", "--bucket=own")
        authority = node.directory / "admin/ca.crt"
        client = dial(port_of(node), ssl.create_default_context(cafile=authority))
        eventually(lambda: client(f"AUTH ada {PASSWORD}") == "OK")
        refused, read = client.pipeline("SET k 1", "GET k")
        assert (refused.code, read) == ("NOPERM", NIL)
        with Client(node.endpoints, tls=Tls.from_files(authority), user="ada", password=PASSWORD, timeout=60) as ada:
            with pytest.raises(Forbidden):
                ada.create_bucket("own", linearizable=True, redis_database=0)
            ada.create_bucket("own", linearizable=True)
        assert numbers(node) == {"own": None}
