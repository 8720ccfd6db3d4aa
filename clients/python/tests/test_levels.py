"""Lower consistency levels, for the time without a majority."""

from collections.abc import Callable
from typing import Any

import pytest
from fake_node import FakeNode, Received, error, found, refuse, reply
from support import PATIENT, Connect

import cartwheel_client as cw
from cartwheel_client._core.messages import GET

Fake = Callable[..., FakeNode]
Use = Callable[[cw.Bucket[bytes]], object]

LEVELS: dict[str, Any] = {"w": 1, "pw": 2, "dw": 3}
OWNERS_DOWN = ("RetryElsewhere", "OwnersDown", 2, 1, 3)
QUORUM_UNREACHABLE = ("OutcomeUnknown", "QuorumUnreachable", 2, 1, 2)
ADVICE = "w=1 or r=1"


def levels_of_the_get(fake: Fake, use: Use) -> Any:
    """The r, w, pr, pw and dw of a call's only get."""

    def answer(request: Received) -> None:
        (found(b"7") if request.kind == GET else reply([b"written", None, 1]))(request)

    node = fake(answer)
    with cw.Client(node.endpoint, **PATIENT, hedging=False) as client:
        use(client.bucket("b"))
    [get] = (request for request in node.requests if request.kind == GET)
    return get.body[3][:5]


@pytest.mark.parametrize(
    "use",
    [
        pytest.param(lambda bucket: bucket.set("k").remove(b"7", **LEVELS), id="remove"),
        pytest.param(lambda bucket: bucket.replace("k", b"v", **LEVELS), id="replace"),
        pytest.param(lambda bucket: bucket.delete("k", **LEVELS), id="delete"),
        pytest.param(lambda bucket: bucket.update("k", bytes, **LEVELS), id="update"),
    ],
)
def test_the_read_before_an_unconditional_write_has_the_levels_of_the_write(
    fake: Fake, use: Use
) -> None:
    assert levels_of_the_get(fake, use) == [0, 1, 0, 2, 3]


@pytest.mark.parametrize(
    "use",
    [
        pytest.param(lambda bucket: bucket.get("k"), id="get"),
        pytest.param(lambda bucket: bucket.set("k").contains(b"7"), id="contains"),
        pytest.param(lambda bucket: bucket.expire("k", "1h", **LEVELS), id="expire"),
        pytest.param(lambda bucket: bucket.delete("k", if_unchanged=True, **LEVELS), id="delete"),
        pytest.param(
            lambda bucket: bucket.update("k", bytes, conditional=True, **LEVELS), id="update"
        ),
    ],
)
def test_a_plain_get_and_the_read_before_a_conditional_write_have_no_write_levels(
    fake: Fake, use: Use
) -> None:
    assert levels_of_the_get(fake, use) == [0, 0, 0, 0, 0]


def text_of_error(call: Callable[..., object], *arguments: object, **options: object) -> str:
    with pytest.raises(cw.Error) as raised:
        call(*arguments, **options)
    return str(raised.value)


@pytest.mark.parametrize("refusal", [OWNERS_DOWN, QUORUM_UNREACHABLE], ids=lambda one: one[1])
def test_a_missing_quorum_advises_a_lower_level(connect: Connect, fake: Fake, refusal: Any) -> None:
    bucket = connect(fake(refuse(*refusal)).endpoint, retries=0).bucket("b")
    assert ADVICE in text_of_error(bucket.get, "k")
    assert ADVICE in text_of_error(bucket.put, "k", b"v", w="all")
    assert ADVICE in text_of_error(bucket.set("k").remove, b"v")
    assert ADVICE in text_of_error(bucket.delete, "k", b"context", r=1)

    node = fake(reply([[{"Err": error(*refusal)}]]))
    bucket = connect(node.endpoint, retries=0).bucket("b")
    assert ADVICE in text_of_error(bucket.get_many, ["k"])
    assert ADVICE in text_of_error(bucket.put_many, [cw.PutItem("k", b"v")])
    assert ADVICE not in text_of_error(bucket.get_many, ["k"], r=1)
    assert ADVICE not in text_of_error(bucket.delete_many, [("k", b"context")], w=1)


def test_no_lower_level_is_advised_where_there_is_none(connect: Connect, fake: Fake) -> None:
    client = connect(fake(refuse(*OWNERS_DOWN)).endpoint, retries=0)
    bucket = client.bucket("b")
    assert ADVICE not in text_of_error(bucket.get, "k", r="one")
    assert ADVICE not in text_of_error(bucket.put, "k", b"v", w=1)
    assert ADVICE not in text_of_error(bucket.replace, "k", b"v", w=1)
    assert ADVICE not in text_of_error(bucket.query_page, "k")
    assert ADVICE not in text_of_error(client.transact, [bucket.item("k").put(b"v")])
    assert ADVICE not in text_of_error(client.create_bucket, "b")

    node = fake(refuse("RetryElsewhere", "OwnersDown", 1, 0, 3))
    assert ADVICE not in text_of_error(connect(node.endpoint, retries=0).bucket("b").get, "k")
