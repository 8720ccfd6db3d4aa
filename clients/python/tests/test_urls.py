"""Connection URLs and durations."""

from datetime import timedelta

import pytest
from support import PACKAGE

import cartwheel_client as cw
from cartwheel_client._core import durations


def test_a_url_has_hosts_a_login_and_options() -> None:
    url = (
        "cartwheels://a%40b:p%3A+%2F@one,two:7410,[::1]?timeout=1m30s&follow_layout=true&zone=z%201"
    )
    settings = cw.AsyncClient.from_url(url, retries=9)._exchange.settings
    assert settings.endpoints == ("one:7400", "two:7410", "[::1]:7400")
    assert (settings.user, settings.password, settings.zone) == ("a@b", "p:+/", "z 1")
    assert (settings.timeout, settings.follow_layout, settings.retries) == (90, True, 9)
    assert settings.tls is not None


def test_the_environment_names_the_cluster(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("CARTWHEEL_URL", raising=False)
    assert cw.Client.from_env()._exchange.settings.endpoints == ("127.0.0.1:7400",)
    monkeypatch.setenv("CARTWHEEL_URL", "cartwheel://127.0.0.2:1/")
    assert cw.Client.from_env()._exchange.settings.endpoints == ("127.0.0.2:1",)


@pytest.mark.parametrize("form", ["\ufeff{}", "{}\n", "\ufeff{}\r\n"])
def test_a_url_from_a_file_may_have_a_byte_order_mark_and_a_line_break(
    monkeypatch: pytest.MonkeyPatch, form: str
) -> None:
    monkeypatch.setenv("CARTWHEEL_URL", form.format("cartwheels://ada:secret%0A@db"))
    settings = cw.Client.from_env()._exchange.settings
    assert (settings.endpoints, settings.password) == (("db:7400",), "secret\n")


@pytest.mark.parametrize(
    "url",
    [
        "redis://ada:secret@db",
        "cartwheel://ada:secret@db",
        "cartwheel://db?ca=secret",
        "cartwheels://ada:secret",
        "cartwheels://ada:secret@",
        "cartwheels://ada:secret@db:65536",
        "cartwheels://ada:secret@db/bucket",
        "cartwheels://ada:1?secret@db",
        "cartwheels://ada:secret/@db",
        "cartwheels://db?password=secret",
        "cartwheels://db?timeout=secret",
        "cartwheels://db?follow_layout=secret",
        "cartwheels://db?cert=secret",
    ],
)
def test_a_wrong_url_is_refused_without_its_password(url: str) -> None:
    with pytest.raises(ValueError, match=r"URL|tls|timeout|together") as refused:
        cw.Client.from_url(url)
    assert "secret" not in str(refused.value)


def test_a_time_to_live_has_three_forms() -> None:
    forms = ["500ms", "90s", "1h30m", "7d", "never", 1.1, timedelta(minutes=1)]
    expected = [500, 90_000, 5_400_000, 604_800_000, 0, 1100, 60_000]
    assert list(map(durations.ttl_ms, forms)) == expected


def test_never_has_any_case() -> None:
    assert list(map(durations.ttl_ms, ["Never", " NEVER "])) == [0, 0]


def test_durations_have_the_grammar_of_the_shared_table() -> None:
    def outcome(text: str) -> str:
        try:
            return str(round(durations.seconds("wait", text) * 1000))
        except ValueError:
            return "refused"

    lines = (PACKAGE / "tests/durations.txt").read_text(encoding="utf-8").splitlines()
    table = dict(line.split("\t") for line in lines if not line.startswith("#"))
    assert {text: outcome(text) for text in table} == table


def test_a_capital_m_is_refused_with_both_readings() -> None:
    readings = "30M may mean 30 minutes or 30 months: write 30m or 30months"
    with pytest.raises(ValueError, match=f"^ttl: {readings}$"):
        durations.ttl_ms("1H30M")
