"""The choice of endpoints, with a clock of the test's own."""

from cartwheel_client._core.health import Health

GET = 16


def picks(health: Health, now: float, count: int = 12) -> list[str | None]:
    return [health.pick(now) for _ in range(count)]


def test_a_failed_endpoint_gets_one_probe_after_a_pause_that_doubles() -> None:
    health = Health(["a", "b"])
    health.failed("a", 99, 100, least=1)
    assert "a" not in picks(health, 100.9)
    assert picks(health, 101.6).count("a") == 1
    health.failed("a", 101.6, 102, least=0)
    assert "a" not in picks(health, 103.9)
    health.replied("a", None, 105.1, 105.2)
    assert picks(health, 105.3).count("a") == 6


def test_requests_that_fail_together_count_once() -> None:
    health = Health(["a", "b"])
    for _ in range(10):
        health.failed("a", 99, 100, least=1)
    assert "a" in picks(health, 101.6)


def test_a_slow_endpoint_is_avoided_unless_all_are_slow() -> None:
    for other, share in [(0.001, 0), (0.5, 6)]:
        health = Health(["a", "b"])
        for _ in range(20):
            health.replied("b", GET, 100 - other, 100)
            health.replied("a", GET, 99.5, 100)
        assert picks(health, 100.1).count("a") == share


def test_owners_and_the_own_zone_are_preferred_while_they_are_healthy() -> None:
    health = Health(["a", "b", "c"])
    assert {health.pick(0, owners=["b"]) for _ in range(9)} == {"b"}
    assert {health.pick(0, near=["c"], owners=["b"]) for _ in range(9)} == {"c"}
    health.failed("b", 0, 1, least=5)
    assert {health.pick(2, owners=["b"]) for _ in range(9)} == {"a", "c"}
