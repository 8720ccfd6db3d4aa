"""The editors of a map keep the bytes that the user did not change."""

import base64
import json
import urllib.request

import pytest
from browsing import press, read_key, section
from playwright.sync_api import expect
from test_gestures import writes_of
from test_kinds import update_field


class Map:
    """The key `k` of a new bucket, as a client of the HTTP API sees it."""

    def __init__(self, cluster, name, *flags):
        cluster.create_bucket(name, "--type=map", *flags)
        self.name, self.url = name, cluster.url()

    def ask(self, query="", body=None):
        url = f"{self.url}/v1/buckets/{self.name}/keys/k{query}"
        request = urllib.request.Request(url, body and json.dumps(body).encode(), {"Content-Type": "application/json"})
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=60) as reply:
            return json.load(reply)

    def set(self, query="", **fields):
        self.ask(query, {"set": {name: {"base64": base64.b64encode(fields[name]).decode()} for name in fields}})

    def get(self, name):
        value = self.ask()["values"][name]
        return value.encode() if isinstance(value, str) else base64.b64decode(value["base64"])

    def open(self, page):
        page.goto(f"{self.url}/#keys/{self.name}")
        read_key(page, "k")
        expect(section(page, "Fields")).to_be_visible()


@pytest.fixture
def stored(open_cluster, request):
    return Map(open_cluster, f"editing-{request.function.__code__.co_firstlineno}", "--ttl=1d")


def paste(page, target, text):
    page.context.grant_permissions(["clipboard-read", "clipboard-write"])
    page.evaluate("text => navigator.clipboard.writeText(text)", text)
    target.press("ControlOrMeta+v")


def append(page, name, text):
    press(page, f"Edit {name}")
    page.keyboard.press("ControlOrMeta+End")
    page.keyboard.type(text)
    # The card is replaced once the write has been read back.
    card = section(page, "Fields").element_handle()
    press(page, "Save")
    card.wait_for_element_state("hidden")


def test_pasted_lines_stay_lines(stored, page):
    stored.open(page)
    page.get_by_label("Field", exact=True).fill("note")
    paste(page, page.get_by_label("Value or number"), "one\ntwo\n")
    press(page, "Apply")
    expect(section(page, "Fields")).to_contain_text("1 field")
    assert stored.get("note") == b"one\ntwo\n"


def test_an_input_of_one_line_refuses_two(stored, page):
    stored.open(page)
    for label in ["Key", "Field"]:
        line = page.get_by_label(label, exact=True)
        line.clear()
        paste(page, line, "one\ntwo")
        assert "several lines" in line.evaluate("input => input.validationMessage")
        paste(page, line, "one")
        expect(line).to_have_value("one")
        assert line.evaluate("input => input.validity.valid")


def test_retyped_hex_is_not_stored_as_text(stored, page):
    stored.set(blob=b"\x00\xff")
    stored.open(page)
    writes = writes_of(page)
    update_field(page, "set", "blob", "00fe")
    assert writes() == []
    expect(section(page, "Fields").get_by_role("alert")).to_contain_text("looks like hex")
    page.get_by_label("as hex").check()
    press(page, "Apply")
    expect(section(page, "Fields").locator("tbody")).to_contain_text("hex 00fe")
    assert stored.get("blob") == b"\x00\xfe"


def test_an_edit_in_place_keeps_the_other_bytes_and_the_expiry(stored, page):
    lines = "\ufeff\none\u00a0\n\ttwo \n".encode()
    # The bytes that are shown in hex are longer than the part that is shown.
    values = {"lines": lines, "crlf": b"a\r\nb\r", "blob": b"\xff" * 5000}
    stored.set("?ttl=never", **values)
    stored.set("?ttl=1h", brief=b"a")
    expiries = stored.ask()["expires_ms"]
    page.clock.set_system_time(0)
    stored.open(page)
    for name, typed in [("lines", "!"), ("crlf", "21"), ("blob", "21"), ("brief", "!")]:
        append(page, name, typed)
        assert stored.get(name) == values.get(name, b"a") + b"!"
    assert stored.ask()["expires_ms"] == pytest.approx(expiries, abs=60_000)


def test_a_switch_between_text_and_hex_changes_no_byte(stored, page):
    stored.set(text="é\n".encode(), blob=b"\xff")
    stored.open(page)
    writes = writes_of(page)
    rows = section(page, "Fields").locator("tbody")
    for name, shown in [("text", "c3 a9 0a"), ("blob", "ff")]:
        press(page, f"Edit {name}")
        rows.get_by_label("as hex").click()
        expect(page.get_by_label(f"Value of {name}")).to_have_value(shown)
        expect(rows.get_by_label("as hex")).to_be_checked()
        press(page, "Save")
    assert writes() == []
