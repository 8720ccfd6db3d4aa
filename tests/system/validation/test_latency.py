import pytest

from traffic.open_loop import Sample
from validation.latency import Comparison


def gets(count: int, at: float, ms: float, error: str | None = None) -> list[Sample]:
    return [Sample("get", "key", at, ms, 0, error)] * count


@pytest.mark.parametrize(
    ("added", "missed"),
    [
        (gets(20, 1, 5) + gets(2, 1, 10) + gets(1, 1, 999), []),
        (gets(20, 1, 6), ["p99"]),
        (gets(2, 1, 11), ["p99.9"]),
        (gets(2, -0.001, 11), ["p99.9"]),
        (gets(20, -1, 51), ["quiet baseline"]),
        (gets(1, 1, 1, "refused"), ["errors"]),
        ([Sample("put", "key", 1, 11, 0, None)], ["p99", "p99.9"]),
    ],
)
def test_each_target_can_be_missed(added: list[Sample], missed: list[str]) -> None:
    assert Comparison.of(gets(1000, -1, 1) + gets(1000, 1, 1) + added).missed == missed
