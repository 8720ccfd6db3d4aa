import contextlib
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from fake_node import FakeNode
from secure_node import SecureNode
from support import PATIENT, Connect, OverAsyncio

from cartwheel_client import Client


@pytest.fixture(params=[Client, OverAsyncio], ids=["blocking", "asyncio"])
def connect(request: pytest.FixtureRequest) -> Iterator[Connect]:
    """Makes clients, once with each transport."""
    with contextlib.ExitStack() as clients:

        def make(endpoints: Any, **settings: Any) -> Client:
            client: Client = request.param(endpoints, **(PATIENT | settings))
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
def secure_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SecureNode]:
    with SecureNode(tmp_path_factory.mktemp("secure")) as node:
        yield node
