"""Hedges and pings, against two scripted nodes."""

import threading
from collections.abc import Callable

import pytest
from fake_node import Action, FakeNode, Received, echo, ignore, refuse, reply
from support import Connect

import cartwheel_client as cw
from cartwheel_client._core.hedge_policy import Class, Policy, Verdict
from cartwheel_client._core.messages import GET, PING, WATCH

WELL, SICK = reply({"is_sick": False}), reply({"is_sick": True})


class Nodes:
    """After `strike`, the node that gets the next request holds it until `release`."""

    def __init__(self, connect: Connect, fake: Callable[..., FakeNode]) -> None:
        self.pong, self.struck_pong = WELL, WELL
        self.on_repeat: Action = self.answer
        self.version: int | None = None
        self.held: list[Received] = []
        self.repeats: list[Received] = []
        self._is_armed = False
        self._nodes = [fake(self._receive), fake(self._receive)]
        self._struck = None
        self.client = connect([node.endpoint for node in self._nodes], hedging=True)
        self.bucket = self.client.bucket("b")

    def strike(self, pong: Action, release_after: float | None = None) -> None:
        self.bucket.put("k", b"v")
        self.struck_pong, self._release_after, self._is_armed = pong, release_after, True

    def release(self) -> None:
        self.answer(self.held[0])

    def answer(self, request: Received) -> None:
        if request.kind == GET:
            echo(request)
        elif request.kind == WATCH:
            request.reply([[], b"cursor", True])
        else:
            request.reply([b"repeat" if request.flags else b"first", None, 0, 7, self.version])

    def _receive(self, request: Received) -> None:
        node = request.connection.getsockname()
        if request.kind == PING:
            (self.struck_pong if node == self._struck else self.pong)(request)
        elif self._is_armed:
            self._is_armed, self._struck = False, node
            self.held.append(request)
            if self._release_after is not None:
                threading.Timer(self._release_after, self.release).start()
        elif node == self._struck:
            self.held.append(request)
        elif request.flags:
            self.repeats.append(request)
            self.on_repeat(request)
        else:
            self.answer(request)


@pytest.fixture
def nodes(connect: Connect, fake: Callable[..., FakeNode]) -> Nodes:
    return Nodes(connect, fake)


@pytest.mark.parametrize("pong", [ignore, SICK], ids=["frozen", "sick"])
def test_a_write_is_hedged_as_a_repeat_and_its_node_is_avoided(nodes: Nodes, pong: Action) -> None:
    nodes.strike(pong)
    assert nodes.bucket.put("k", b"v").context == b"repeat"
    for _ in range(10):
        nodes.bucket.get("k")
    [first], [hedge] = nodes.held, nodes.repeats
    assert (hedge.flags, hedge.body, nodes.client.request_counts().hedges) == (16, first.body, 1)


def test_a_late_get_is_hedged_even_at_a_well_node(nodes: Nodes) -> None:
    nodes.strike(WELL)
    assert nodes.bucket.get("k").value() == b"k"
    assert nodes.client.request_counts().hedges == 1


def test_a_watch_leaves_a_sick_node(nodes: Nodes) -> None:
    nodes.strike(SICK)
    assert next(iter(nodes.bucket.watch())).cursor == b"cursor"
    assert nodes.client.request_counts().hedges == 1


@pytest.mark.parametrize("case", ["increment", "conditional", "large"])
def test_an_unsafe_write_is_not_hedged(nodes: Nodes, case: str) -> None:
    nodes.strike(ignore, release_after=0.2)
    if case == "increment":
        nodes.bucket.counter("k").add(1)
    else:
        value = bytes(70_000 if case == "large" else 1)
        nodes.bucket.put("k", value, if_absent=case == "conditional")
    assert not nodes.repeats


def test_a_failed_condition_of_a_linearizable_hedge_settles_the_write(nodes: Nodes) -> None:
    nodes.version, nodes.on_repeat = 1, refuse("Conflict", "ConditionFailed", 1, 5, None)
    nodes.strike(SICK)
    with pytest.raises(cw.ConditionFailed):
        nodes.bucket.put("k", b"v", if_absent=True)
    counts = nodes.client.request_counts()
    assert (counts.requests, counts.hedges) == (2, 1)


@pytest.mark.parametrize(
    ("action", "context"),
    [
        (refuse("OutcomeUnknown", "RetryTooLate"), b"first"),
        (refuse("Retry", "Overloaded", 50), b"first"),
        (reply([b"repeat", None, 0]), b"repeat"),
    ],
)
def test_the_first_reply_counts_only_if_the_hedge_has_had_no_effect(
    nodes: Nodes, action: Action, context: bytes
) -> None:
    def after_the_first_reply(request: Received) -> None:
        nodes.release()
        threading.Timer(0.02, action, [request]).start()

    nodes.on_repeat = after_the_first_reply
    nodes.strike(SICK)
    assert nodes.bucket.put("k", b"v").context == context


def test_late_gets_stay_within_the_budget_and_leave_tokens_for_a_fault() -> None:
    policy, hedges = Policy("ab"), 0
    for _ in range(10_000):
        hedges += policy.take_hedge("a", Class.GET, 1)
        policy.replied("a", Class.GET, 0.001)
    assert 400 <= hedges <= 450
    policy.start_ping("a", 0, 2)
    policy.end_ping("a", Verdict.SICK, 0, 0)
    assert not policy.take_hedge("b", Class.WRITE, 1)
    assert all(policy.take_hedge("a", Class.WRITE, 1) for _ in range(50))


def test_silence_is_relative_to_the_witness_and_only_a_probe_ends_the_hold_down() -> None:
    policy = Policy("ab")
    for endpoint in "ab":
        policy.start_ping(endpoint, 0, 60)
    policy.end_ping("b", Verdict.WELL, 1, 1)
    assert (policy.avoided(2), policy.avoided(5)) == ((), ("a",))
    policy.end_ping("a", Verdict.WELL, 6, 6)
    assert (policy.take_probe("a", 6), policy.take_probe("a", 7)) == (False, True)
    assert policy.avoided(7) == ("a",)
    policy.start_ping("a", 7, 60)
    policy.end_ping("a", Verdict.UNKNOWN, 0, 7)
    assert policy.avoided(7) == ()
