"""The client's bytes against the golden bytes of the nodes, and against the protocol's tables."""

import functools
import re
from datetime import datetime, timezone
from typing import Any

import pytest
from support import ROOT

from cartwheel_client import AsyncClient, Error, ProtocolError, Refusal, Sibling
from cartwheel_client._core import frames, handshake, layout, messages, refusals, scan
from cartwheel_client._core.feed import Feed
from cartwheel_client._core.history import History
from cartwheel_client._core.operations import Operations
from cartwheel_client._core.steps import Call, Failure, Frame, Steps
from cartwheel_client.codec import BYTES
from cartwheel_client.values import PutItem

CONTEXT = b"a sealed context"
ID = bytes.fromhex("00112233445566778899aabbccddeeff")
BLIND = PutItem("cart:1001", b"milk")
FULL = PutItem("cart:1001", b"milk", CONTEXT, "text/plain", {"language": "français"})
EXPIRY = datetime.fromtimestamp(1_700_000_000, timezone.utc)
PROTOCOL = (ROOT / "docs/reference/CLIENT_MESSAGES.md").read_text()


def sections(name: str) -> list[tuple[str, bytes]]:
    text = (ROOT / "tests" / "golden" / f"{name}.hex").read_text()
    found = re.findall(r"^\[(.*)\]\n([0-9a-f \n]*)", text, re.MULTILINE)
    return [(label, bytes.fromhex(digits)) for label, digits in found]


def golden(name: str, label: str) -> bytes:
    return dict(sections(f"message_{name}"))[label]


@pytest.fixture
def bucket(monkeypatch: pytest.MonkeyPatch) -> Operations[bytes]:
    client = AsyncClient("127.0.0.1:1")
    monkeypatch.setattr(client._exchange.clock, "issue", lambda: 1_800_000_000_000 << 16)
    monkeypatch.setattr("os.urandom", lambda _: ID)
    return Operations(client._exchange, client._follower, "default", BYTES)


def converse(steps: Steps[Any], name: str, request: str, reply: str) -> Any:
    """Checks the request of an operation, and returns what the operation makes of the reply."""
    call = next(steps)
    assert isinstance(call, Call)
    assert (call.kind, call.encode()) == (int(name[:3]), golden(name, f"request: {request}"))
    with pytest.raises(StopIteration) as end:
        steps.send(Frame(call.kind, frames.REPLY, 2, 1, golden(name, f"reply: {reply}")))
    return end.value.value


def test_frames() -> None:
    known, call_id = dict(sections("frame")), 0x0102030405060708
    assert frames.encode(17, frames.REQUEST, call_id, 1500, b"body") == known["a request"]
    assert frames.encode(17, frames.REPEATED, call_id, 1500, b"body") == known["a repeated request"]
    reader, stream = frames.Reader(), known["a reply"] + known["an error"]
    read = [frame for byte in stream for frame in reader.feed(bytes([byte]))]
    assert read == [Frame(17, flags, call_id, 1500, b"body") for flags in (1, 3)]
    for label in ("a request", "a piece", "the last piece"):
        with pytest.raises(Failure):
            list(frames.Reader().feed(known[label]))


def test_handshake() -> None:
    settings = AsyncClient("localhost:1", name="cartwheel-cli")._exchange.settings
    hello = golden("001_Hello", "request: a client that leaves the cluster open")
    assert handshake.hello_body(settings, handshake.OwnCluster(None)) == hello
    frame = Frame(1, frames.REPLY, 1, 0, golden("001_Hello", "reply: welcome"))
    assert handshake.welcome(frame)[:3] == (1024, 10 << 20, 1_800_000_000_000)


def test_get(bucket: Operations[bytes]) -> None:
    def get(reply: str) -> Any:
        return converse(
            bucket.get("cart:1001", b"", {}), "016_Get", "blind, as the bucket says", reply
        )

    assert get("nothing").values == get("explained").values == []
    assert get("two siblings").context == CONTEXT
    french = Sibling(b"", "text/plain", [("language", "français")], EXPIRY)
    assert get("two siblings").siblings == [Sibling(b"milk", "", []), french]


def test_quorum_options(bucket: Operations[bytes]) -> None:
    expected = messages.unpack(golden("016_Get", "request: with a context and all options"))
    expected[3][1] = expected[3][3] = expected[3][4] = 0
    expected[3][5] = False
    options = {"r": "local", "pr": 3, "strict": True, "notfound_ok": True}
    call = next(bucket.get("cart:1001", CONTEXT, options))
    assert isinstance(call, Call)
    assert messages.unpack(call.encode()) == expected


def test_put(bucket: Operations[bytes]) -> None:
    blind = converse(bucket.put(BLIND, {}), "017_Put", "blind, without attributes", "done")
    full = converse(bucket.put(FULL, {}), "017_Put", "with a context and attributes", "explained")
    assert blind.context == full.context == CONTEXT


def test_deletes(bucket: Operations[bytes], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("os.urandom", lambda _: (1).to_bytes(16, "big"))
    one = bucket.delete("cart:1001", CONTEXT, None, {})
    assert converse(one, "018_Delete", "what a context covers", "done").context == CONTEXT
    many = bucket.delete_many([("cart:1001", CONTEXT)], {})
    assert converse(many, "022_DeleteBatch", "one key", "done")[0].context == CONTEXT


def test_expiry_conditions_and_updates(
    bucket: Operations[bytes], monkeypatch: pytest.MonkeyPatch
) -> None:
    for label, steps in {
        "if absent, for half an hour": bucket.put(BLIND, {"ttl": 1800, "if_absent": True}),
        "never expire": bucket.put(BLIND, {"ttl": "never"}),
        "expire at a time": bucket.put(BLIND, {"expires_at": EXPIRY}),
    }.items():
        converse(steps, "017_Put", label, "done")
    add = bucket.add("cart:1001", [b"milk", b"tea"], {})
    assert converse(add, "017_Put", "add to a set", "one element was there") == 1
    subtract = bucket.increment("cart:1001", -3, {})
    assert converse(subtract, "017_Put", "subtract from a counter", "the total") == -3
    monkeypatch.setattr("os.urandom", lambda _: (1).to_bytes(16, "big"))
    delete = bucket.delete("cart:1001", CONTEXT, None, {"if_unchanged": True})
    converse(delete, "018_Delete", "if unchanged", "done")


def test_a_remove_is_a_get_of_the_elements_and_a_delete(
    bucket: Operations[bytes], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("os.urandom", lambda _: (1).to_bytes(16, "big"))
    steps = bucket.remove("cart:1001", [b"milk", b"tea"], {})
    get = next(steps)
    assert isinstance(get, Call)
    assert get.encode() == golden("016_Get", "request: two elements")
    got = golden("016_Get", "reply: two siblings")
    delete = steps.send(Frame(get.kind, frames.REPLY, 2, 1, got))
    assert isinstance(delete, Call)
    assert delete.encode() == golden("018_Delete", "request: what a context covers")
    assert delete.deadline == get.deadline


def test_scan(bucket: Operations[bytes]) -> None:
    bucket._name = "files"
    bounds = {"prefix": "photos/", "start": "photos/2020", "end": "photos/z", "reverse": True}
    steps = scan.page(bucket, bounds, b"a cursor", 1000, "/")
    with pytest.raises(Error, match="2 partitions"):
        converse(steps, "023_Scan", "with every bound", "a key and a common prefix")


def test_watch(bucket: Operations[bytes]) -> None:
    def watch(request: str, reply: str, **options: object) -> Any:
        return converse(Feed(bucket, options).next(), "024_Watch", request, reply)

    bucket._name = "carts"
    batch = watch("read all, then follow", "three events")
    events = [(event.kind, event.object.value()) for event in batch.events]
    assert events == [("put", b"milk"), ("delete", None), ("expire", None)]
    assert not batch.is_caught_up
    options = {"cursor": batch.cursor, "prefix": "cart:", "share": (1, 4), "limit": 100}
    assert watch("resume a share of a prefix", "a heartbeat", **options).is_caught_up
    assert not watch("one key, from now", "a heartbeat", key="cart:1001", from_now=True).events


def test_history(bucket: Operations[bytes]) -> None:
    def read(request: str, **options: object) -> Any:
        steps = History(bucket, options).next()
        return converse(steps, "011_HistoryRead", request, "three changes")

    bucket._name = "orders"
    batch = read("from the oldest change")
    assert [(one.cause, one.old.value(), one.new.value()) for one in batch.changes] == [
        ("write", None, b"open"),
        ("transaction", b"open", b"paid"),
        ("expiry", b"paid", None),
    ]
    paid = batch.changes[1]
    assert (paid.position, paid.time, paid.key) == ((3, 1), EXPIRY, b"order:7")
    assert (paid.old.version, paid.new.version, batch.is_caught_up) == (5, 9, True)
    read("after a cursor", cursor=batch.cursor, since="10m")
    read("one key from a time", key="order:7", since=EXPIRY, limit=100)


def test_batches(bucket: Operations[bytes]) -> None:
    call = next(bucket.put_many([BLIND, FULL], {}))
    assert isinstance(call, Call)
    assert call.encode() == golden("021_PutBatch", "request: two keys")
    reply = messages.unpack(golden("020_GetBatch", "reply: found, failed and not found"))
    two, failed, nothing = messages.outcomes(messages.got, 3, reply)
    assert (two[1], nothing) == (CONTEXT, ([], b"", False, None))  # type: ignore[index]
    assert isinstance(failed, Refusal)
    assert failed.name == "ContextRequired"


def test_a_page_with_incomplete_partitions_is_an_error(bucket: Operations[bytes]) -> None:
    with pytest.raises(Error, match="2 partitions"):
        converse(bucket.page(b"", None), "019_List", "the first page", "a page with more behind it")


def test_every_error_is_decoded_and_retried_as_the_protocol_says() -> None:
    table = dict(re.findall(r"^\| `(\w+)` \|.*\| (yes|no) \|", PROTOCOL, re.MULTILINE))
    seen = set()
    for label, body in sections("message_errors"):
        refusal = messages.decode_refusal(messages.unpack(body))
        assert refusal.name == label
        assert refusals.failure(refusal).error not in (Error, ProtocolError)
        assert refusals.is_retryable(refusal) == (table[label] == "yes"), label
        seen.add(label)
    assert seen >= refusals._BY_NAME.keys()


def test_keys_fall_into_the_partitions_of_the_protocol() -> None:
    rows = re.findall(r"^\| (\d+) \| `(.*)` \| 0x\w+ \| (\d+) \|", PROTOCOL, re.MULTILINE)
    members = [{"node": n, "client": f"node:{n + 1}", "zone": ""} for n in range(256)]
    ring = {"epoch": 1, "members": members, "owners": [[n] for n in range(256)]}
    assert rows
    for bucket_id, key, partition in rows:
        buckets = layout.bucket_table([{"bucket": {"name": "b", "id": int(bucket_id), "n": 1}}])
        owners = layout.Layout(buckets, None, ring).owners("b", key.encode())
        assert owners == [f"node:{int(partition) + 1}"]


def test_layout() -> None:
    buckets = layout.bucket_table(messages.unpack(golden("033_BucketList", "reply: every rule")))
    ring = messages.unpack(golden("035_Ring", "reply: one member, two partitions"))
    table = messages.decode(functools.partial(layout.Layout, buckets, "frankfurt"), ring)
    assert table.owners("carts", b"k") == list(table.near) == ["127.0.0.1:7400"]


@pytest.mark.parametrize(
    ("policy", "nodes"),
    [
        pytest.param({"n": 2}, [1, 2], id="unchanged"),
        pytest.param({"n": 1, "keyspace": 17}, [1], id="unshared and unchanged"),
        pytest.param({"n": 3}, [1, 2, 3, 4], id="a raised n, which the bucket list lacks"),
        pytest.param({"n": 2, "keyspace": 19}, [5, 3], id="by zone"),
        pytest.param({"n": 2, "keyspace": 19, "conflict": "linearizable"}, [5], id="linearizable"),
    ],
)
def test_owners_are_those_of_the_buckets_keyspace(policy: dict[str, Any], nodes: list[int]) -> None:
    ring = {
        "epoch": 2,
        "members": [{"node": n, "client": f"node:{n}", "zone": ""} for n in range(1, 6)],
        "owners": [[1, 2, 3, 4, 5]],
        "keyspaces": [
            {"keyspace": 3, "n": 4, "owners": []},
            {"keyspace": 19, "n": 2, "owners": [[5, 3, 1, 2, 4]]},
        ],
    }
    buckets = layout.bucket_table([{"bucket": {"name": "b", "id": 7} | policy}])
    assert layout.Layout(buckets, None, ring).owners("b", b"k") == [f"node:{n}" for n in nodes]
