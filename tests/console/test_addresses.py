"""A page shows the bucket that its address names, or none."""

from browsing import open_page, poll_now, read_key, section
from playwright.sync_api import expect


def test_no_bucket_stands_in_for_a_missing_one(open_cluster, page):
    for address in ["keys/missing", "keys/default/more", "keys/%", "buckets/missing"]:
        page.goto(f"{open_cluster.url()}/#{address}")
        expect(section(page, "No such bucket")).to_contain_text(f"no bucket {address.partition('/')[2]}.")
        expect(section(page, "No such bucket")).not_to_contain_text("restore")
        expect(page.locator("main form")).to_have_count(0)
    page.goto(f"{open_cluster.url()}/#keys/d%65fault")
    expect(page.get_by_role("combobox", name="Bucket")).to_have_value("default")


def test_a_bucket_that_is_deleted_while_it_is_open_gives_way_to_its_restore_command(open_cluster, page):
    open_cluster.create_bucket("doomed", "--linearizable", "--history=1d")
    page.goto(f"{open_cluster.url()}/#keys/doomed")
    read_key(page, "k")
    expect(section(page, "What happened to this key")).to_contain_text("no change of this key")
    # The link has no name, so the console has to put the name into the address.
    open_page(page, "Keys")
    expect(page).to_have_url(f"{open_cluster.url()}/#keys/doomed")
    # A listing that is still running would fail.
    expect(section(page, "Keys")).to_contain_text("No keys.")
    open_cluster.run("bucket", "delete", "doomed", "--yes")
    poll_now(page)
    expect(section(page, "No such bucket").locator("code")).to_have_text("cartwheel restore --bucket doomed")
    expect(page.locator("main form")).to_have_count(0)
