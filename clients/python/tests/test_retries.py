"""Retries, stamps and outcomes, against scripted nodes."""

import pickle
import socket
from collections.abc import Callable

import pytest
from fake_node import (
    TIME_MS,
    Action,
    FakeNode,
    Received,
    echo,
    error,
    found,
    hang_up,
    ignore,
    refuse,
    reply,
    stored,
)
from support import Connect, eventually

import cartwheel_client as cw

Fake = Callable[..., FakeNode]

TIMED_OUT = refuse("OutcomeUnknown", "TimedOut", 2, 1, 100)
OWNERS_DOWN = refuse("RetryElsewhere", "OwnersDown", 2, 1, 3)


def dead_endpoints(count: int) -> list[str]:
    # Nothing listens on these ports, which only root could bind.
    return [f"127.0.0.1:{port}" for port in range(1, count + 1)]


@pytest.mark.parametrize(("first", "flags"), [(hang_up, 16), (TIMED_OUT, 16), (OWNERS_DOWN, 0)])
def test_a_retry_has_the_same_bytes_and_is_flagged_if_in_doubt(
    connect: Connect, fake: Fake, first: Action, flags: int
) -> None:
    node = fake(first, stored)
    assert connect(node.endpoint).bucket("b").put("k", b"v").context == b"written"
    one, two = node.requests
    assert (one.flags, two.flags, one.body) == (0, flags, two.body)


def test_a_silent_connection_is_reset_and_the_write_is_repeated(
    connect: Connect, fake: Fake
) -> None:
    node = fake(ignore, stored)
    connect(node.endpoint, attempt_timeout=0.3).bucket("b").put("k", b"v")
    assert node.requests[-1].flags == 16
    assert node.requests[0].remaining_ms <= 270
    assert node.connections >= 2
    eventually(lambda: node.resets)


def test_a_refusal_after_an_attempt_in_doubt_is_an_unknown_outcome(
    connect: Connect, fake: Fake
) -> None:
    node = fake(hang_up, refuse("FixRequest", "UnknownBucket", "b"))
    bucket = connect(node.endpoint).bucket("b")
    with pytest.raises(cw.OutcomeUnknown) as unknown:
        bucket.put("k", b"v")
    assert isinstance(unknown.value.__cause__, cw.UnknownBucket)
    copy = pickle.loads(pickle.dumps(unknown.value))
    assert [attempt.in_doubt for attempt in copy.attempts] == [True, False]
    with pytest.raises(cw.UnknownBucket) as known:
        bucket.put("k", b"v")
    assert not known.value.outcome_is_unknown


def test_retries_are_bounded_and_a_read_is_never_in_doubt(connect: Connect, fake: Fake) -> None:
    node = fake(TIMED_OUT)
    with pytest.raises(cw.TimedOut):
        connect(node.endpoint, retries=2).bucket("b").get("k")
    assert [request.flags for request in node.requests] == [0, 0, 0]


def test_a_pause_beyond_the_deadline_ends_the_request(connect: Connect, fake: Fake) -> None:
    node = fake(refuse("Retry", "Overloaded", 3_600_000))
    with pytest.raises(cw.Overloaded):
        connect(node.endpoint).bucket("b").put("k", b"v")
    assert len(node.requests) == 1


def test_a_rate_limit_is_awaited_without_using_up_retries(connect: Connect, fake: Fake) -> None:
    brief, long = (refuse("Retry", "RateLimited", "b", 10, ms) for ms in (1, 3_600_000))
    node = fake(brief, brief, long)
    with pytest.raises(cw.RateLimited):
        connect(node.endpoint, retries=1).bucket("b").put("k", b"v")
    assert len(node.requests) == 3


def test_no_write_is_attempted_for_more_than_a_minute(connect: Connect, fake: Fake) -> None:
    node = fake(stored)
    connect(node.endpoint, retries=0).bucket("b").put("k", b"v", timeout=3600)
    assert node.requests[0].remaining_ms <= 60_000


def test_a_retry_goes_to_another_node(connect: Connect, fake: Fake) -> None:
    bad, good = fake(OWNERS_DOWN), fake(echo)
    bucket = connect([bad.endpoint, good.endpoint], retries=1).bucket("b")
    assert [bucket.get("k").value() for _ in range(6)] == [b"k"] * 6
    assert bad.requests


def test_dead_endpoints_use_up_no_retries(connect: Connect, fake: Fake) -> None:
    node = fake(stored)
    for _ in range(3):
        connect([*dead_endpoints(6), node.endpoint], retries=0).bucket("b").put("k", b"v")
    assert [request.flags for request in node.requests] == [0, 0, 0]


def test_without_a_node_nothing_is_in_doubt(connect: Connect) -> None:
    with pytest.raises(cw.Unreachable, match=":2: can't connect"):
        connect(dead_endpoints(2)).bucket("b").put("k", b"v")


def test_a_handshake_that_never_ends_is_given_up(connect: Connect, fake: Fake) -> None:
    with pytest.raises(cw.Unreachable, match="handshake"):
        connect(fake(hello=ignore).endpoint, connect_timeout=0.1).bucket("b").put("k", b"v")


def test_a_refused_handshake_is_reported_before_dead_endpoints(
    connect: Connect, fake: Fake
) -> None:
    node = fake(hello=refuse("NotAllowed", "Unauthenticated", "wrong"))
    with pytest.raises(cw.Unauthenticated):
        connect([node.endpoint, *dead_endpoints(3)]).bucket("b").get("k")
    assert node.connections == 1


def test_an_idle_connection_that_was_closed_is_not_used(fake: Fake) -> None:
    node = fake(stored)
    with cw.Client(node.endpoint, retries=0, timeout=60) as client:
        client.bucket("b").put("k", b"v")
        node.requests[0].connection.shutdown(socket.SHUT_RDWR)
        [idle] = client._transport._idle[node.endpoint]
        eventually(lambda: not idle.is_alive())
        client.bucket("b").put("k", b"v")


def test_stamps_follow_the_cluster_time_and_grow(connect: Connect, fake: Fake) -> None:
    node = fake(stored)
    bucket = connect(node.endpoint).bucket("b")
    bucket.put("k", b"v")
    bucket.put("k", b"v")
    one, two = (request.body for request in node.requests)
    assert TIME_MS << 16 <= one[5][0] < two[5][0] < (TIME_MS + 60_000) << 16
    assert one[3] != two[3]


def test_restamping_keeps_the_request_id_and_uses_no_retry(connect: Connect, fake: Fake) -> None:
    earlier = TIME_MS - 3_600_000
    wrong = refuse("FixRequest", "WrongStamp", 3_600_000, earlier)
    node = fake(wrong, refuse("OutcomeUnknown", "Outranked", b"winner", earlier), stored)
    connect(node.endpoint, retries=0).bucket("b").put("k", b"v")
    one, two, three = (request.body for request in node.requests)
    assert [request.flags for request in node.requests] == [0, 0, 16]
    assert one[3] == two[3] == three[3]
    assert earlier << 16 <= two[5][0] < one[5][0]
    assert (three[2]["Store"][2], three[5]) == (b"winner", [two[5][0], True])


def test_a_write_in_doubt_gets_no_later_stamp(connect: Connect, fake: Fake) -> None:
    late = refuse("OutcomeUnknown", "TimedOut", 2, 1, 9)
    node = fake(late, refuse("FixRequest", "WrongStamp", -20, TIME_MS), stored)
    with pytest.raises(cw.OutcomeUnknown):
        connect(node.endpoint).bucket("b").put("k", b"v")
    assert len(node.requests) == 2


def test_restamping_is_bounded(connect: Connect, fake: Fake) -> None:
    node = fake(refuse("FixRequest", "WrongStamp", 1, TIME_MS))
    with pytest.raises(cw.InvalidRequest):
        connect(node.endpoint).bucket("b").delete("k", b"context")
    assert len(node.requests) == 5


def test_a_given_request_id_depends_on_the_content(connect: Connect, fake: Fake) -> None:
    node = fake(stored)
    bucket = connect(node.endpoint).bucket("b")
    for key, value in [("ab", b"c"), ("ab", b"c"), ("a", b"bc")]:
        bucket.put(key, value, request_id="order 7")
    one, again, other = (request.body[3] for request in node.requests)
    assert one == again != other
    assert {request.flags for request in node.requests} == {16}


def test_a_request_over_the_frame_limit_is_not_sent(connect: Connect, fake: Fake) -> None:
    node = fake(stored, frame_limit=200)
    with pytest.raises(cw.RequestTooLong):
        connect(node.endpoint).bucket("b").put("k", bytes(200))
    assert not node.requests


def garbage(request: Received) -> None:
    request.connection.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n")


@pytest.mark.parametrize(
    "action", [garbage, reply(7), reply([None]), reply([[["text", None]], b""])]
)
def test_invalid_replies_are_typed_errors(connect: Connect, fake: Fake, action: Action) -> None:
    bucket = connect(fake(action).endpoint).bucket("b")
    with pytest.raises(cw.ProtocolError):
        bucket.get("k")
    with pytest.raises(cw.OutcomeUnknown):
        bucket.put("k", b"v")


def test_replies_and_errors_of_newer_nodes_are_understood(connect: Connect, fake: Fake) -> None:
    longer = reply([[[b"v", None, None, "more"]], b"context", None, False, None, "more"])
    node = fake(refuse("Retry", "New", 1), refuse("Retry", "Overloaded", "changed"), longer)
    assert connect(node.endpoint).bucket("b").get("k").value() == b"v"


def test_a_batch_retries_only_the_items_that_may_succeed(connect: Connect, fake: Fake) -> None:
    done = {"Ok": [b"written", None]}
    late = {"Err": error("OutcomeUnknown", "TimedOut", 2, 1, 9)}
    large = {"Err": error("FixRequest", "ValueTooLarge", 2, 1)}
    stamp = {"Err": error("FixRequest", "WrongStamp", 1, TIME_MS)}
    node = fake(reply([[done, late, large, stamp, late]]), reply([[done, done, large]]))
    with pytest.raises(cw.BatchError) as failed:
        connect(node.endpoint).bucket("b").put_many(cw.PutItem(key, b"v") for key in "abcde")
    kinds = [cw.Written, cw.Written, cw.InvalidRequest, cw.Written, cw.OutcomeUnknown]
    assert [type(outcome) for outcome in failed.value.outcomes] == kinds
    assert failed.value.outcome_is_unknown
    (first,), (second,) = (request.body for request in node.requests)
    assert [item[3] for item in second] == [first[index][3] for index in (1, 3, 4)]
    assert (node.requests[1].flags, second[0]) == (16, first[1])


def test_a_lost_batch_leaves_each_item_in_doubt(connect: Connect, fake: Fake) -> None:
    node = fake(hang_up, reply([[{"Err": error("FixRequest", "ValueTooLarge", 2, 1)}]]))
    with pytest.raises(cw.BatchError) as failed:
        connect(node.endpoint).bucket("b").put_many([cw.PutItem("k", b"v")])
    assert isinstance(failed.value.outcomes[0], cw.OutcomeUnknown)


def test_update_resolves_the_siblings_in_a_refusal(connect: Connect, fake: Fake) -> None:
    full = refuse("Conflict", "TooManySiblings", 3, 2, 0, 0, [[b"b", None], [b"c", None]], b"all")
    node = fake(found(b"a"), full, stored)
    updated = (
        connect(node.endpoint)
        .bucket("b")
        .update("k", lambda v: (v or b"") + b"!", resolve=b"".join)
    )
    assert updated == cw.Updated(b"bc!", b"written")
    assert [put.body[2]["Store"][::2] for put in node.requests[1:]] == [
        [b"a!", b"read"],
        [b"bc!", b"all"],
    ]


def test_update_never_changes_twice_after_an_unknown_outcome(connect: Connect, fake: Fake) -> None:
    full = refuse("Conflict", "TooManySiblings", 3, 2, 0, 0, [[b"a!", None]], b"all")
    bucket, seen = connect(fake(found(b"a"), hang_up, full).endpoint).bucket("b"), []

    def change(value: bytes | None) -> bytes:
        seen.append(value)
        return b"a!"

    with pytest.raises(cw.OutcomeUnknown):
        bucket.update("k", change, resolve=b"".join)
    assert seen == [b"a"]


def test_update_merges_a_large_record_before_it_changes_it(connect: Connect, fake: Fake) -> None:
    large = refuse("Conflict", "RecordTooLarge", 3, 9, 8, [[b"a", None], [b"b", None]], b"part")
    node = fake(large, stored, found(b"ab", b"c"), stored)
    connect(node.endpoint).bucket("b").update("k", lambda v: (v or b"") + b"!", resolve=b"".join)
    assert [put.body[2]["Store"][::2] for put in node.requests[1::2]] == [
        [b"ab", b"part"],
        [b"abc!", b"read"],
    ]


def test_update_reads_again_if_the_key_was_created_meanwhile(connect: Connect, fake: Fake) -> None:
    node = fake(
        found(context=b""), refuse("Conflict", "ConditionFailed", True), found(b"a"), stored
    )
    updated = (
        connect(node.endpoint)
        .bucket("b")
        .update("k", lambda v: (v or b"") + b"!", resolve=b"".join, conditional=True)
    )
    assert updated.value == b"a!"


def test_update_gives_up(connect: Connect, fake: Fake) -> None:
    node = fake(found(), refuse("Conflict", "TooManySiblings", 3, 2, 0, 0, [[b"b", None]], b"all"))
    with pytest.raises(cw.TooManySiblings):
        connect(node.endpoint).bucket("b").update("k", lambda _: b"v", resolve=b"".join)
    assert len(node.requests) == 1 + 8


def test_the_first_item_of_a_batch_is_asked_again_if_it_did_not_fit(
    fake: Fake, connect: Connect
) -> None:
    too_large = {"Err": error("FixRequest", "AnswerTooLarge", 11, 10)}
    a, b = ({"Ok": [[[value, None]], b"read", None, False]} for value in (b"a", b"b"))
    node = fake(reply([[too_large, b]]), reply([[a]]))
    read = connect(node.endpoint).bucket("b").get_many(["a", "b"])
    assert [one.value() for one in read] == [b"a", b"b"]
