"""Pytest fixtures for tests against a real local cluster."""

import secrets
from collections.abc import Iterator

import pytest

from .client import Client
from .testing import LocalCluster


@pytest.fixture(scope="session")
def cartwheel_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalCluster]:
    """Three nodes, shared by all tests."""
    with LocalCluster(tmp_path_factory.mktemp("cartwheel")) as cluster:
        yield cluster


@pytest.fixture
def cartwheel(cartwheel_cluster: LocalCluster) -> Iterator[Client]:
    """A blocking client of the cluster, with timeouts for a busy machine."""
    endpoints = cartwheel_cluster.endpoints
    with Client(endpoints, timeout=30, attempt_timeout=10, connect_timeout=10) as client:
        yield client


@pytest.fixture
def cartwheel_bucket(cartwheel_cluster: LocalCluster) -> str:
    """The name of a new, empty bucket with the default policy."""
    name = f"test-{secrets.token_hex(6)}"
    cartwheel_cluster.create_bucket(name)
    return name
