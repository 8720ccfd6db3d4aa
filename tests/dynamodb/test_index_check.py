"""`cartwheel index check`."""

import json
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest
from cartwheel_client.testing import LocalCluster

from sdk import SMALL_CLUSTER, connect, create_table, item, put, query_index, scan, url_of
from wire import eventually


@pytest.fixture
def node(tmp_path):
    with LocalCluster(tmp_path, nodes=1, settings=SMALL_CLUSTER) as node:
        yield node


def check(node, table, *options):
    """The exit code, and the items, the missing, the repaired and the stale entries of the table's index."""
    command = [node.program, "index", "check", table, "-o", "json", f"--endpoint={node.endpoints[0]}", *options]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120)
    assert done.stdout, done.stderr
    [counts] = json.loads(done.stdout)
    return done.returncode, [counts[name] for name in ("items", "missing", "repaired", "stale")]


def test_a_check_counts_missing_and_stale_entries_and_a_repair_waits_for_the_indexer(node):
    client = connect(url_of(node))
    table = create_table(client)
    put(client, table, item("plain"), *[item(key, color="red") for key in range(40)])
    assert check(node, table) == (0, [40, 0, 0, 0])

    node.run("jobs", "pause", "index")
    eventually(lambda: re.search(r"\bindex\W+paused\b", node.run("jobs", "-o", "table")))
    blue = [item(key, color="blue") for key in (0, 1, "new")]
    node.run("import", table, "-", stdin="".join(json.dumps({"Item": one}) + "\n" for one in blue))
    assert check(node, table) == (3, [41, 3, 0, 2])

    def versions():
        keys = json.loads(node.run("list", table, "-o", "json"))["keys"]
        [key] = [key for key in keys if str(key).endswith(":new/")]
        return json.loads(node.run("get", table, key, "-o", "json"))["version"]

    items, before = scan(client, table), versions()
    with ThreadPoolExecutor() as pool:
        repair = pool.submit(check, node, table, "--repair")
        eventually(lambda: versions() != before)
        assert query_index(client, table, "blue") == [] and not repair.done()
        node.run("jobs", "resume", "index")
        assert repair.result() == (0, [41, 3, 3, 2])
    assert query_index(client, table, "blue") == blue
    assert scan(client, table) == items


def test_concurrent_writes_cause_no_alarm(node):
    client = connect(url_of(node))
    table = create_table(client)
    put(client, table, *[item(key, color="red") for key in range(20)])
    with ThreadPoolExecutor() as pool:
        checks = pool.submit(lambda: [check(node, table) for _ in range(2)])
        serial = 0
        while not checks.done():
            serial += 1
            put(client, table, item(serial % 20, color=f"color-{serial % 3}"))
        assert checks.result() == [(0, [20, 0, 0, 0])] * 2


def test_a_bucket_that_is_no_table_is_refused(node):
    with pytest.raises(RuntimeError, match="no DynamoDB table"):
        node.run("index", "check", "default")
