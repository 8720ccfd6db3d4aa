"""Who gets in, and what each user is offered."""

from browsing import PASSWORD, log_in, open_page, section, submit_login, verdict
from playwright.sync_api import expect


def test_only_the_right_password_opens_the_console_and_it_is_stored_nowhere(cluster, page):
    page.goto(cluster.url())
    submit_login(page, "operator", "wrong password")
    expect(page.get_by_text("Wrong user or password.")).to_be_visible()
    expect(page.locator("main")).to_be_empty()

    submit_login(page, "operator", PASSWORD)
    expect(verdict(page)).to_have_text("Healthy")
    expect(page.get_by_label("Password")).to_have_value("")
    assert page.evaluate("[localStorage.length, sessionStorage.length, document.cookie]") == [0, 0, ""]
    page.reload()
    expect(page.get_by_role("button", name="Log in")).to_be_visible()


def test_a_user_is_offered_only_the_buckets_of_its_grants(cluster, page):
    cluster.run("put", "carts", "cart:7", "tea")
    log_in(page, f"{cluster.url()}/#keys/default", "clerk")
    expect(section(page, "No access")).to_contain_text("cartwheel user grant clerk read --bucket default")
    open_page(page, "Keys")
    expect(page.get_by_role("combobox", name="Bucket").get_by_role("option")).to_have_text(["carts"])
    page.get_by_role("button", name="cart:7").click()
    expect(page.locator("pre")).to_have_text("tea")

    page.get_by_role("button", name="Log out").click()
    expect(page.locator("main")).to_be_empty()
    submit_login(page, "monitor", PASSWORD)
    expect(section(page, "No access")).to_be_visible()
    open_page(page, "Overview")
    expect(verdict(page)).to_have_text("Healthy")


def test_a_deleted_user_is_logged_out(cluster, page, expected_logs):
    # If the user is deleted in the middle of a round, the node throttles that round's burst of failed logins.
    expected_logs.append("status of 503")
    cluster.run("user", "add", "guest", stdin=PASSWORD)
    log_in(page, cluster.url(), "guest")
    expect(verdict(page)).to_have_text("Healthy")
    cluster.run("user", "delete", "guest")
    expect(page.get_by_text("Your login is no longer valid")).to_be_visible()
    expect(page.locator("main")).to_be_empty()
