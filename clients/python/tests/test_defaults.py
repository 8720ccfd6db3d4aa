"""Answers that must be right without an option, over HTTP and on the command line."""

import http.client
import json
import os
import signal
import stat
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from cartwheel_client import JSON, TEXT, Client
from cartwheel_client.testing import LocalCluster

SETTINGS: dict[str, Any] = {"listen.drain_ms": 0, "ring.partitions": 16}


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalCluster]:
    with LocalCluster(tmp_path_factory.mktemp("nodes"), settings=SETTINGS) as nodes:
        nodes.create_bucket("seats", "--linearizable")
        nodes.create_bucket("bags", "--type=map")
        nodes.create_bucket("latest", "--conflict=lww", "--stamp-on-arrival")
        yield nodes


def connect(nodes: LocalCluster, node: int = 1) -> http.client.HTTPConnection:
    return http.client.HTTPConnection(nodes.http_urls[node - 1].removeprefix("http://"), timeout=60)


def ask(
    connection: http.client.HTTPConnection, request: str, body: Any = None, **headers: str
) -> tuple[int, str]:
    headers = {name.replace("_", "-"): value for name, value in headers.items()}
    method, path = request.split()
    connection.request(method, path, body, {"Content-Type": "application/json", **headers})
    response = connection.getresponse()
    assert response.getheader("Date")
    return response.status, response.read().decode()


@pytest.mark.parametrize("bucket", ["default", "latest"])
def test_one_racer_wins_through_any_node_whatever_its_w(nodes: LocalCluster, bucket: str) -> None:
    def claim(key: int, node: int) -> int:
        request = f"PUT /v1/buckets/{bucket}/keys/seat{key}?w=1"
        return ask(connect(nodes, node), request, str(node), If_None_Match="*")[0]

    with ThreadPoolExecutor(3) as threads:
        for key in range(10):
            statuses = list(threads.map(claim, [key] * 3, [1, 2, 3]))
            assert sorted(statuses) == [204, 412, 412]
            read = ask(connect(nodes), f"GET /v1/buckets/{bucket}/keys/seat{key}?r=all")
            assert read == (200, str(statuses.index(204) + 1))


@pytest.mark.parametrize(
    ("request_line", "body", "cause"),
    [
        (
            "POST /v1/transactions",
            '{"items": [{"bucket": "seats", "key": "12a", "put": "bob", "if_value": null}]}',
            "`if_value` is null",
        ),
        (
            "POST /v1/transactions",
            '{"items": [{"bucket": "seats", "key": "12a", "put": null}]}',
            "`put` is null",
        ),
        ("POST /v1/buckets/bags/keys/a", '{"increment": {"n": 1, "n": 2}}', "is repeated"),
        ("POST /v1/buckets/bags/keys/a", '{"set": {"n": 1}, "remove": null}', "`remove` is null"),
        ("POST /api/v1/buckets", '{"name": "new", "ttl": null}', "`ttl` is null"),
        ("POST /api/v1/buckets", '{"name": "new", "ttl": "1h", "ttl": "2h"}', "is repeated"),
        ("POST /api/v1/buckets/bags/update", '{"quota": null}', "`quota` is null"),
        ("POST /api/v1/buckets/bags/update", '{"ttl": "30M"}', "30 minutes or 30 months"),
    ],
)
def test_a_null_or_a_repeated_member_is_refused_by_name(
    nodes: LocalCluster, request_line: str, body: str, cause: str
) -> None:
    status, text = ask(connect(nodes), request_line, body)
    assert (status, cause in text) == (400, True), text


def test_json_keeps_its_types_in_a_map(nodes: LocalCluster) -> None:
    fields = {"zip": "12345", "qty": 12345, "name": "ada", "quoted": '"a"', "none": None}
    web = connect(nodes)
    assert ask(web, "POST /v1/buckets/bags/keys/web", json.dumps({"set": fields}))[0] == 200
    with Client(nodes.endpoints) as client:
        client.bucket("bags", codec=JSON).map("python").update(set=fields)
        for key in ("web", "python"):
            assert client.bucket("bags", codec=JSON).map(key).get() == fields
            read = ask(web, f"GET /v1/buckets/bags/keys/{key}?format=json")[1]
            assert json.loads(read)["values"] == fields
        assert client.bucket("bags", codec=TEXT).map("web").get()["zip"] == "12345"
    nodes.create_bucket("copies", "--type=map")
    nodes.run("import", "copies", "-", stdin=nodes.run("export", "bags", "-"))
    copy = ask(web, "GET /v1/buckets/copies/keys/web?format=json")[1]
    assert json.loads(copy)["values"] == fields


def test_a_string_of_a_transaction_stays_a_string(nodes: LocalCluster) -> None:
    body = json.dumps({"items": [{"bucket": "seats", "key": "zip", "put": "12345"}]})
    assert ask(connect(nodes), "POST /v1/transactions", body)[0] == 200
    with Client(nodes.endpoints) as client:
        assert client.bucket("seats", codec=JSON).get("zip").value() == "12345"


def test_a_refusal_leaves_the_connection_usable_or_says_that_it_closes(nodes: LocalCluster) -> None:
    def late_body() -> Iterator[bytes]:
        time.sleep(0.05)
        yield b"{}"

    web = connect(nodes)
    for _ in range(3):
        assert ask(web, "POST /v1/buckets/missing/keys/a", late_body())[0] == 404
        assert ask(web, "GET /health/live")[0] == 200
    assert ask(web, "POST /v1/transactions", b" " * 30_000_000)[0] == 413
    assert ask(web, "GET /health/live")[0] == 200


@pytest.mark.parametrize("path", ["/metrics", "/health/cluster"])
def test_a_foreign_host_is_served_to_a_scraper_only(nodes: LocalCluster, path: str) -> None:
    host = {"Host": "other.example"}
    assert ask(connect(nodes), f"GET {path}", **host)[0] == 200
    assert ask(connect(nodes), f"GET {path}", Accept_Language="en", **host)[0] == 403


def test_an_export_is_private_and_never_a_directory_by_mistake(
    nodes: LocalCluster, tmp_path: Path
) -> None:
    nodes.run("put", "latest", "a/b", "secret")
    mask = os.umask(0o022)
    try:
        for name in ("out.jsonl", "tree"):
            nodes.run("export", "latest", str(tmp_path / name))
    finally:
        os.umask(mask)
    assert {stat.S_IMODE(path.stat().st_mode) & 0o077 for path in tmp_path.rglob("*")} == {0}
    with pytest.raises(RuntimeError, match=r"write .*out\.csv/ for a directory"):
        nodes.run("export", "latest", str(tmp_path / "out.csv"))


def test_the_siblings_that_get_prints_are_not_stored_as_one_value(nodes: LocalCluster) -> None:
    for value in ("one", "two"):
        nodes.run("put", "default", "both", value)
    with pytest.raises(RuntimeError, match="list of siblings"):
        nodes.run("put", "default", "both", stdin=nodes.run("get", "default", "both"))


def test_the_report_of_get_is_not_stored_as_a_value(nodes: LocalCluster) -> None:
    nodes.run("put", "latest", "reported", "value")
    report = nodes.run("get", "latest", "reported", "-o", "json")
    with pytest.raises(RuntimeError, match="a report of `get -o json`"):
        nodes.run("put", "latest", "reported", stdin=report)


def test_a_misspelt_variable_is_refused(nodes: LocalCluster) -> None:
    config = next(nodes.directory.rglob("node-1/*.toml"))
    command = [nodes.program, "check-config", str(config)]
    environment = {"CARTWHEEL_SERVICE_HOST": "10.0.0.1", "CARTWHEEL_MEMORY_BUDGET": "1GiB"}
    ran = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert (ran.returncode, "rename it to CARTWHEEL_MEMORY__BUDGET" in ran.stderr) == (2, True)


def test_a_node_outlives_sighup(nodes: LocalCluster) -> None:
    os.kill(nodes._running[1], signal.SIGHUP)
    log, deadline = nodes.directory / "node-1/log", time.monotonic() + 20
    while "SIGHUP" not in log.read_text():
        assert time.monotonic() < deadline
        time.sleep(0.05)
    assert ask(connect(nodes), "GET /health/ready")[0] == 200


def test_a_partial_list_and_a_truncation_without_a_member_are_errors(tmp_path: Path) -> None:
    with LocalCluster(tmp_path, settings=SETTINGS) as nodes:
        nodes.run("put", "default", "kept", "value")
        nodes.kill(3)
        with pytest.raises(RuntimeError, match="node-3 may be cut off"):
            nodes.run("bucket", "truncate", "default", "--yes")
        assert nodes.run("get", "default", "kept") == "value"
        nodes.run("bucket", "truncate", "default", "--yes", "--force")
        nodes.kill(2)
        assert ask(connect(nodes), "GET /v1/buckets/default/keys")[0] == 503
        status, page = ask(connect(nodes), "GET /v1/buckets/default/keys?partial=true")
        assert (status, len(json.loads(page)["incomplete"])) == (200, 16)
