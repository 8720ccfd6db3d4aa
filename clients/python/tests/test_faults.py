"""Real nodes that are killed, frozen and cut off."""

import contextlib
import itertools
import os
import random
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from history import History, Write
from lossy_proxy import LossyProxy
from support import PATIENT, Connect, OverAsyncio, eventually

import cartwheel_client as cw
from cartwheel_client._core import items
from cartwheel_client.testing import LocalCluster

# Fewer than the dedup ids of a record, beyond which a replaced value may come back.
WRITES_PER_KEY = 6


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalCluster]:
    with LocalCluster(tmp_path_factory.mktemp("faults"), cuttable=True) as cluster:
        yield cluster


class Workload:
    """Threads that read and replace a few keys through lossy proxies, with both transports."""

    def __init__(self, cluster: LocalCluster, prefix: str) -> None:
        self.history, self.lost_replies = History(), 0
        self._cluster, self._prefix = cluster, prefix
        self._numbers, self._stop = itertools.count(), threading.Event()

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        with contextlib.ExitStack() as stack:
            proxies = [stack.enter_context(LossyProxy(node)) for node in self._cluster.endpoints]
            endpoints = [proxy.endpoint for proxy in proxies]
            clients = [
                kind(endpoints, timeout=2, attempt_timeout=0.5) for kind in (cw.Client, OverAsyncio)
            ]
            buckets = [stack.enter_context(client).bucket("default") for client in clients]
            workers = stack.enter_context(ThreadPoolExecutor(4)).map(self._work, buckets * 2)
            try:
                yield
            finally:
                self._stop.set()
            list(workers)
            self.lost_replies = sum(proxy.lost for proxy in proxies)

    def advance(self, writes: int) -> None:
        target = self._acknowledged() + writes
        eventually(lambda: self._acknowledged() >= target)

    def violations(self) -> list[str]:
        keys = sorted({write.key for write in self.history.writes})
        final: dict[str, list[bytes]] = {}

        def read_all_owners() -> bool:
            with contextlib.suppress(cw.BatchError):
                found = client.bucket("default").get_many(keys, r=3, strict=True)
                final.update(zip(keys, (one.values for one in found), strict=True))
            return bool(final)

        with cw.Client(self._cluster.endpoints, **PATIENT) as client:
            eventually(read_all_owners)
        return self.history.violations(final)

    def _acknowledged(self) -> int:
        return sum(write.outcome == "acknowledged" for write in self.history.writes)

    def _work(self, bucket: cw.Bucket[bytes]) -> None:
        while not self._stop.is_set():
            number = next(self._numbers)
            key = f"{self._prefix}/{number // WRITES_PER_KEY}"
            with contextlib.suppress(cw.Unavailable):
                found = bucket.get(key)
                self.history.reads.append((key, found.values))
                self._write(bucket, key, b"%d" % number, found)

    def _write(
        self, bucket: cw.Bucket[bytes], key: str, value: bytes, found: cw.Object[bytes]
    ) -> None:
        action = random.choice(
            ["put", "put", "batch", "blind", "delete" if found.values else "put"]
        )
        write = Write(
            key, None if action == "delete" else value, [] if action == "blind" else found.values
        )
        context = b"" if action == "blind" else found.context
        self.history.writes.append(write)
        try:
            if action == "delete":
                bucket.delete(key, context)
            elif action == "batch":
                bucket.put_many([cw.PutItem(key, value, context)])
            else:
                bucket.put(key, value, context=context)
            write.outcome = "acknowledged"
        except cw.Error as error:
            write.outcome = "unknown" if error.outcome_is_unknown else "refused"


def test_a_history_under_kills_and_partitions(cluster: LocalCluster) -> None:
    workload = Workload(cluster, "history")
    with workload.running():
        for killed, cut in [(2, 1), (3, 2)]:
            workload.advance(40)
            cluster.kill(killed)
            workload.advance(40)
            cluster.restart(killed)
            with cluster.cut(cut):
                workload.advance(80)
        workload.advance(40)
    assert workload.lost_replies > 50
    assert workload.violations() == []


def test_the_checker_finds_a_new_request_id_per_retry(
    cluster: LocalCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    fields = items.Write.fields

    def with_a_new_id(write: items.Write) -> tuple[Any, ...]:
        write._id = os.urandom(16)
        return fields(write)

    monkeypatch.setattr(items.Write, "fields", with_a_new_id)
    workload = Workload(cluster, "planted")
    with workload.running():
        workload.advance(100)
    assert any("duplicate" in violation for violation in workload.violations())


def test_the_checker_finds_lost_invented_and_replaced_values() -> None:
    writes = [Write("k", b"a", [], "acknowledged"), Write("k", b"b", [b"a"], "acknowledged")]
    history = History([*writes, Write("k", b"c", [], "refused")])
    assert history.violations({"k": [b"b"]}) == []
    expected = ["k: invented b'c'", "k: lost b'b'", "k: back b'a'"]
    assert history.violations({"k": [b"a", b"c"]}) == expected


def test_requests_pass_a_frozen_node(connect: Connect, cluster: LocalCluster, key: str) -> None:
    client = connect(cluster.endpoints, attempt_timeout=0.5, connect_timeout=1, retries=100)
    bucket = client.bucket("default", cw.JSON)
    for _ in range(6):
        bucket.get(key)
    with cluster.paused(1):
        for _ in range(6):
            bucket.update(key, lambda count: (count or 0) + 1, resolve=max)
        assert bucket.get(key).values == [6]


@pytest.fixture(scope="module")
def survivor(cluster: LocalCluster) -> str:
    """The endpoint of the only node that is left, which has the bucket of sets `tags`.

    The other nodes stay down, so the tests with this fixture are the last of the module.
    """
    cluster.create_bucket("tags", "--type=set")
    cluster.kill(2)
    cluster.kill(3)
    return cluster.endpoints[0]


def test_one_node_of_three_takes_writes_with_w_1(survivor: str) -> None:
    def lacks_a_quorum() -> bool:
        try:
            plain.get("alone", timeout=0.5)
        except cw.Unavailable as error:
            return error.refusal is not None and error.refusal.name == "OwnersDown"
        return False

    with cw.Client(survivor, **PATIENT) as client:
        plain, tags = client.bucket("default"), client.bucket("tags").set("alone")
        eventually(lacks_a_quorum)
        assert tags.add(b"red", b"blue", w=1) == 2
        assert tags.remove(b"red", w=1) == 1
        assert tags.elements(r=1) == [b"blue"]
        plain.replace("alone", b"old", w=1)
        plain.replace("alone", b"new", w=1)
        assert plain.update("alone", lambda value: (value or b"") + b"er", w=1).value == b"newer"
        assert plain.delete("alone", w=1).found == 1
        assert not plain.get("alone", r=1)


def test_one_node_of_three_confirms_an_existing_bucket(survivor: str) -> None:
    with cw.Client(survivor, **PATIENT) as client:
        client.create_bucket("tags", type="set")


def test_a_listing_fails_rather_than_miss_keys(survivor: str) -> None:
    def is_incomplete() -> bool:
        try:
            list(client.bucket("default").keys(timeout=0.5))
        except cw.Unavailable as error:
            return isinstance(error, cw.IncompleteListing)
        return False

    with cw.Client(survivor, retries=0) as client:
        eventually(is_incomplete)
