"""No draft is dropped without a question."""

import pytest
from browsing import PASSWORD, log_in, open_page, poll_now, press, read_key, section, submit_login
from playwright.sync_api import expect
from test_editing import Map
from test_tables import Table

DRAFT = '{"note": "an hour of work"}'


@pytest.fixture
def table(open_cluster, page, request):
    """A table whose item `ada/1` is open in the editor. Back leads to the page Nodes."""
    table = Table(open_cluster, f"drafts-{request.function.__code__.co_firstlineno}")
    for order in [1, 2]:
        table.put("ada", order)
    page.goto(f"{open_cluster.url()}/#nodes")
    page.goto(table.url)
    read_key(page, "ada/1")
    press(page, "Edit")
    expect(editor(page)).to_be_visible()
    return table


def editor(page):
    return page.get_by_label("Item", exact=True)


def test_each_way_out_of_a_changed_item_is_a_question(table, page, answers):
    other_key = section(page, "Keys").get_by_role("button", name='"order":2')
    editor(page).fill(DRAFT)
    for leave in [
        other_key.click,
        lambda: read_key(page, "ada/2"),
        lambda: press(page, "Cancel"),
        lambda: page.evaluate("history.back()"),
        lambda: page.get_by_role("combobox", name="Bucket").select_option("default"),
        lambda: open_page(page, "Ring"),
        lambda: page.evaluate("location.reload()"),
    ]:
        answers.append(False)
        with page.expect_event("dialog"):
            leave()
        expect(page).to_have_url(table.url)
        expect(editor(page)).to_have_value(DRAFT)
        expect(page.get_by_role("combobox", name="Bucket")).to_have_value(table.name)

    answers.append(True)
    other_key.click()
    expect(page.locator("pre")).to_contain_text('"order": 2')
    # An editor without a change holds no draft.
    press(page, "Edit")
    expect(editor(page)).to_be_visible()
    open_page(page, "Ring")
    expect(section(page, "Owners")).to_be_visible()


def test_a_write_asks_before_it_drops_the_draft_of_another_field(open_cluster, page, answers):
    stored = Map(open_cluster, "drafted")
    stored.set(a=b"1", b=b"2")
    stored.open(page)
    page.get_by_label("Value or number").fill("new")
    answers.append(False)
    press(page, "Remove b")
    assert answers == []
    press(page, "Edit a")
    page.get_by_label("Value of a").fill("changed")
    answers.append(True)
    press(page, "Save")
    expect(section(page, "Fields").locator("tbody .data")).to_have_text(["a", "changed", "b", "2"])


@pytest.mark.parametrize("command", ["delete", "truncate"])
def test_a_draft_outlives_its_bucket(open_cluster, page, answers, command):
    stored = Map(open_cluster, f"drafts-to-{command}")
    stored.open(page)
    page.get_by_label("Value or number").fill(DRAFT)
    # A listing that is still running would fail.
    expect(section(page, "Keys")).to_contain_text("No keys.")
    open_cluster.run("bucket", command, stored.name, "--yes")
    poll_now(page)
    expect(section(page, "Unsaved drafts")).to_contain_text(DRAFT)
    expect(section(page, "Fields")).to_have_count(0)
    answers.append(True)
    press(page, "Discard")
    expect(section(page, "Unsaved drafts")).to_have_count(0)


def test_a_draft_outlives_a_login_for_the_same_user_only(cluster, page, answers):
    def end_login():
        page.route("**/api/v1/whoami", lambda route: route.fulfill(status=401), times=1)
        poll_now(page)
        expect(page.locator("main")).to_be_empty()

    cluster.create_bucket("notes", "--type=map")
    cluster.run("user", "add", "writer", "--role", "write", "--bucket", "notes", stdin=PASSWORD)
    log_in(page, f"{cluster.url()}/#keys/notes", "writer")
    read_key(page, "k")
    page.get_by_label("Value or number").fill(DRAFT)
    answers.append(False)
    press(page, "Log out")
    assert answers == []
    end_login()
    submit_login(page, "writer", PASSWORD)
    expect(section(page, "Unsaved drafts")).to_contain_text(DRAFT)
    end_login()
    submit_login(page, "operator", PASSWORD)
    expect(section(page, "Keys")).to_be_visible()
    expect(section(page, "Unsaved drafts")).to_have_count(0)
