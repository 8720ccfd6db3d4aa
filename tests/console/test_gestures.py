"""One gesture changes one thing."""

import pytest
from browsing import press, read_key, section
from playwright.sync_api import expect
from test_tables import Table


def centre(locator):
    locator.scroll_into_view_if_needed()
    box = locator.bounding_box()
    return box["x"] + box["width"] / 2, box["y"] + box["height"] / 2


def click_at(page, point, count):
    """One click, which is the second of a double click if `count` is 2. A test can wait between the two."""
    page.mouse.move(*point)
    page.mouse.down(click_count=count)
    page.mouse.up(click_count=count)


def writes_of(page):
    """The page's calls of `fetch` that write. Unlike Playwright's events, the list is complete after each click."""
    page.evaluate("""() => {
        const send = fetch;
        window.writes = [];
        window.fetch = (path, request) => (request.method && writes.push(request.method), send(path, request));
    }""")
    return lambda: page.evaluate("writes")


def test_a_double_click_removes_one_field_and_moves_no_other_under_the_pointer(open_cluster, page):
    open_cluster.create_bucket("letters", "--type=map")
    open_cluster.run("map", "update", "letters", "k", *[f"--set={name}=1" for name in "abcd"])
    page.goto(f"{open_cluster.url()}/#keys/letters")
    read_key(page, "k")
    writes = writes_of(page)
    for name, left in [("a", 3), ("b", 2)]:
        point = centre(page.get_by_role("button", name=f"Remove {name}"))
        click_at(page, point, 1)
        expect(section(page, "Fields")).to_contain_text(f"{left} fields")
        # A touch screen may count each of two taps as a first click.
        for count in [2, 1]:
            click_at(page, point, count)
        assert len(writes()) == 4 - left
    assert open_cluster.run("get", "letters", "k").split() == ["c", "1", "d", "1"]


def test_the_removal_of_a_name_with_both_types_is_a_question(open_cluster, page):
    open_cluster.create_bucket("twins", "--type=map")
    values = [{"value": "MQ==", "metadata": [[kind, "a"]]} for kind in ["counter", "value"]]
    page.route("**/api/v1/buckets/twins/keys/*", lambda route: route.fulfill(json={"values": values}))
    page.goto(f"{open_cluster.url()}/#keys/twins")
    read_key(page, "k")
    writes = writes_of(page)
    page.evaluate("() => { window.confirm = (question) => void (window.asked = question) }")
    page.get_by_role("button", name="Remove a").first.click()
    assert writes() == []
    assert "both the value and the counter" in page.evaluate("asked")


@pytest.fixture
def writes(open_cluster, page, request):
    """The writes of a page that shows an item."""
    table = Table(open_cluster, f"gestures-{request.function.__code__.co_firstlineno}")
    table.put("ada", 1)
    page.goto(table.url)
    read_key(page, "ada/1")
    return writes_of(page)


def test_a_double_click_on_delete_only_asks(page, writes):
    point = centre(page.get_by_role("button", name="Delete", exact=True))
    for count in [1, 2, 1]:
        click_at(page, point, count)
    assert writes() == []
    # The first click may have been anywhere, such as on a key whose item then scrolls into view.
    click_at(page, centre(page.get_by_role("button", name="Delete this item")), 2)
    assert writes() == []
    press(page, "Delete this item")
    assert writes() == ["DELETE"]


def test_a_held_enter_presses_one_button(page, writes):
    page.get_by_role("button", name="Delete", exact=True).focus()
    page.keyboard.down("Enter")
    page.get_by_role("button", name="Delete this item").focus()
    page.keyboard.down("Enter")
    assert writes() == []
