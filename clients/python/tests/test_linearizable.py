"""Versions, conditions and exact counters of linearizable buckets."""

import itertools
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pytest
from fake_node import FakeNode, hang_up, refuse, reply
from lossy_proxy import LossyProxy
from support import Connect

from cartwheel_client import (
    JSON,
    BoundExceeded,
    Bucket,
    Client,
    ConditionFailed,
    Error,
    NotAnInteger,
    NotLinearizable,
    OutcomeUnknown,
    RetryTooLate,
)
from cartwheel_client.testing import LocalCluster


@pytest.mark.usefixtures("exact")
def test_conditions_on_versions_and_values_tell_the_present_state(
    connect: Connect, cartwheel_cluster: LocalCluster, key: str
) -> None:
    client = connect(cartwheel_cluster.endpoints, follow_layout=True)
    bucket = client.create_bucket("exact", JSON, linearizable=True)
    assert bucket.get(key).version == 0
    assert len(client._follower.owners("exact", key.encode())) == 1
    first = bucket.put(key, ["a"], if_version=0).version
    second = bucket.put(key, ["b"], if_value=["a"]).version
    with pytest.raises(ConditionFailed) as failed:
        bucket.delete(key, if_version=first, request_id="reused")
    assert (failed.value.version, failed.value.value) == (second, ["b"])
    assert bucket.get(key).version == second
    deleted = bucket.delete(key, if_value=["b"], request_id="reused")
    assert 0 < (first or 0) < (second or 0) < (deleted.version or 0)
    assert (deleted.found, bucket.delete(key).version) == (1, 0)


def test_other_buckets_have_no_versions_and_no_locks(cartwheel: Client, key: str) -> None:
    bucket = cartwheel.bucket("default")
    with pytest.raises(ValueError, match="not None"):
        bucket.put(key, b"", if_version=bucket.get(key).version)
    with pytest.raises(NotLinearizable), bucket.lock(key):
        pass


def test_a_limit_of_10_admits_10_of_30_callers(exact: Bucket[bytes], key: str) -> None:
    with ThreadPoolExecutor(30) as pool:
        calls = [pool.submit(exact.counter(key).add, bound=10) for _ in range(30)]
    assert sorted(call.result() for call in calls if not call.exception()) == list(range(1, 11))
    errors = [call.exception() for call in calls]
    assert [error.total for error in errors if isinstance(error, BoundExceeded)] == [10] * 20


def test_racing_updates_all_count(exact: Bucket[bytes], key: str) -> None:
    with ThreadPoolExecutor(6) as pool:
        calls = [pool.submit(exact.update, key, lambda old: (old or b"") + b"x") for _ in range(6)]
    assert exact.get(key).version == max(call.result().version or 0 for call in calls)
    assert exact.get(key).value() == b"xxxxxx"
    with pytest.raises(NotAnInteger):
        exact.counter(key).add()


@pytest.mark.usefixtures("exact")
def test_an_increment_whose_reply_is_lost_counts_once(
    connect: Connect, cartwheel_cluster: LocalCluster, key: str
) -> None:
    with LossyProxy(cartwheel_cluster.endpoints[0]) as proxy:
        proxy.losses = itertools.cycle([True, False])
        counter = connect(proxy.endpoint).bucket("exact").counter(key)
        assert [counter.add(bound=2), counter.add(), counter.get()] == [1, 2, 2]
        with pytest.raises(BoundExceeded):
            counter.add(bound=2)
        assert proxy.lost >= 3


@pytest.mark.parametrize(
    ("refusal", "raised"),
    [
        (("Conflict", "ConditionFailed", False, 0, None), ConditionFailed),
        (("Conflict", "ConditionFailed", False, None, None), OutcomeUnknown),
        (("OutcomeUnknown", "RetryTooLate"), RetryTooLate),
    ],
)
def test_only_a_linearizable_refusal_settles_an_attempt_in_doubt(
    connect: Connect, fake: Callable[..., FakeNode], refusal: tuple[str, ...], raised: type[Error]
) -> None:
    node = fake(hang_up, refuse(*refusal))
    with pytest.raises(raised):
        connect(node.endpoint).bucket("b").put("k", b"v", if_absent=True)
    assert len(node.requests) == 2


def test_a_delete_that_loses_a_race_finds_nothing(
    connect: Connect, fake: Callable[..., FakeNode]
) -> None:
    node = fake(reply([[[b"", None]], b"read", None, False, 7]), reply([b"", None, 0, 0]))
    assert not connect(node.endpoint).bucket("b").delete("k")
