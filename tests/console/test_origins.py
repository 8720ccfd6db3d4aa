"""Other pages in the operator's browser can't use a node, even one without TLS, which no login protects."""

import http.server
import threading

import pytest
from browsing import verdict
from playwright.sync_api import expect

CREATE = """async ([url, name]) => {
    const headers = { "Content-Type": "application/json" };
    return (await fetch(url, { method: "POST", headers, body: JSON.stringify({ name }) })).status;
}"""
# The requests that a browser sends to another origin without asking that origin first.
UNASKED = [
    "([url, body]) => fetch(url, { method: 'POST', mode: 'no-cors', body })",
    "([url, body]) => fetch(url, { method: 'POST', mode: 'no-cors', body: new Blob([body]) })",
    """([url, body]) => {
        // A form puts "=" between name and value: inside a string, the body is still JSON.
        const form = Object.assign(document.createElement("form"), { action: url, method: "post", enctype: "text/plain" });
        form.append(Object.assign(document.createElement("input"), { name: body.slice(0, -1) + ',"pad":"', value: '"}' }));
        document.body.append(form);
        form.submit();
    }""",
]


class Blank(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()
        self.wfile.write(b"<!doctype html><body>another origin")


@pytest.fixture(scope="module")
def foreign_port():
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Blank) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server.server_port
        server.shutdown()


def test_the_own_origin_can_run_the_command_that_the_others_try(open_cluster, page):
    page.goto(open_cluster.url())
    page.evaluate(CREATE, ["/api/v1/buckets", "wanted"])
    assert "wanted" in open_cluster.run("bucket", "list")


@pytest.mark.parametrize("host", ["127.0.0.1", "attacker.test"], ids=["same site", "other site"])
def test_another_origin_can_run_no_command(open_cluster, context, foreign_port, host):
    page = context.new_page()
    page.goto(f"http://{host}:{foreign_port}/")
    url = f"{open_cluster.url()}/api/v1/buckets"
    assert page.evaluate(f"arguments => ({CREATE})(arguments).catch(() => 'blocked')", [url, "forged"]) == "blocked"
    for attack in UNASKED:
        with page.expect_response(lambda response: response.url == url and response.request.method == "POST") as reply:
            page.evaluate(attack, [url, '{"name":"forged"}'])
        assert reply.value.status == 403, attack
    assert "forged" not in open_cluster.run("bucket", "list")


def test_a_name_that_is_rebound_to_the_node_can_run_no_command(open_cluster, context):
    page = context.new_page()
    page.goto(open_cluster.url().replace("127.0.0.1", "attacker.test"))
    assert page.evaluate(CREATE, ["/api/v1/buckets", "rebound"]) == 403
    assert "rebound" not in open_cluster.run("bucket", "list")


def test_another_origin_can_link_to_the_console_but_not_frame_it(open_cluster, context, foreign_port):
    page = context.new_page()
    page.goto(f"http://127.0.0.1:{foreign_port}/")
    with page.expect_event("requestfailed") as failed:
        page.set_content(f'<a href="{open_cluster.url()}/">console</a><iframe src="{open_cluster.url()}/"></iframe>')
    assert "BLOCKED_BY" in failed.value.failure
    page.get_by_role("link").click()
    expect(verdict(page)).to_have_text("Healthy")


def test_a_stored_page_does_not_run_with_the_rights_of_the_console(open_cluster, context):
    stored = "<title>inert</title><script>document.title = 'ran'</script>"
    open_cluster.run("put", "default", "page", stored, "--content-type", "text/html")
    page = context.new_page()
    page.goto(f"{open_cluster.url()}/v1/buckets/default/keys/page")
    assert page.title() == "inert"
