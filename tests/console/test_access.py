"""Keyboards, narrow screens, dark and light."""

from browsing import PASSWORD, open_page, section, verdict
from playwright.sync_api import expect

# Each page, with a section of it and a text that needs the node's data.
PAGES = [
    ("Nodes", "node-1", "Uptime"),
    ("Ring", "Owners", "100 %"),
    ("Jobs", "Anti-entropy", "node-1"),
    ("Slow", "Slow requests", "for 15 minutes"),
    ("Buckets", "Buckets", "default"),
    ("Keys", "Keys", "Next page"),
    ("Overview", "Ring", "256"),
]
BACKGROUND = "getComputedStyle(document.body).backgroundColor.match(/\\d+/g).map(Number)"


def tab_to(page, target):
    expect(target).to_be_visible()
    for _ in range(30):
        page.keyboard.press("Tab")
        if target.evaluate("element => element === document.activeElement"):
            expect(target).to_have_css("outline-style", "solid")
            return
    raise AssertionError(f"Tab does not reach {target}")


def test_the_keyboard_alone_logs_in_and_reads_a_key(cluster, page):
    cluster.run("put", "carts", "typed", "by hand")
    page.goto(cluster.url())
    expect(page.get_by_label("User")).to_be_focused()
    page.keyboard.type("operator")
    page.keyboard.press("Tab")
    page.keyboard.type(f"{PASSWORD}\n")
    expect(verdict(page)).to_have_text("Healthy")
    for name in ["Buckets", "carts"]:
        tab_to(page, page.get_by_role("link", name=name))
        page.keyboard.press("Enter")
    tab_to(page, page.get_by_label("Key", exact=True))
    page.keyboard.type("typed\n")
    expect(page.locator("pre")).to_have_text("by hand")
    tab_to(page, page.get_by_role("button", name="Hex", exact=True))
    page.keyboard.press("Space")
    expect(page.locator("pre")).to_contain_text("62 79 20")
    expect(page.get_by_role("button", name="Hex", exact=True)).to_be_focused()


def test_every_page_fits_a_phone(open_cluster, page):
    page.set_viewport_size({"width": 360, "height": 740})
    page.goto(open_cluster.url())
    for title, part, text in PAGES:
        open_page(page, title)
        expect(section(page, part)).to_contain_text(text)
        assert page.evaluate("document.documentElement.scrollWidth") <= 360, title


def test_the_colours_follow_the_system(open_cluster, page):
    page.goto(open_cluster.url())
    page.emulate_media(color_scheme="dark")
    assert max(page.evaluate(BACKGROUND)) < 64
    page.emulate_media(color_scheme="light")
    assert min(page.evaluate(BACKGROUND)) > 192
