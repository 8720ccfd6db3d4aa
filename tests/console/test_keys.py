"""The key explorer."""

import json
import re

from browsing import log_in, read_key, section
from cartwheel_client import Client
from playwright.sync_api import expect

MARKUP = "<img src=x onerror=alert(1)><script>alert(2)</script><b>&amp;</b>"


def test_siblings_are_shown_with_their_context_and_the_timeline_of_the_read(cluster, page):
    for value in ["milk", "eggs"]:
        cluster.run("put", "default", "cart:1001", value, "-w", "3")
    log_in(page, f"{cluster.url()}/#keys/default")
    read_key(page, "cart:1001")
    values = section(page, "Values")
    expect(values).to_contain_text("2 siblings")
    assert sorted(values.locator("pre").all_text_contents()) == ["eggs", "milk"]

    explain = section(page, "Explain")
    partition = json.loads(cluster.run("ring", "default", "cart:1001", "-o", "json"))["partition"]
    expect(explain).to_contain_text(f"Partition{partition}Owners")
    expect(explain.get_by_role("row").filter(has_text="request sent").first).to_be_visible()
    two_dots = re.compile(r"replied(\([0-9a-f]{8}…,\d+\) ?){2}")
    expect(explain.get_by_role("row").filter(has_text=two_dots).first).to_be_visible()

    context = values.locator(".context code").text_content()
    cluster.run("put", "default", "cart:1001", "milk,eggs", "--context", context, "-w", "3")
    read_key(page, "cart:1001")
    expect(values.locator("pre")).to_have_text(["milk,eggs"])


def test_markup_in_a_key_a_value_and_a_content_type_is_text(cluster, page):
    cluster.run("put", "default", MARKUP, MARKUP, "--content-type", "text/html; a=<b>")
    log_in(page, f"{cluster.url()}/#keys/default")
    page.get_by_role("button", name=MARKUP).click()
    values = section(page, "Values")
    expect(values.locator("pre")).to_have_text(MARKUP)
    expect(values.locator(".key")).to_have_text(MARKUP)
    expect(values).to_contain_text("text/html; a=<b>")
    expect(page.locator("main").locator("img, script, b")).to_have_count(0)


def test_any_key_can_be_read_and_binary_is_shown_in_hex(open_cluster, page):
    open_cluster.run("put", "default", b"\xff\xfe", b"\x01\xffA")
    open_cluster.run("put", "default", "..", "dots")
    page.goto(f"{open_cluster.url()}/#keys/default")
    page.get_by_role("button", name="hex fffe").click()
    expect(page.locator("pre")).to_have_text("0000 01 ff 41 ..A")

    page.get_by_label("in hex").uncheck()
    read_key(page, "..")
    expect(page.locator("pre")).to_have_text("dots")
    page.get_by_role("button", name="Hex", exact=True).click()
    expect(page.locator("pre")).to_contain_text("64 6f 74 73")
    read_key(page, "never written")
    expect(section(page, "Values")).to_contain_text("not found")


def test_a_value_is_shown_with_its_expiry(open_cluster, page):
    open_cluster.run("put", "default", "session", "brief", "--ttl", "1h")
    open_cluster.run("put", "default", "session", "lasting")
    page.goto(f"{open_cluster.url()}/#keys/default")
    read_key(page, "session")
    values = section(page, "Values").get_by_role("article")
    expect(values.filter(has_text="brief")).to_contain_text(re.compile(r"expires .*20\d\d"))
    expect(values.filter(has_text="lasting")).not_to_contain_text("expires")


def test_the_pages_of_a_listing_have_every_key(open_cluster, page, tmp_path):
    names = sorted(f"key-{number}" for number in range(60))
    for name in names:
        (tmp_path / name).write_text("value")
    open_cluster.run("bucket", "create", "paged")
    open_cluster.run("import", "paged", tmp_path)
    # A busy node returns short pages, which the console has to fill up.
    page.route(
        re.compile("limit=50"), lambda route: route.continue_(url=route.request.url.replace("limit=50", "limit=7"))
    )
    page.goto(f"{open_cluster.url()}/#keys/default")
    page.get_by_role("combobox", name="Bucket").select_option("paged")
    keys = section(page, "Keys").get_by_role("listitem")
    expect(keys).to_have_count(50)
    first_page = keys.all_text_contents()
    page.get_by_role("button", name="Next page").click()
    expect(keys).to_have_count(10)
    assert sorted(first_page + keys.all_text_contents()) == names


def test_a_bucket_that_stamps_on_arrival_says_so(open_cluster, page):
    open_cluster.create_bucket("stamped", "--conflict=lww", "--stamp-on-arrival")
    page.goto(f"{open_cluster.url()}/#buckets")
    rows = section(page, "Policies").get_by_role("row").filter(has_text="stamped on arrival")
    expect(rows).to_contain_text(["last writer wins"])
    expect(rows).to_have_count(1)


def test_a_linearizable_bucket_is_marked_and_its_keys_show_their_exact_version(open_cluster, page):
    open_cluster.create_bucket("exact", "--linearizable")
    with Client(open_cluster.endpoints, timeout=30) as client:
        version = client.bucket("exact").put("leader", b"ada").version
    page.goto(f"{open_cluster.url()}/#buckets")
    row = section(page, "Policies").get_by_role("row").filter(has_text="linearizable").filter(has_text="exact")
    expect(row).to_contain_text("majority")
    page.get_by_role("link", name="exact").click()
    read_key(page, "leader")
    expect(section(page, "Values")).to_contain_text(f"Version {version}Context")
