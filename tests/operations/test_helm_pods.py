"""The tasks of deploy/README.md, on real nodes that run with the chart's files, commands and probes."""

import contextlib

import pytest

from chart import LEAST, needs_helm
from machines import eventually
from pods import Release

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
