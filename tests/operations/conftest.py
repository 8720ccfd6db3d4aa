import contextlib
import shutil
import sys

import pytest

from machines import PROGRAM, Site

LONGEST = ("test_data_centres", "test_helm_pods", "test_members", "test_proxies")


@pytest.fixture(scope="session")
def new_site(tmp_path_factory):
    """A function that makes a site for a `with` block."""
    if sys.platform != "linux":
        pytest.skip("only Linux has all of 127.0.0.0/8")
    for tool in ("curl", "openssl"):
        if not shutil.which(tool):
            pytest.skip(f"{tool} is not installed")
    assert PROGRAM.exists(), f"there is no {PROGRAM}: build it, or name the program in CARTWHEEL"
    return lambda: contextlib.closing(Site(tmp_path_factory.mktemp("site")))


@pytest.fixture
def site(new_site):
    """Machines without a cluster."""
    with new_site() as site:
        yield site


@pytest.fixture(scope="session")
def shared_site(new_site):
    with new_site() as site:
        yield site


@pytest.fixture(scope="session")
def cluster(shared_site):
    """The three nodes of "Create a cluster", which each test leaves healthy."""
    # Many nodes share the cores, so they pause as SICK_NODES.md describes, which has this remedy.
    shared_site.env["CARTWHEEL_COORDINATION__SILENT_MS"] = "20000"
    shared_site.create_cluster()
    return shared_site


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    """The tests of a file that use `cluster` run in one process, so that they start only one."""
    for item in items:
        if "cluster" in item.fixturenames:
            item.add_marker(pytest.mark.xdist_group(item.path.stem))
    # The longest tests start first.
    items.sort(key=lambda item: item.path.stem not in LONGEST)
