"""Backups of a cluster with a cache, and readiness during their restore."""

import contextlib
import json
import signal
import subprocess

import pytest
import zstandard

from greedy import fill
from ports import Target
from wire import eventually

SETTINGS = {"ring.partitions": 16}


@pytest.fixture
def source(tmp_path):
    with Target(tmp_path / "source", settings=SETTINGS) as node:
        for number, name in enumerate(("carts", "cache")):
            node.create_bucket(name, "--conflict=lww", f"--redis-database={number}")
            fill(node.redis(number), 50, 1000)
        yield node


@pytest.fixture
def empty(tmp_path):
    with Target(tmp_path / "empty", settings=SETTINGS) as node:
        yield node


@contextlib.contextmanager
def running(node, *arguments):
    command = [node.program, *arguments, f"--endpoint={node.endpoints[0]}"]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def keys_by_bucket(node):
    return {row["name"]: row.get("keys") for row in json.loads(node.run("bucket", "list", "-o", "json"))}


def test_a_restore_brings_back_scripts_lists_and_sorted_sets(source, empty, tmp_path):
    client = source.redis(2)
    sha = client(["SCRIPT", "LOAD", "return {redis.call('lpop', 'list'), redis.call('zscore', 'zset', 'a')}"])
    assert client.pipeline("MULTI", "RPUSH list a b", "ZADD zset 1.5 a", "EXEC")[-1] == [2, 1]
    source.run("backup", "create", str(tmp_path / "backup"))
    empty.run("restore", str(tmp_path / "backup"))
    assert empty.redis(2)(["EVALSHA", sha, 0]) == [b"a", b"1.5"]


def test_a_backup_has_only_the_buckets_that_it_names(source, empty, tmp_path):
    backup = str(tmp_path / "backup")
    with pytest.raises(RuntimeError, match='no bucket "crats"'):
        source.run("backup", "create", backup, "--bucket=crats")
    source.run("backup", "create", backup, "--bucket=carts")
    with pytest.raises(RuntimeError, match=r"backups\s+of\s+only\s+carts"):
        source.run("backup", "create", backup)
    assert source.redis().pipeline("SET k0 milk", "DEL k1") == ["OK", 1]
    source.run("backup", "create", backup, "--bucket=carts")
    source.run("backup", "verify", backup)

    empty.run("restore", backup)
    assert empty.redis()("MGET k0 k1 k2") == source.redis()("MGET k0 k1 k2")
    eventually(lambda: keys_by_bucket(empty) == {"default": 0, "carts": 49})


def test_a_database_that_is_flushed_during_a_backup_is_restored_as_empty(source, empty, tmp_path):
    backup, cache = tmp_path / "backup", source.redis(1)
    with running(source, "backup", "create", backup, "--rate=25kB") as process:
        eventually(lambda: any(backup.rglob("*.segment")))
        process.send_signal(signal.SIGSTOP)
        assert cache("FLUSHDB") == "OK"
        process.send_signal(signal.SIGCONT)
        _, errors = process.communicate(timeout=60)
    assert process.returncode == 0 and "cache was truncated" in errors, errors
    empty.run("restore", str(backup))
    eventually(lambda: keys_by_bucket(empty) == {"default": 0, "carts": 50, "cache": 0})


def test_a_node_is_not_ready_during_an_unfinished_restore(source, empty, tmp_path):
    backup = str(tmp_path / "backup")
    source.run("backup", "create", backup)
    with running(empty, "restore", backup, "--rate=20kB"):
        eventually(lambda: empty.metric("restoring") == 1)
    probe = empty.http("/health/ready")
    assert probe.status == 503 and b"unfinished restore" in probe.read()
    assert empty.metric("ready") == 0
    empty.run("restore", backup, "--resume")
    eventually(lambda: empty.http("/health/ready").status == 200)


def test_no_backup_has_a_value_that_a_command_has_removed_and_returned(empty, tmp_path):
    client, backup = empty.redis(), tmp_path / "backup"
    client.pipeline(
        "MSET deleted secret-of-getdel replaced secret-of-getset",
        "RPUSH list secret-of-lpop kept-element",
        "HSET hash card secret-of-hgetdel name kept-field",
    )
    removed = client.pipeline("GETDEL deleted", "GETSET replaced kept-string", "LPOP list")
    removed += client("HGETDEL hash FIELDS 1 card")
    assert removed == [b"secret-of-getdel", b"secret-of-getset", b"secret-of-lpop", b"secret-of-hgetdel"]
    # A backup has no tombstones, but it has the next record of the key.
    assert client("SET deleted again") == "OK"
    empty.run("backup", "create", str(backup))
    stored = b"".join(file.read_bytes() for file in backup.rglob("*") if file.is_file())
    stored += b"".join(zstandard.decompress(file.read_bytes()) for file in backup.rglob("*.segment"))
    kept = [b"kept-string", b"kept-element", b"kept-field"]
    assert [value for value in kept + removed if value in stored] == kept
