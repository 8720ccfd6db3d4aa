"""What the tests do in the browser."""

from playwright.sync_api import expect

# Not ASCII, and with the separator of HTTP Basic.
PASSWORD = "corréct: horse"


def submit_login(page, user, password):
    page.get_by_label("User").fill(user)
    page.get_by_label("Password").fill(password)
    page.get_by_role("button", name="Log in").click()


def log_in(page, url, user="operator"):
    page.goto(url)
    submit_login(page, user, PASSWORD)
    expect(page.get_by_role("button", name="Log out")).to_be_visible()


def open_page(page, title):
    page.get_by_role("navigation").get_by_role("link", name=title).click()


def section(page, title):
    return page.get_by_role("region", name=title, exact=True)


def verdict(page):
    return section(page, "Verdict").get_by_role("heading")


def node_row(page, node):
    return section(page, "Nodes").get_by_role("row").filter(has_text=f"node-{node}")


def read_key(page, key):
    page.get_by_label("Key", exact=True).fill(key)
    page.get_by_role("button", name="Read", exact=True).click()


def press(page, name):
    page.get_by_role("button", name=name, exact=True).click()


def query(page, partition_key):
    page.get_by_label("Partition key").fill(partition_key)
    press(page, "Query")


def poll_now(page):
    """Makes all feeds due, as a return to the tab does. The list of buckets is otherwise five seconds old."""
    page.evaluate("document.dispatchEvent(new Event('visibilitychange'))")
