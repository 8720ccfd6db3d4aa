import shutil
import sys

import pytest

from machines import PROGRAM, Site


def new_site(tmp_path_factory):
    if sys.platform != "linux":
        pytest.skip("only Linux has all of 127.0.0.0/8")
    for tool in ("curl", "openssl"):
        if not shutil.which(tool):
            pytest.skip(f"{tool} is not installed")
    assert PROGRAM.exists(), f"there is no {PROGRAM}: build it, or name the program in CARTWHEEL"
    site = Site(tmp_path_factory.mktemp("site"))
    yield site
    site.close()


@pytest.fixture
def site(tmp_path_factory):
    """Machines without a cluster."""
    yield from new_site(tmp_path_factory)


@pytest.fixture(scope="session")
def shared_site(tmp_path_factory):
    yield from new_site(tmp_path_factory)


@pytest.fixture(scope="session")
def cluster(shared_site):
    """The three nodes of "Create a cluster", which each test leaves healthy."""
    shared_site.create_cluster()
    return shared_site


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    """The tests of a file that use `cluster` run in one process, so that they start only one."""
    for item in items:
        if "cluster" in item.fixturenames:
            item.add_marker(pytest.mark.xdist_group(item.path.stem))
    # The longest tests start first.
    items.sort(key=lambda item: item.path.stem != "test_members")
