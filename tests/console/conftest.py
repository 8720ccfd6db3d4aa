"""Tests of the console in headless Chromium, against real nodes.

pip install msgpack -r tests/console/requirements.txt
CARTWHEEL=target/debug/cartwheel pytest tests/console
"""

import re
import shutil

import pytest
from browsing import PASSWORD
from nodes import Cluster
from playwright.sync_api import expect, sync_playwright

CHROMIUM = shutil.which("chromium") or shutil.which("chromium-browser")
PATIENCE_MS = 30_000
# Chromium logs each failed request. These failures are a part of logging in, and of losing a node.
EXPECTED_LOG = re.compile(r"Failed to load resource: (the server responded with a status of 401|net::ERR_CONNECTION_)")

expect.set_options(timeout=PATIENCE_MS)


def pytest_terminal_summary(terminalreporter):
    if not CHROMIUM:
        terminalreporter.write_line(
            "SKIPPED the console's tests: chromium is not on the PATH (apt-get install chromium)"
        )


@pytest.fixture(scope="session", autouse=True)
def browser():
    if not CHROMIUM:
        pytest.skip("chromium is not on the PATH")
    with sync_playwright() as playwright:
        flags = ["--no-proxy-server", "--host-resolver-rules=MAP attacker.test 127.0.0.1"]
        yield playwright.chromium.launch(executable_path=CHROMIUM, args=flags)


@pytest.fixture(scope="session")
def cluster(tmp_path_factory):
    """Three nodes with TLS. `operator` may read all buckets, `clerk` only `carts`, and `monitor` none."""
    with Cluster(tmp_path_factory.mktemp("tls"), tls=True) as cluster:
        cluster.wait_until_healthy()
        cluster.run("bucket", "create", "carts")
        cluster.run("user", "add", "operator", "--role", "read", stdin=PASSWORD)
        cluster.run("user", "add", "clerk", "--role", "read", "--bucket", "carts", stdin=PASSWORD)
        cluster.run("user", "add", "monitor", stdin=PASSWORD)
        yield cluster


@pytest.fixture(scope="session")
def open_cluster(tmp_path_factory):
    """One node without TLS, and so without users."""
    with Cluster(tmp_path_factory.mktemp("open"), nodes=1) as cluster:
        cluster.wait_until_healthy()
        yield cluster


@pytest.fixture
def context(browser):
    # The cluster's CA is in no trust store.
    with browser.new_context(ignore_https_errors=True) as context:
        context.set_default_timeout(PATIENCE_MS)
        yield context


@pytest.fixture
def expected_logs():
    """Patterns of the logged errors that don't fail a test; a test may add its own."""
    return [EXPECTED_LOG]


@pytest.fixture
def answers():
    """The answers to the dialogs that a test expects, in their order: True accepts a dialog."""
    return []


@pytest.fixture
def page(context, expected_logs, answers):
    """A page that fails its test on any exception, unexpected dialog, or logged error, even one of the CSP."""

    def answer(dialog):
        if not answers:
            problems.append(f"dialog: {dialog.message}")
        if answers and answers.pop(0):
            dialog.accept()
        else:
            dialog.dismiss()

    page = context.new_page()
    problems = []
    page.on("console", lambda message: message.type == "error" and problems.append(message.text))
    page.on("pageerror", lambda error: problems.append(error.stack))
    page.on("dialog", answer)
    yield page
    assert answers == [], "a question was not asked"
    assert [problem for problem in problems if not any(re.search(log, problem) for log in expected_logs)] == []
