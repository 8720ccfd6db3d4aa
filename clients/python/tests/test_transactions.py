"""Transactions, snapshot reads, and the locks and increments that build on them."""

import itertools
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from fake_node import FakeNode, Received, found, hang_up, refuse, reply
from lossy_proxy import LossyProxy
from support import PATIENCE, Connect

import cartwheel_client as cw
from cartwheel_client import JSON, Bucket, Client, LockHolder, TransactionFailed
from cartwheel_client._core import messages
from cartwheel_client.testing import LocalCluster

Fake = Callable[..., FakeNode]

COMMITTED = reply([[[8, None]]])
SNAPSHOT = reply([[[[[b"old", None]], b"read", None, False, 7]]])
LOST_RACE = refuse("Conflict", "TransactionFailed", 0, {"ConditionFailed": [8]})
ABORTED = refuse("RetryElsewhere", "TransactionAborted", "no quorum")


def values(client: Client, *items: cw.Item[Any]) -> list[Any]:
    return [got.value() for got in client.snapshot(items)]


@pytest.mark.usefixtures("exact")
def test_a_transaction_applies_every_kind_of_action_across_buckets(
    connect: Connect, cartwheel_cluster: LocalCluster, key: str
) -> None:
    client = connect(cartwheel_cluster.endpoints, follow_layout=True)
    bucket, other = client.bucket("exact", JSON), client.create_bucket("other", linearizable=True)
    new, old, count, kept = (bucket.item(f"{key}{n}") for n in range(4))
    versions = [done.version for done in client.transact([old.put("old"), kept.put(["kept"])])]
    results = client.transact(
        [
            new.put({"a": 1}, metadata={"by": "ada"}, ttl="1h", if_absent=True),
            old.delete(if_version=versions[0]),
            count.add(5, bound=5),
            kept.check(if_value=["kept"]),
            other.item(key).put(b"raw"),
        ]
    )
    read = client.snapshot([new, old, count, kept])
    assert [got.value() for got in read] == [{"a": 1}, None, 5, ["kept"]]
    assert [got.version for got in read] == [done.version for done in results[:4]]
    assert (results[1].version, results[2].total, results[3].version) == (0, 5, versions[1])
    [stored] = read[0].siblings
    assert (stored.content_type, stored.metadata) == ("application/json", [("by", "ada")])
    assert stored.expires_at is not None
    assert other.get(key).value() == b"raw"


def test_a_failure_names_its_item_and_changes_nothing(
    cartwheel: Client, exact: Bucket[bytes], key: str
) -> None:
    def failure(action: cw.Action) -> Any:
        with pytest.raises(TransactionFailed) as failed:
            cartwheel.transact([first.put(b"never"), action])
        assert failed.value.item == 1
        return failed.value.failure

    first, text, count, missing = (exact.item(f"{key}{n}") for n in range(4))
    version = cartwheel.transact([text.put(b"text"), count.add(3)])[0].version
    assert failure(text.check(if_absent=True)).version == version
    assert failure(missing.delete(if_exists=True)).version == 0
    assert failure(count.add(-4, bound=0)).total == 3
    assert isinstance(failure(text.add()), cw.NotAnInteger)
    assert values(cartwheel, first, text, count) == [None, b"text", b"3"]


def test_invalid_transactions_are_refused(cartwheel: Client, exact: Bucket[bytes]) -> None:
    item = exact.item("k")
    for actions in ([], [item.check()] * 2, [exact.item(str(n)).check() for n in range(1001)]):
        with pytest.raises(cw.BadTransaction):
            cartwheel.transact(actions)
    with pytest.raises(cw.NotLinearizable):
        cartwheel.snapshot([item, cartwheel.bucket("default").item("k")])
    with pytest.raises(TypeError, match="not Item"):
        cartwheel.transact([item])  # type: ignore[list-item]
    with pytest.raises(TypeError, match="ttl"):
        item.delete(ttl=1)  # type: ignore[call-arg]
    with pytest.raises(ValueError, match="exclude each other"):
        item.check(if_exists=True, if_version=1)


def test_a_request_id_takes_effect_once(cartwheel: Client, exact: Bucket[bytes], key: str) -> None:
    item = exact.item(key)
    first = cartwheel.transact([item.add(2)], request_id=key)
    assert cartwheel.transact([item.add(2)], request_id=key) == first
    with pytest.raises(cw.RequestIdReused):
        cartwheel.transact([item.add(3)], request_id=key)
    assert values(cartwheel, item) == [b"2"]


def test_an_increment_with_a_request_id_counts_once(exact: Bucket[bytes], key: str) -> None:
    counter = exact.counter(key)
    assert [counter.add(request_id=f"{key}{n}") for n in (1, 2, 1)] == [1, 2, 1]
    with pytest.raises(cw.BoundExceeded) as exceeded:
        counter.add(bound=2, request_id=key)
    assert exceeded.value.total == counter.get() == 2


def test_the_command_line_derives_the_same_request_id(
    cartwheel_cluster: LocalCluster, exact: Bucket[bytes]
) -> None:
    assert exact.counter("invoiced").add(120, request_id="Rechnung № 7") == 120
    repeated = cartwheel_cluster.run(
        "counter", "add", "exact", "invoiced", "120", "--request-id", "Rechnung № 7"
    )
    assert int(repeated) == 120


@pytest.mark.usefixtures("exact")
def test_a_transaction_whose_reply_is_lost_is_applied_once(
    connect: Connect, cartwheel_cluster: LocalCluster, key: str
) -> None:
    with LossyProxy(cartwheel_cluster.endpoints[0]) as proxy:
        proxy.losses = itertools.cycle([True, False])
        client = connect(proxy.endpoint)
        actions = [client.bucket("exact").item(f"{key}{n}").add(bound=2) for n in range(2)]
        assert [client.transact(actions)[1].total for _ in range(2)] == [1, 2]
        with pytest.raises(TransactionFailed):
            client.transact(actions)
        assert proxy.lost >= 3


@pytest.mark.usefixtures("exact")
def test_racing_transfers_all_count(cartwheel: Client, key: str) -> None:
    def transfer(_: int) -> None:
        after = cartwheel.update_all(pair, move, timeout=PATIENCE)
        assert sum(filter(None, after)) == sum(values(cartwheel, *pair)) == 0

    def move(balances: list[Any]) -> list[Any]:
        return [(balances[0] or 0) - 1, (balances[1] or 0) + 1]

    pair = [cartwheel.bucket("exact", JSON).item(f"{key}{n}") for n in range(2)]
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(transfer, range(20)))
    assert values(cartwheel, *pair) == [-20, 20]


@pytest.mark.usefixtures("exact")
def test_an_update_writes_only_its_changes_and_keeps_attributes_and_expiry(
    cartwheel: Client, key: str
) -> None:
    items = [cartwheel.bucket("exact", JSON).item(f"{key}{n}") for n in range(5)]
    changed, same, null, deleted, _ = items
    first = changed.put(1, metadata={"by": "ada"}, ttl="1h")
    cartwheel.transact([first, same.put(2), null.put(None), deleted.put(4)])
    before = cartwheel.snapshot(items)
    cartwheel.update_all(items, lambda old: [9, old[1], old[2], None, 5])
    after = cartwheel.snapshot(items)
    assert [got.values for got in after] == [[9], [2], [None], [], [5]]
    assert [got.version for got in after[1:3]] == [got.version for got in before[1:3]]
    [old], [new] = before[0].siblings, after[0].siblings
    assert (new.metadata, new.expires_at) == (old.metadata, old.expires_at)


def test_an_update_starts_over_only_after_a_lost_race(connect: Connect, fake: Fake) -> None:
    node = fake(SNAPSHOT, LOST_RACE, SNAPSHOT, hang_up)
    client = connect(node.endpoint, retries=1)
    with pytest.raises(cw.OutcomeUnknown):
        client.update_all([client.bucket("b").item("k")], lambda _: [b"new"])
    _, first, _, second, retry = node.requests
    assert first.body[0] == [["b", b"k", {"Version": 7}, {"Store": [b"new", None]}, "Never"]]
    assert first.body != second.body == retry.body


def test_a_slow_update_of_a_busy_key_gets_its_turn(
    connect: Connect, cartwheel_cluster: LocalCluster, exact: Bucket[bytes], key: str
) -> None:
    client = connect(cartwheel_cluster.endpoints, timeout=10)

    def slow(_: list[bytes | None]) -> list[bytes]:
        time.sleep(0.7)
        return [b"slow"]

    with ThreadPoolExecutor(1) as threads:
        update = threads.submit(client.update_all, [client.bucket("exact").item(key)], slow)
        while not update.done():
            exact.put(key, b"quick")
    assert update.result() == [b"slow"]


def test_an_update_without_a_change_sends_no_transaction(connect: Connect, fake: Fake) -> None:
    node = fake(SNAPSHOT)
    client = connect(node.endpoint)
    items = [client.bucket("b").item("k")]
    assert client.update_all(items, lambda old: old) == [b"old"]
    with pytest.raises(ValueError, match="0 values for 1 keys"):
        client.update_all(items, lambda _: [])
    assert {request.kind for request in node.requests} == {messages.GET_SNAPSHOT}


@pytest.mark.parametrize(
    ("script", "raised"),
    [
        ([hang_up, LOST_RACE], TransactionFailed),
        ([hang_up, refuse("Conflict", "TransactionFailed", 0, "OfANewerNode")], TransactionFailed),
        ([hang_up, ABORTED], cw.OutcomeUnknown),
        ([ABORTED, ABORTED], cw.TransactionAborted),
    ],
)
def test_only_a_failed_item_settles_an_attempt_in_doubt(
    connect: Connect, fake: Fake, script: list[object], raised: type[cw.Error]
) -> None:
    node = fake(*script)
    client = connect(node.endpoint, retries=1)
    with pytest.raises(raised):
        client.transact([client.bucket("b").item("k").add()])
    assert len(node.requests) == 2


def test_a_late_transaction_is_not_hedged(connect: Connect, fake: Fake) -> None:
    def answer(request: Received) -> None:
        if request.kind != messages.TRANSACT:
            return found()(request)
        time.sleep(0.5)
        return COMMITTED(request)

    client = connect([fake(answer).endpoint, fake(answer).endpoint], hedging=True)
    client.bucket("b").get("k")
    client.transact([client.bucket("b").item("k").put(b"v")])
    assert client.request_counts() == cw.RequestCounts(requests=2, hedges=0, pings=0)


def test_anyone_can_read_and_await_the_holder_of_a_lock(exact: Bucket[bytes], key: str) -> None:
    assert exact.next_lock_holder(key, None, wait=0) is None
    with ThreadPoolExecutor(1) as pool:
        waiter = pool.submit(exact.next_lock_holder, key, None, wait=PATIENCE)
        with exact.lock(key, value="host 1", lease=PATIENCE):
            holder = waiter.result()
            assert holder is not None
            assert (len(holder.id), holder.value) == (32, b"host 1")
            assert exact.get(key).value() == holder.id + b" host 1"
    assert exact.next_lock_holder(key, holder) is None
    with exact.lock(key, lease=PATIENCE):
        assert exact.lock_holder(key) == LockHolder(exact.get(key).values[0], b"")


def test_a_write_can_depend_on_holding_a_lock(
    cartwheel: Client, exact: Bucket[bytes], key: str
) -> None:
    guarded = exact.item(f"{key}:guarded")
    with exact.lock(key, value="same", lease=PATIENCE) as first:
        cartwheel.transact([first.still_held(), guarded.put(b"in time")])
    with exact.lock(key, value="same", lease=PATIENCE), pytest.raises(TransactionFailed):
        cartwheel.transact([first.still_held(), guarded.put(b"too late")])
    assert values(cartwheel, guarded) == [b"in time"]
