"""Connection URLs and durations."""

from datetime import timedelta

import pytest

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
