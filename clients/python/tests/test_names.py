"""Names with several addresses, and addresses that change."""

import contextlib
import select
import socket
import threading
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from fake_node import FakeNode, echo, ignore, refuse
from support import PATIENCE, Connect, eventually

import cartwheel_client as cw
from cartwheel_client._core import names
from cartwheel_client._core.settings import address
from cartwheel_client.testing import LocalCluster

Fake = Callable[..., FakeNode]

NAME = "db.test:7400"


class Dns:
    """A resolver that gives every name the same `addresses`, each with a port of its own."""

    def __init__(self) -> None:
        self.addresses: list[str] = []
        self.lookups = 0
        self.answers = threading.Event()
        self.answers.set()
        self._real = socket.getaddrinfo

    def __call__(self, host: str, *rest: Any) -> list[Any]:
        if host in ("127.0.0.1", "::1"):
            return self._real(host, *rest)
        self.lookups += 1
        assert self.answers.wait(2 * PATIENCE)
        if not (addresses := self.addresses):
            raise socket.gaierror("no such name")
        return [self._real(*address(one), 0, socket.SOCK_STREAM)[0] for one in addresses]


@pytest.fixture
def dns(monkeypatch: pytest.MonkeyPatch) -> Iterator[Dns]:
    monkeypatch.setattr(socket, "getaddrinfo", dns := Dns())
    monkeypatch.setattr(names, "_LOOK_EVERY", 0.05)
    yield dns
    dns.answers.set()


@pytest.fixture
def black_hole() -> Iterator[Callable[[], str]]:
    """Makes IPv6 addresses that drop packets: listeners with a full backlog."""
    with contextlib.ExitStack() as sockets:

        def make() -> str:
            try:
                listener = socket.create_server(("::1", 0), family=socket.AF_INET6, backlog=0)
            except OSError:
                pytest.skip("the machine has no IPv6")
            port = sockets.enter_context(listener).getsockname()[1]
            sockets.enter_context(socket.create_connection(("::1", port), PATIENCE))
            assert select.select([listener], [], [], PATIENCE)[0]
            return f"[::1]:{port}"

        yield make


@pytest.mark.parametrize("machines", [1, 2])
def test_ipv4_connects_while_ipv6_drops_packets(
    connect: Connect, fake: Fake, dns: Dns, black_hole: Callable[[], str], machines: int
) -> None:
    dns.addresses = [black_hole() for _ in range(machines)]
    dns.addresses += [fake(echo).endpoint for _ in range(machines)]
    # A client that waits for an IPv6 address uses up the time of the request.
    bucket = connect(NAME, timeout=PATIENCE, connect_timeout=PATIENCE).bucket("b")
    for _ in range(2 * len(dns.addresses)):
        bucket.get("k")


def test_the_families_alternate_for_a_name_that_is_resolved_at_each_connection(
    connect: Connect,
    fake: Fake,
    dns: Dns,
    black_hole: Callable[[], str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    # The name stands for itself, like that of a discovered member.
    monkeypatch.setattr(names, "_look_up", lambda _: [])
    monkeypatch.setattr(names, "_LOOK_EVERY", 3600)
    # In the resolver's order, the attempts at IPv6 would take longer than the request may.
    dns.addresses = [*[black_hole()] * int(8 * PATIENCE), fake(echo).endpoint]
    connect(NAME, timeout=PATIENCE, connect_timeout=PATIENCE).bucket("b").get("k")


def test_addresses_that_all_fail_end_with_the_timeout(
    connect: Connect, dns: Dns, black_hole: Callable[[], str]
) -> None:
    dns.addresses = [black_hole(), "127.0.0.1:1"]
    with pytest.raises((cw.Unreachable, cw.TimedOut)):
        connect(NAME, timeout=0.4).bucket("b").get("k")


def test_requests_pass_a_frozen_address(connect: Connect, fake: Fake, dns: Dns) -> None:
    frozen, one, two = fake(hello=ignore), fake(echo), fake(echo)
    dns.addresses = [frozen.endpoint, one.endpoint, two.endpoint]
    bucket = connect(NAME, connect_timeout=0.5).bucket("b")
    eventually(lambda: bucket.get("k") and frozen.connections and one.requests and two.requests)


def test_new_addresses_replace_the_old_ones(connect: Connect, fake: Fake, dns: Dns) -> None:
    old, new = fake(echo), fake(echo)
    dns.addresses = [old.endpoint]
    bucket = connect(NAME).bucket("b")
    bucket.get("k")
    dns.addresses = [new.endpoint]
    eventually(lambda: bucket.get("k") and new.requests)
    eventually(lambda: old.resets)


def test_a_request_without_a_live_address_waits_for_a_lookup(
    connect: Connect, fake: Fake, dns: Dns, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(names, "_LOOK_EVERY", 3600)
    dns.addresses = ["127.0.0.1:1"]
    client = connect(NAME)
    with pytest.raises(cw.Unreachable, match=r"db.test:7400 \(127.0.0.1:1\)"):
        client.bucket("b").get("k")
    dns.addresses = [fake(echo).endpoint]
    client._exchange.names._looked -= names._LOOK_PAUSE
    client.bucket("b").get("k")


@pytest.mark.parametrize("hangs", [False, True])
def test_a_lookup_that_fails_or_hangs_keeps_the_addresses(
    connect: Connect, fake: Fake, dns: Dns, hangs: bool
) -> None:
    node = fake(echo)
    dns.addresses = [node.endpoint]
    bucket = connect(NAME).bucket("b")
    bucket.get("k")
    if hangs:
        dns.answers.clear()
    dns.addresses, enough = [], dns.lookups + (1 if hangs else 3)
    eventually(lambda: bucket.get("k") and dns.lookups >= enough)
    node.requests[-1].connection.shutdown(socket.SHUT_RDWR)
    assert bucket.get("k").value() == b"k"


def test_a_name_that_never_resolves_is_reported(connect: Connect, dns: Dns) -> None:
    with pytest.raises(cw.Unreachable, match="no such name"):
        connect(NAME).bucket("b").get("k")


def test_one_address_of_each_family_is_one_endpoint(connect: Connect, fake: Fake, dns: Dns) -> None:
    node = fake(refuse("FixRequest", "UnknownBucket", "b"))
    dns.addresses = ["[::1]:1", node.endpoint]
    with pytest.raises(cw.UnknownBucket) as refused:
        connect(NAME).bucket("b").get("k")
    endpoints = [attempt.endpoint for attempt in refused.value.attempts]
    assert endpoints == [f"{NAME} ([::1]:1, {node.endpoint})"]


def test_tls_verifies_the_name_at_each_address(
    connect: Connect, secure_node: LocalCluster, dns: Dns
) -> None:
    tls = cw.Tls.from_directory(secure_node.directory / "admin")
    for other in ("127.0.0.1:1", "[::1]:1"):
        dns.addresses = [secure_node.endpoints[0], other]
        with pytest.raises(cw.Unreachable, match=r"mismatch.*'db.test'"):
            connect(NAME, tls=tls).bucket("default").get("k")
