"""The buckets that only the nodes may write."""

import json
import socket
import urllib.error
import urllib.request
from urllib.parse import quote

import pytest
from cartwheel_client.testing import LocalCluster

from sdk import SMALL_CLUSTER, connect, create_table, item, put, url_of
from wire import eventually


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    """Has an index entry, the tags of a table, and a script."""
    with LocalCluster(tmp_path_factory.mktemp("node"), nodes=1, settings=SMALL_CLUSTER) as node:
        client = connect(url_of(node))
        put(client, create_table(client, Tags=[{"Key": "team", "Value": "shop"}]), item("a", color="red"))
        host, _, port = node.endpoints[0].rpartition(":")
        with socket.create_connection((host, int(port) + 3), timeout=60) as redis:
            redis.sendall(b'SCRIPT LOAD "return 1"\r\n')
            assert redis.recv(1) == b"$"
        yield node


def refusal_of_command(node, *words, stdin=""):
    try:
        node.run(*words, stdin=stdin)
    except RuntimeError as error:
        return str(error).partition("exited with")[2]
    return ""


def refusal_of_request(node, method, path, body=None):
    request = urllib.request.Request(f"{node.http_urls[0]}/v1/{path}", body and json.dumps(body).encode())
    request.method = method
    request.add_header("Content-Type", "application/json")
    try:
        urllib.request.urlopen(request, timeout=60).close()
    except urllib.error.HTTPError as error:
        with error:
            return error.read().decode()
    return ""


@pytest.mark.parametrize(("name", "prefix"), [("@indexes", ""), ("@tables", "tags/"), ("@scripts", "loaded/")])
def test_a_client_may_read_a_bucket_of_the_nodes_and_not_write_it(node, name, prefix):
    names = [bucket["name"] for bucket in json.loads(node.run("bucket", "list", "-o", "json"))]
    [bucket] = [one for one in names if one.startswith(name)]

    def records():
        lines = map(json.loads, node.run("export", bucket, "-").splitlines())
        return [line for line in lines if line["key"].startswith(prefix)]

    before = eventually(records)
    key = before[0]["key"]
    path = f"buckets/{quote(bucket)}/keys/{quote(key, safe='')}"
    assert refusal_of_request(node, "GET", path) == ""
    new = f"{prefix}new/key"
    # An argument can't have the zero byte of an index entry's key.
    doomed = [f"--prefix={key.partition('/')[0]}/", "--yes"] if "\0" in key else [key]
    transaction = {"items": [{"bucket": bucket, "key": key, "put": "1"}]}
    refusals = {
        "put": refusal_of_command(node, "put", bucket, new, "1"),
        "transact": refusal_of_command(node, "transact", "--", "delete", bucket, new),
        "import": refusal_of_command(node, "import", bucket, "-", stdin=json.dumps({"key": new, "value": "1"})),
        "PUT": refusal_of_request(node, "PUT", path, 1),
        "POST": refusal_of_request(node, "POST", "transactions", transaction),
        "delete": refusal_of_command(node, "delete", bucket, *doomed),
        "DELETE": refusal_of_request(node, "DELETE", path),
    }
    assert {write: text for write, text in refusals.items() if "nodes" not in text} == {}
    assert records() == before
