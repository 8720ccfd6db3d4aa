"""The console follows the cluster, and never passes old data for live data."""

import time

from browsing import log_in, node_row, open_page, section, verdict
from playwright.sync_api import expect

SELECT = "element => getSelection().selectAllChildren(element)"
SET_HIDDEN = """hidden => {
    Object.defineProperty(document, "hidden", { value: hidden, configurable: true });
    document.dispatchEvent(new Event("visibilitychange"));
}"""


def test_a_killed_node_shows_within_five_seconds_and_focus_and_selection_stay(cluster, page):
    log_in(page, cluster.url())
    expect(verdict(page)).to_have_text("Healthy")
    link = page.get_by_role("link", name="All jobs")
    link.focus()
    node_row(page, 3).get_by_text(cluster.endpoints[2]).evaluate(SELECT)

    started = time.monotonic()
    with cluster.killed(3):
        expect(node_row(page, 3)).to_contain_text("down")
        expect(section(page, "Verdict")).to_contain_text("node-3 is down")
        assert time.monotonic() - started < 5
        expect(verdict(page)).to_have_text("Degraded")
        expect(section(page, "Verdict")).to_contain_text("Start the node.")
        expect(section(page, "Ring")).to_contain_text("2 of 3 owners up")
        cluster.run("put", "default", "missed", "by node 3")
        expect(section(page, "Hints")).to_contain_text("node-3")

    expect(verdict(page)).to_have_text("Healthy")
    expect(link).to_be_focused()
    assert page.evaluate("getSelection().toString()") == cluster.endpoints[2]


def test_a_frozen_own_node_voids_the_verdict_and_requests_do_not_pile_up(cluster, page):
    log_in(page, cluster.url())
    expect(verdict(page)).to_have_text("Healthy")
    requests = []
    with cluster.frozen(1):
        page.on("request", lambda request: requests.append(request.url))
        expect(page.get_by_role("alert")).to_contain_text("Not live: node-1")
        expect(verdict(page)).to_have_text("Unknown")
        assert "Healthy" not in page.title()
        # One round may have been on its way out when the node froze.
        assert requests.count(f"{cluster.url()}/api/v1/whoami") <= 2
    expect(verdict(page)).to_have_text("Healthy")
    expect(page.get_by_text("Not live")).to_have_count(0)


def test_a_hidden_page_does_not_poll(open_cluster, page):
    page.clock.install()
    page.goto(open_cluster.url())
    expect(verdict(page)).to_have_text("Healthy")
    page.evaluate(SET_HIDDEN, True)
    page.evaluate("() => { const send = fetch; window.sent = 0; window.fetch = (...all) => (sent++, send(...all)) }")
    page.clock.run_for(60_000)
    assert page.evaluate("sent") == 0
    expect(verdict(page)).to_have_text("Unknown")
    page.evaluate(SET_HIDDEN, False)
    expect(verdict(page)).to_have_text("Healthy")


def test_requests_show_as_a_rate_and_a_latency(cluster, page):
    log_in(page, cluster.url())
    expect(section(page, "Requests/s").locator(".figure")).to_have_text("0")
    cluster.run("put", "default", "counted", "once")
    expect(section(page, "Requests/s")).to_contain_text("peak")
    expect(section(page, "Latency p99")).to_contain_text("peak")


def test_a_paused_job_is_a_cause_and_is_listed(open_cluster, page):
    page.goto(open_cluster.url())
    open_cluster.run("jobs", "pause", "scrub")
    try:
        expect(section(page, "Verdict").locator("code")).to_have_text("cartwheel jobs resume KIND")
        open_page(page, "Jobs")
        expect(section(page, "Routine jobs").get_by_role("row").filter(has_text="Scrub")).to_contain_text("paused")
    finally:
        open_cluster.run("jobs", "resume", "scrub")


def test_a_bucket_shows_its_limits_and_a_full_one_is_a_notice(open_cluster, page):
    open_cluster.create_bucket("tight", "--quota=1KiB", "--rate-limit=500")
    try:
        open_cluster.run("put", "tight", "large", "x" * 3000)
        page.goto(open_cluster.url())
        expect(section(page, "Verdict").get_by_role("listitem").filter(has_text="notice")).to_contain_text("tight")
        expect(verdict(page)).to_have_text("Healthy")
        open_page(page, "Buckets")
        cells = section(page, "Buckets").get_by_role("row").filter(has_text="tight").get_by_role("cell")
        expect(cells).to_contain_text(["1 KiB: exceeded", "0", "0", "500/s per node"])
    finally:
        open_cluster.run("bucket", "delete", "tight", "--yes")
