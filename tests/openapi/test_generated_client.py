"""A client that openapi-python-client generates from a node's OpenAPI document."""

import base64
import importlib
import io
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from cartwheel_client.testing import LocalCluster

BINARY = bytes(range(256))


class Api:
    """Calls the generated functions. Their modules exist only while the tests run."""

    def __init__(self, url: str) -> None:
        self.client = self.module("client").Client(url, httpx_args={"trust_env": False})

    @staticmethod
    def module(name: str) -> Any:
        return importlib.import_module(f"generated.{name}")

    def call(self, operation: str, *path: str, **options: object) -> Any:
        function = self.module(f"api.default.{operation}").sync_detailed
        return function(*path, client=self.client, **options)

    def get(self, key: str, **options: object) -> Any:
        return self.call("get_key", "default", key, timeout_ms=60_000, **options)

    def put(self, key: str, value: bytes, bucket: str = "default", **options: object) -> None:
        body = self.module("types").File(io.BytesIO(value))
        response = self.call("put_key", bucket, key, body=body, timeout_ms=60_000, **options)
        assert response.status_code == 204, response.content


@pytest.fixture(scope="module")
def url(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    # A node with HTTP clients would wait for proxies before it stops.
    settings = {"listen.drain_ms": 0}
    with LocalCluster(tmp_path_factory.mktemp("cluster"), nodes=1, settings=settings) as cluster:
        cluster.create_bucket("files", "--ordered")
        yield cluster.http_urls[0]


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("client")


@pytest.fixture(scope="module")
def generation(url: str, folder: Path) -> "subprocess.CompletedProcess[str]":
    # The default hooks only format the code.
    (folder / "config.yml").write_text("post_hooks: []")
    command = [str(Path(sys.executable).with_name("openapi-python-client")), "generate"]
    command += [f"--url={url}/api/v1/openapi.json", "--config=config.yml", "--fail-on-warning"]
    command += ["--meta=none", "--output-path=generated"]
    environment = os.environ | {"no_proxy": "*"}
    return subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True)


@pytest.fixture(scope="module")
def api(url: str, folder: Path, generation: object) -> Iterator[Api]:
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(folder)
        api = Api(url)
        with api.client:
            yield api


def test_the_generator_skips_no_operation_and_no_schema(
    generation: "subprocess.CompletedProcess[str]",
) -> None:
    assert generation.returncode == 0, generation.stdout + generation.stderr


def test_a_binary_value_is_written_and_read(api: Api) -> None:
    assert api.get("a//b").parsed.title == "NotFound"
    api.put("a//b", BINARY)
    read = api.get("a//b")
    assert read.parsed.payload.read() == BINARY
    assert api.get("a//b", if_none_match=read.headers["ETag"]).status_code == 304


def test_siblings_are_read_and_resolved(api: Api) -> None:
    api.put("cart", BINARY)
    api.put("cart", b"milk")
    read = api.get("cart")
    assert read.status_code == 300
    assert {base64.b64decode(own.value) for own in read.parsed.values} == {BINARY, b"milk"}

    api.put("cart", b"merged", cartwheel_context=read.headers["Cartwheel-Context"])
    assert api.get("cart").parsed.payload.read() == b"merged"


def test_a_value_is_replaced_and_deleted_without_a_context(api: Api) -> None:
    for value in (b"hello", BINARY):
        api.put("motto", value, replace=True)
    assert api.get("motto").parsed.payload.read() == BINARY
    deletes = [api.call("delete_key", "default", "motto") for _ in range(2)]
    assert [delete.headers["Cartwheel-Found"] for delete in deletes] == ["1", "0"]


def test_keys_are_listed_page_by_page(api: Api) -> None:
    keys = ["notes", "photos/boat", "photos/kite"]
    for key in keys:
        api.put(key, BINARY, bucket="files")
    listed, cursor = [], ""
    while cursor is not None:
        page = api.call("list_keys", "files", limit=2, cursor=cursor).parsed
        listed += page.keys
        cursor = page.next_
    assert listed == keys


@pytest.mark.parametrize("operation", ["get_status", "get_cluster", "get_buckets", "get_jobs"])
def test_a_description_of_the_cluster_is_parsed(api: Api, operation: str) -> None:
    response = api.call(operation)
    assert response.status_code == 200
    assert response.parsed
