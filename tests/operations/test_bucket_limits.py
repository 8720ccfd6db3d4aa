"""Quotas, rate limits, the metrics of buckets and hot keys, over all three protocols."""

import contextlib
import http.client
import json
import re
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from cartwheel_client import BatchError, Client, PutItem, QuotaExceeded, RateLimited
from cartwheel_client.testing import LocalCluster
from wire import Connection, port_of

from documents import OPERATIONS, blocks
from machines import PATIENCE, PROGRAM, eventually

pytestmark = pytest.mark.xdist_group("bucket_limits")

SETTINGS = {"node.shards": 2, "storage.reserve_bytes": 1 << 20, "listen.drain_ms": 0}


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("CARTWHEEL", str(PROGRAM))
        nodes = LocalCluster(tmp_path_factory.mktemp("limits"), settings=SETTINGS)
    with nodes:
        yield nodes


@pytest.fixture
def client(nodes):
    with Client(nodes.endpoints[0], timeout=60, attempt_timeout=30) as client:
        yield client


@pytest.fixture
def redis(nodes):
    with contextlib.closing(Connection(port_of(nodes))) as connection:
        yield connection


def request(nodes, method, path, body=None, headers=None, node=0):
    address = nodes.http_urls[node].removeprefix("http://")
    with contextlib.closing(http.client.HTTPConnection(address, timeout=PATIENCE)) as connection:
        connection.request(method, path, body, headers or {})
        response = connection.getresponse()
        response.text = response.read().decode()
        return response


def metric(nodes, name, node=0, **labels):
    text = request(nodes, "GET", "/metrics", node=node).text
    series = re.findall(rf"^cartwheel_bucket_{name}\{{(.*)\}} (.*)", text, re.M)
    return sum(float(value) for own, value in series if labels.items() <= set(re.findall(r'(\w+)="(.*?)"', own)))


def is_over_quota(nodes, bucket):
    """Whether all nodes think so: each owner applies the quota by its own survey."""
    return all(
        metric(nodes, "bytes", node, bucket=bucket) > metric(nodes, "quota_bytes", node, bucket=bucket) > 0
        for node in range(len(nodes.http_urls))
    )


def until(condition):
    def check():
        assert condition()

    eventually(check)


def test_the_commands_of_the_guide_run(nodes):
    for script in blocks(OPERATIONS, "quotas-and-rate-limits") + blocks(OPERATIONS, "find-hot-keys"):
        for command in script.splitlines():
            nodes.run(*command.split()[1:], "--timeout=60s")
    until(lambda: metric(nodes, "quota_bytes", bucket="uploads") == 20 << 30)


def test_a_bucket_over_its_quota_refuses_puts_until_keys_are_deleted(nodes, client, redis):
    small = client.create_bucket("small", linearizable=True, quota_bytes=100_000, redis_database=0)
    until(lambda: redis("HSET hash a 1 b 2") == 2)
    small.put("large", bytes(300_000))
    until(lambda: is_over_quota(nodes, "small"))
    until(lambda: str(redis("APPEND more 1")).startswith("OOM"))
    with pytest.raises(QuotaExceeded):
        small.put("more", bytes(10_000))
    assert request(nodes, "PUT", "/v1/buckets/small/keys/more", bytes(10_000)).status == 507
    client.bucket("default").put("more", b"1")

    def health():
        health = json.loads(request(nodes, "GET", "/health/cluster").text)
        return health["verdict"], {notice["kind"] for notice in health["notices"]}

    until(lambda: health() == ("healthy", {"over_quota"}))
    until(lambda: metric(nodes, "errors_total", bucket="small", cause="quota") == 3)
    assert metric(nodes, "bytes", bucket="small") > metric(nodes, "quota_bytes", bucket="small") == 100_000

    assert [str(reply)[:3] for reply in redis.pipeline("HLEN hash", "HSET hash c 3")] == ["2", "OOM"]
    assert redis.pipeline("HGET hash a", "HDEL hash a", "EXPIRE hash 1000", "DEL hash") == [b"1", 1, 1, 1]
    assert redis("GETEX missing EX 100") == "$-1"
    assert small.delete("large")
    until(lambda: redis("SET another 1") == "OK")


def test_a_rate_limit_slows_only_its_own_bucket(nodes, client, redis):
    slow = client.create_bucket("slow", conflict="lww", rate_limit=2, redis_database=1)
    keys = [f"key-{number}" for number in range(200)]
    with Client(nodes.endpoints[0], timeout=60, retries=0) as impatient:
        with pytest.raises(BatchError) as batch:
            impatient.bucket("slow").get_many(keys)
        assert 100 < sum(isinstance(outcome, RateLimited) for outcome in batch.value.outcomes) < 200
        impatient.bucket("default").get_many(keys)

    responses = (request(nodes, "GET", f"/v1/buckets/slow/keys/{key}") for key in keys)
    assert next(response for response in responses if response.status == 429).getheader("Retry-After")

    # Both clients wait. A busy machine can only make these requests take longer.
    began = time.monotonic()
    assert redis("SELECT 1") == "OK"
    assert [redis(["GET", key]) for key in keys[:4]] == ["$-1"] * 4
    slow.get_many(keys[:3])
    assert time.monotonic() - began > 2
    until(lambda: metric(nodes, "errors_total", bucket="slow", cause="rate_limit") > 100)
    assert metric(nodes, "errors_total", bucket="default", cause="rate_limit") == 0


def test_a_page_of_redis_keys_takes_one_token(nodes, client, redis):
    listed = client.create_bucket("listed", conflict="lww", redis_database=2)
    listed.put_many([PutItem(str(number), b"value") for number in range(100)])
    nodes.run("bucket", "update", "listed", "--rate-limit=5", "--timeout=60s")
    assert redis("SELECT 2") == "OK"
    until(lambda: redis("DBSIZE") == 100)


def test_the_metrics_count_the_requests_and_keys_of_a_bucket(nodes, client):
    nodes.create_bucket("counted", "--quota=1GB")
    counted = client.bucket("counted")
    counted.put_many([PutItem(key, b"value") for key in "abc"], w="all")
    counted.get("a")
    request(nodes, "GET", "/v1/buckets/counted/keys/b")
    until(lambda: metric(nodes, "keys", bucket="counted") == 3)
    until(lambda: metric(nodes, "requests_total", bucket="counted", kind="read") == 2)
    assert metric(nodes, "requests_total", bucket="counted", kind="write") == 3


def test_top_names_the_hottest_key(nodes, client):
    def check():
        with ThreadPoolExecutor() as pool:
            top = pool.submit(nodes.run, "top", "default", "--limit=1", "--timeout=60s", "-o", "json")
            while not top.done():
                client.bucket("default").get_many(["hot"] * 10 + ["cold"])
                time.sleep(0.01)
        keys = json.loads(top.result())["keys"]
        assert [(key["bucket"], key["key"], key["writes_per_second"]) for key in keys] == [("default", "hot", 0)]
        assert keys[0]["reads_per_second"] > 0

    eventually(check)


def test_top_names_a_node_that_does_not_reply(tmp_path, monkeypatch):
    monkeypatch.setenv("CARTWHEEL", str(PROGRAM))
    with LocalCluster(tmp_path, settings=SETTINGS) as nodes:
        nodes.kill(3)
        assert json.loads(nodes.run("top", "--timeout=60s", "-o", "json"))["missing_nodes"] == [3]


def test_large_values_are_counted_exactly_and_a_renewal_passes_the_quota(nodes, client):
    large = client.create_bucket("large", linearizable=True)
    for number in range(10):
        large.put(str(number), bytes(99_999))
    large.put("lock", b"holder")
    nodes.run("bucket", "update", "large", "--quota=1kB", "--timeout=60s")
    until(lambda: metric(nodes, "quota_bytes", bucket="large") and metric(nodes, "bytes", bucket="large") == 1_000_010)
    until(lambda: is_over_quota(nodes, "large"))
    version = large.put("lock", b"holder", if_value=b"holder").version
    renewal = request(nodes, "PUT", "/v1/buckets/large/keys/lock?ttl=1h", b"holder", {"If-Match": f'"{version}"'})
    assert renewal.status < 300
    with pytest.raises(QuotaExceeded):
        large.put("lock", bytes(1000), if_value=b"holder")


def test_a_delete_that_reads_first_takes_one_token(nodes, client):
    client.create_bucket("single", rate_limit=1).put("key", b"value")

    def is_deleted():
        return request(nodes, "DELETE", "/v1/buckets/single/keys/key").status < 300

    until(is_deleted)


def test_an_export_waits_for_the_rate_limit_and_a_restore_sets_it_last(nodes, client, tmp_path):
    def run(*words):
        return nodes.run(*map(str, words), "--timeout=60s")

    client.create_bucket("source").put_many([PutItem(str(number), b"value") for number in range(100)])
    run("bucket", "update", "source", "--rate-limit=20")
    run("export", "source", tmp_path / "export", f"--endpoint={nodes.endpoints[0]}")
    assert len(list((tmp_path / "export").iterdir())) == 100
    run("bucket", "update", "source", "--rate-limit=1")
    run("backup", "create", tmp_path / "backups")
    run("restore", tmp_path / "backups", "--bucket=source", "--as=copy")
    assert metric(nodes, "errors_total", bucket="copy", cause="rate_limit") == 0
    until(lambda: re.search("copy.*rate_limit=1", run("bucket", "list")))
