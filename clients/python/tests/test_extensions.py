"""Requests to extensions."""

from collections.abc import Callable

import pytest
from fake_node import FakeNode, hang_up, reply
from support import Connect

from cartwheel_client import Client, InvalidRequest, OutcomeUnknown, ProtocolError

Fake = Callable[..., FakeNode]


def test_a_request_and_its_reply_are_json(fake: Fake, connect: Connect) -> None:
    node = fake(reply('{"count":3}'), reply("null"), reply("no JSON"))
    client = connect(node.endpoint)
    assert client.ask("tally", "GetCount", {"kind": "put"}) == {"count": 3}
    assert client.ask("tally", "Reset") is None
    assert [(request.kind, request.body) for request in node.requests] == [
        (12, {"extension": "tally", "request": "GetCount", "json": '{"kind":"put"}'}),
        (12, {"extension": "tally", "request": "Reset", "json": ""}),
    ]
    with pytest.raises(OutcomeUnknown) as raised:
        client.ask("tally", "Reset")
    assert isinstance(raised.value.__cause__, ProtocolError)


def test_a_request_without_a_reply_may_have_been_handled(fake: Fake, connect: Connect) -> None:
    with pytest.raises(OutcomeUnknown):
        connect(fake(hang_up).endpoint, retries=0).ask("tally", "Reset")


def test_a_node_refuses_an_unknown_extension(cartwheel: Client) -> None:
    with pytest.raises(InvalidRequest, match="tally"):
        cartwheel.ask("tally", "GetCount")
