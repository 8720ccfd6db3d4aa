"""The arithmetic of the charts, on counters whose rates are known."""

import pytest

POINTS = """async samples => {
    const history = new (await import("/console/history.js")).History();
    for (const [at, reply] of samples) history.record(at, [{ node: 1, reply }]);
    return history.of(1);
}"""
BUCKET_RATES = """async samples => {
    const history = new (await import("/console/history.js")).History();
    for (const [at, reply] of samples) history.record(at, [{ node: 1, reply }, { node: 2, reply }]);
    return ["requests", "errors"].map((field) => history.bucketRate("carts", field));
}"""


def counters(rounds, fast, slow=0):
    """`fast` gets succeeded within 100 µs, and `slow` gets timed out after 5 to 10 ms."""
    none = {"ok": 0, "refused": 0, "overloaded": 0, "timed_out": 0, "unavailable": 0}
    requests = {"get": none | {"ok": fast, "timed_out": slow}, "put": none, "delete": none}
    counts = {"get": [fast, 0, 0, 0, 0, 0, slow] + [0] * 10, "put": [0] * 17, "delete": [0] * 17}
    latencies = {kind: {"counts": counts[kind]} for kind in counts}
    return {"gossip_rounds": rounds, "coordinators": {"requests": requests, "latencies": latencies}}


@pytest.fixture
def points(open_cluster, page):
    page.goto(open_cluster.url())
    return lambda *samples: page.evaluate(POINTS, [list(sample) for sample in samples])


def test_rate_and_percentile_count_only_the_requests_between_samples(points):
    last = points((0, counters(1, 5000, 5000)), (2000, counters(3, 5980, 5020)))[-1]
    assert (last["rate"], last["failures"], last["p99"]) == (500, 10, pytest.approx(7500))


def test_a_restart_a_silence_and_a_pause_each_leave_a_gap(points):
    history = points(
        (0, counters(50, 100)),
        (1000, counters(51, 200)),
        (2000, counters(1, 900)),  # restarted, and already past its old count
        (3000, counters(2, 910)),
        (4000, None),
        (5000, counters(4, 930)),
        (65000, counters(64, 2000)),
        (66000, counters(65, 2007)),
    )
    assert [point["rate"] for point in history] == [None, 100, None, 10, None, None, None, 7]


def test_the_rates_of_a_bucket_are_summed_over_the_nodes(open_cluster, page):
    def sample(at, **totals):
        return [at, counters(at, 0) | {"buckets": [{"name": "carts", **totals}]}]

    page.goto(open_cluster.url())
    samples = [sample(0, reads=50, writes=50, errors=1), sample(2000, reads=70, writes=60, errors=5)]
    assert page.evaluate(BUCKET_RATES, samples) == [30, 4]
