"""Endpoints at which a node of another cluster replies."""

from collections.abc import Callable

import pytest
from fake_node import CLUSTER, FakeNode, Received, echo, hang_up, refuse, stored
from support import Connect

import cartwheel_client as cw

Fake = Callable[..., FakeNode]

OTHER = bytes([8] * 16)


def test_a_client_keeps_its_first_cluster(connect: Connect, fake: Fake) -> None:
    node = fake(echo, hang_up, echo)
    bucket = connect(node.endpoint).bucket("b")
    bucket.get("k")
    welcome, named = fake(cluster=OTHER).hello, []

    def stranger(hello: Received) -> None:
        named.append(hello.body["cluster"])
        welcome(hello)

    node.hello = stranger
    with pytest.raises(cw.WrongCluster, match=f"is cluster {OTHER.hex()}, not {CLUSTER.hex()}"):
        bucket.get("k")
    assert set(named) == {CLUSTER}
    assert len(node.requests) == 2


def test_no_write_goes_to_another_cluster(
    connect: Connect, fake: Fake, caplog: pytest.LogCaptureFixture
) -> None:
    nodes = [fake(stored), fake(stored, cluster=OTHER)]
    bucket = connect([node.endpoint for node in nodes], retries=0).bucket("b")
    for _ in range(20):
        bucket.put("k", b"v")
    assert sorted(len(node.requests) for node in nodes) == [0, 20]
    assert caplog.text.count("counts as down") == 1


def test_an_outage_is_worth_a_retry_although_one_endpoint_belongs_to_another_cluster(
    connect: Connect, fake: Fake
) -> None:
    down = fake(hello=hang_up)
    stranger = fake(hello=refuse("NotAllowed", "WrongCluster", CLUSTER.hex(), OTHER.hex()))
    with pytest.raises(cw.Unreachable, match="WrongCluster"):
        connect([down.endpoint, stranger.endpoint], cluster=CLUSTER.hex()).bucket("b").get("k")


def test_a_url_names_the_cluster(fake: Fake) -> None:
    url = f"cartwheel://{fake(echo, cluster=OTHER).endpoint}?cluster="
    with cw.Client.from_url(url + CLUSTER.hex()) as client, pytest.raises(cw.WrongCluster):
        client.bucket("b").get("k")
    with pytest.raises(ValueError, match="32 hex digits"):
        cw.Client.from_url(url + "07")
