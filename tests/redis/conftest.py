import contextlib
import os
from pathlib import Path

import pytest
from cartwheel_client.testing import LocalCluster

from wire import Connection, eventually, port_of

os.environ.setdefault("CARTWHEEL", str(Path(__file__).resolve().parents[2] / "target/debug/cartwheel"))


@pytest.fixture(scope="session")
def cluster(tmp_path_factory):
    """Database 1 is last-writer-wins, and 2 has a change feed and may be flushed."""
    settings = {"listen.drain_ms": 0}
    with LocalCluster(tmp_path_factory.mktemp("cluster"), settings=settings) as cluster:
        cluster.create_bucket("cache", "--conflict=lww", "--redis-database=1")
        cluster.create_bucket("fed", "--linearizable", "--feed", "--redis-database=2")
        for node in (1, 2, 3):
            with contextlib.closing(Connection(port_of(cluster, node))) as connection:
                eventually(lambda: connection("SET ready 1") == "OK")
        yield cluster


@pytest.fixture
def dial():
    with contextlib.ExitStack() as stack:
        yield lambda *arguments: stack.enter_context(contextlib.closing(Connection(*arguments)))


@pytest.fixture
def connect(cluster, dial):
    def connect(node=1, database=0):
        connection = dial(port_of(cluster, node))
        assert connection(["SELECT", database]) == "OK"
        return connection

    return connect
