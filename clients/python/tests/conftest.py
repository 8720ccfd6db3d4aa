import contextlib
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from fake_node import FakeNode
from support import PASSWORD, PATIENT, Connect, OverAsyncio

from cartwheel_client import Bucket, Client
from cartwheel_client.testing import LocalCluster


@pytest.fixture(params=[Client, OverAsyncio], ids=["blocking", "asyncio"])
def connect(request: pytest.FixtureRequest) -> Iterator[Connect]:
    """Makes clients, once with each transport."""
    # A script expects no hedges or pings, which a busy machine would cause.
    defaults = PATIENT | {"hedging": "fake" not in request.fixturenames}
    with contextlib.ExitStack() as clients:

        def make(endpoints: Any, **settings: Any) -> Client:
            client: Client = request.param(endpoints, **(defaults | settings))
            return clients.enter_context(client)

        yield make


@pytest.fixture
def fake() -> Iterator[Callable[..., FakeNode]]:
    with contextlib.ExitStack() as nodes:
        yield lambda *script, **settings: nodes.enter_context(FakeNode(*script, **settings))


@pytest.fixture
def key(request: pytest.FixtureRequest) -> str:
    """A key that no other test uses."""
    return str(request.node.nodeid)


@pytest.fixture(scope="session")
def exact(cartwheel_cluster: LocalCluster) -> Iterator[Bucket[bytes]]:
    """The linearizable bucket `exact`."""
    cartwheel_cluster.create_bucket("exact", "--linearizable")
    with Client(cartwheel_cluster.endpoints, **PATIENT) as client:
        yield client.bucket("exact")


@pytest.fixture(scope="session")
def secure_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalCluster]:
    """Has the user `shop`, who may write `default`, with a password, and `ca-only/ca.crt`."""
    with LocalCluster(tmp_path_factory.mktemp("secure"), nodes=1, tls=True) as node:
        node.run("user", "add", "shop", "--role=write", "--bucket=default", stdin=PASSWORD)
        (node.directory / "ca-only").mkdir()
        (node.directory / "ca-only" / "ca.crt").symlink_to(node.directory / "admin" / "ca.crt")
        yield node
