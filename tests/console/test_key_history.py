"""The history of a bucket: its policy, the changes of a key, and deleted buckets."""

import time

from browsing import press, read_key, section
from cartwheel_client import Client
from playwright.sync_api import expect
from test_tables import LONG, Table

MARKUP = "<img src=x onerror=alert(1)>"
TITLE = "What happened to this key"


def wait_for_changes(cluster, bucket, count):
    deadline = time.monotonic() + 60
    while len(cluster.run("changes", bucket, "--once").splitlines()) < count:
        assert time.monotonic() < deadline
        time.sleep(0.05)


def row_of(page, title, name):
    return section(page, title).get_by_role("row").filter(has=page.get_by_text(name, exact=True))


def test_a_key_shows_its_changes_with_the_newest_first(open_cluster, page):
    with Client(open_cluster.endpoints, timeout=60) as client:
        bills = client.create_bucket("bills", linearizable=True, history="7d")
        bills.put("..", b"open")
        client.transact([bills.item("..").put(MARKUP.encode()), bills.item("other").put(b"open")])
        bills.delete("..")
    wait_for_changes(open_cluster, "bills", 4)
    page.goto(f"{open_cluster.url()}/#keys/bills")
    with page.expect_request("**/history?*since=10m*"):
        read_key(page, "..")
    changes = [f"write{MARKUP}no value", f"transactionopen{MARKUP}", "writeno valueopen"]
    rows = section(page, TITLE).locator("tbody tr")
    expect(rows).to_contain_text(changes)
    expect(rows).to_have_count(3)
    read_key(page, "never")
    expect(section(page, TITLE)).to_contain_text("no change of this key")

    page.get_by_role("combobox", name="Bucket").select_option("default")
    expect(section(page, "Values")).to_contain_text("Choose a key")
    read_key(page, "never")
    expect(section(page, "Values")).to_contain_text("not found")
    expect(section(page, TITLE)).to_have_count(0)


def test_a_long_history_is_read_in_bounded_steps(open_cluster, page):
    open_cluster.create_bucket("busy", "--linearizable", "--history=1h")
    requests = []

    def endless(route):
        requests.append(route.request.url)
        route.fulfill(json={"changes": [], "cursor": "AA", "is_caught_up": len(requests) > 10})

    page.route("**/v1/buckets/busy/history?*", endless)
    page.goto(f"{open_cluster.url()}/#keys/busy")
    read_key(page, "k")
    expect(section(page, TITLE)).to_contain_text("may be missing")
    assert len(requests) == 8
    press(page, "Read on")
    expect(section(page, TITLE)).to_contain_text("no change of this key")
    assert len(requests) == 11


def test_the_changes_of_an_item_are_plain_json(open_cluster, page):
    table = Table(open_cluster, "shop-with-history")
    open_cluster.run("bucket", "update", table.name, "--history=1d")
    table.put("ada", 1, total={"N": LONG})
    wait_for_changes(open_cluster, table.name, 1)
    page.goto(table.url)
    read_key(page, "ada/1")
    expect(section(page, TITLE)).to_contain_text(f'no value{{"customer":"ada","order":1,"total":{LONG}}}')


def test_a_deleted_bucket_is_listed_apart_with_the_end_of_its_retention(open_cluster, page):
    open_cluster.create_bucket("dropped", "--linearizable", "--history=2d")
    open_cluster.create_bucket("merging", "--type=map")
    open_cluster.run("put", "dropped", "k", "kept")
    page.goto(f"{open_cluster.url()}/#buckets")
    expect(row_of(page, "Policies", "dropped")).to_contain_text("never2 d 0 h")
    expect(row_of(page, "Policies", "merging")).to_contain_text("1,000 fields")
    expect(row_of(page, "Policies", "merging")).not_to_contain_text("sibling")

    open_cluster.run("bucket", "delete", "dropped", "--yes")
    cells = row_of(page, "Deleted buckets", "dropped").get_by_role("cell")
    expect(cells).to_have_count(5)
    deleted_at, until = (page.evaluate("Date.parse", cells.nth(at).inner_text()) for at in (3, 4))
    # The clocks may change to summer time within the two days.
    assert abs(until - deleted_at - 2 * 86_400_000) <= 3_600_000
    expect(row_of(page, "Buckets", "dropped")).to_have_count(0)
    page.get_by_role("link", name="dropped", exact=True).click()
    read_key(page, "k")
    expect(section(page, "Values")).to_contain_text("kept")
    expect(section(page, TITLE)).to_contain_text("writeno valuekept")
