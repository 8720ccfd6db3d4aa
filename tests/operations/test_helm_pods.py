"""The tasks of deploy/README.md, on real nodes that run with the chart's files, commands and probes."""

import contextlib
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from cartwheel_client import Client, Error

from chart import LEAST, needs_helm
from machines import CLIENT, PATIENCE, eventually
from pods import Release, request

pytestmark = needs_helm


@pytest.fixture
def release(site):
    with contextlib.closing(Release(site)) as release:
        yield release


def values(founders, nodes):
    return {"cluster": LEAST["cluster"] | {"founders": founders}, "nodes": [{"id": node} for node in nodes]}


def assert_restarted(pod, probes):
    assert len(pod.exit_codes) > 1 or (pod.exit_codes and pod.probes >= probes)


def test_a_sole_founder_becomes_ready_restarts_and_grows(release):
    release.upgrade(values([1], [1]))
    eventually(release.assert_ready)
    release.exec("put default greeting hello --timeout 60000")
    release.nodes[1].process.kill()
    eventually(lambda: assert_restarted(release.nodes[1], probes=1))
    eventually(release.assert_ready)

    release.upgrade(values([1], [1, 2, 3]))
    eventually(lambda: release.exec("cluster join 2"))
    eventually(lambda: release.exec("cluster join 3"))
    eventually(lambda: release.exec("cluster commit"))
    eventually(release.assert_ready)
    assert eventually(lambda: release.exec("get default greeting")) == "hello"


def test_a_sole_founder_finishes_an_interrupted_founding(release):
    (release.site.machine(1) / "data/node-1").mkdir(parents=True)
    release.upgrade(values([1], [1]))
    pod = release.nodes[1]

    def assert_started():
        assert pod.is_ready or pod.exit_codes

    eventually(assert_started)
    release.assert_ready()


def test_a_wiped_founder_with_its_first_command_founds_no_second_cluster(release):
    release.upgrade(values([1], [1]))
    eventually(release.assert_ready)
    release.upgrade(values([1], [1, 2]))
    pod = release.nodes[1]
    (pod.root / "data/node-1").rename(pod.root / "lost")
    pod.process.kill()
    eventually(lambda: assert_restarted(pod, probes=2))
    log = (pod.root / "log").read_text()
    assert log.count("has founded a cluster") == 1
    assert "--bootstrap founds a new cluster" not in log


def http_load(release, stop):
    """Writes and reads through each ready pod in turn, and returns the failures."""
    failures, count = [], 0
    while not stop.wait(0.05):
        count += 1
        path = f"/v1/buckets/default/keys/http-{count}?timeout_ms=60000"
        for method, body in (("PUT", b"value"), ("GET", None)):
            hosts = release.ready_hosts()
            assert hosts, "no pod is ready"
            host = hosts[count % len(hosts)]
            status, text = request(host, release.tls, method, path, body)
            if status not in (200, 201, 204):
                failures.append((host, method, status, text))
    assert count > 0
    return failures


def native_load(release, stop):
    """Like `http_load`, through the headless Service, which also names the pods that are not ready."""
    failures, count = [], 0
    endpoints = [f"{pod.host}:{CLIENT}" for pod in release.nodes.values()]
    with Client(endpoints, tls=release.tls, timeout=PATIENCE, attempt_timeout=20, connect_timeout=20) as client:
        bucket = client.bucket("default")
        while not stop.wait(0.05):
            count += 1
            try:
                bucket.put(f"native-{count}", b"value")
                assert b"value" in bucket.get(f"native-{count}").values
            except Error as error:
                failures.append(error)
    assert count > 0
    return failures


def test_a_shrink_from_five_to_three_under_load_fails_no_request(release):
    five, stop = [1, 2, 3, 4, 5], threading.Event()
    release.upgrade(values(five, five))
    eventually(release.assert_ready)
    eventually(lambda: release.exec("health"))
    with ThreadPoolExecutor() as threads:
        loads = [threads.submit(load, release, stop) for load in (http_load, native_load)]
        try:
            for command in ("cluster leave 4", "cluster leave 5", "cluster commit --wait"):
                release.exec(command)
            # Kubernetes restarts a decommissioned node until the operator removes its pod.
            eventually(lambda: assert_restarted(release.nodes[4], probes=3))
            eventually(lambda: assert_restarted(release.nodes[5], probes=3))
            release.upgrade(values(five, [1, 2, 3]))
            eventually(lambda: release.exec("health"))
        finally:
            stop.set()
        assert [load.result() for load in loads] == [[], []]
