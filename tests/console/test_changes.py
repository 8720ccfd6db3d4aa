"""The live view of a bucket's changes."""

from browsing import section
from cartwheel_client import Client, PutItem
from playwright.sync_api import expect

MARKUP = "<img src=x onerror=alert(1)>"


def test_changes_appear_as_text_in_a_bounded_table_that_admits_its_gaps(open_cluster, page):
    with Client(open_cluster.endpoints, timeout=60) as client:
        news = client.create_bucket("news", feed_retention="90m")
        page.goto(f"{open_cluster.url()}/#buckets")
        expect(section(page, "Buckets").get_by_role("row").filter(has_text="news")).to_contain_text("1 h 30 min")
        page.get_by_role("link", name="watch news").click()
        changes = section(page, "Changes")
        rows = changes.locator("tbody tr")
        expect(changes).to_contain_text("Waiting for changes.")

        news.put(MARKUP, MARKUP.encode())
        expect(rows.first).to_contain_text(f"put{MARKUP}{MARKUP}")
        news.delete(MARKUP)
        expect(rows.first).to_contain_text(f"delete{MARKUP}")

        news.put_many(PutItem(f"key-{number}", b"") for number in range(1000))
        expect(changes).to_contain_text("are left out")
        expect(rows).to_have_count(100)
