"""Unchanged rate limiters, caches and locks. Each window is a day that begins with its first request."""

import asyncio
import contextlib
import subprocess

import cashews
import flask
import flask_limiter
import limits
import pyrate_limiter
import pytest
import redis

from test_libraries import node_project, url_of  # noqa: F401

DAY = 86_400
THREE_OF_TEN = [True] * 3 + [False] * 7
pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning:cashews")


@pytest.fixture
def urls(cluster):
    return [url_of(cluster, node) for node in (1, 2, 3)]


@pytest.fixture
def key(request):
    return request.node.name.replace("[", ":").rstrip("]")


def ten(clients):
    return [clients[number % len(clients)] for number in range(10)]


def limiters_of(urls, strategy):
    return [limits.strategies.STRATEGIES[strategy](limits.storage.storage_from_string(url)) for url in urls]


@pytest.mark.parametrize("strategy", ["fixed-window", "moving-window", "sliding-window-counter"])
def test_limits_admits_three_of_ten_requests_until_it_is_cleared(urls, key, strategy):
    limiters, limit = limiters_of(urls, strategy), limits.parse("3/day")
    assert [limiter.hit(limit, key) for limiter in ten(limiters)] == THREE_OF_TEN
    assert limiters[1].get_window_stats(limit, key).remaining == 0
    limiters[2].clear(limit, key)
    assert limiters[0].hit(limit, key, cost=2)
    assert limiters[1].get_window_stats(limit, key).remaining == 1


def test_the_sliding_window_of_limits_counts_a_part_of_the_previous_window(urls, key, connect):
    limiters, limit = limiters_of(urls, "sliding-window-counter"), limits.parse("3/day")
    assert limiters[0].hit(limit, key, cost=3)
    # As if the window had ended half a day ago: one of its three requests still counts.
    assert connect()(["EXPIRE", f"LIMITS:{{{limit.key_for(key)}}}", DAY // 2]) == 1
    assert [limiter.hit(limit, key) for limiter in ten(limiters)] == [True] * 2 + [False] * 8


def test_flask_limiter_admits_three_of_ten_requests(urls, key):
    def site(url):
        app = flask.Flask(__name__)
        limiter = flask_limiter.Limiter(lambda: key, app=app, storage_uri=url, headers_enabled=True)
        app.get("/")(limiter.limit("3/day")(lambda: "welcome"))
        return app.test_client()

    responses = [client.get("/") for client in ten([*map(site, urls)])]
    assert [response.status_code for response in responses] == [200] * 3 + [429] * 7
    assert [response.headers["X-RateLimit-Remaining"] for response in responses[:4]] == ["2", "1", "0", "0"]


@pytest.mark.parametrize("algorithm", ["log", "token-bucket"])
def test_pyrate_limiter_admits_three_of_ten_requests(urls, key, algorithm):
    def bucket(url):
        rates, client = [pyrate_limiter.Rate(3, DAY * 1000)], redis.from_url(url)
        if algorithm == "log":
            return pyrate_limiter.RedisBucket.init(rates, client, key)
        store = pyrate_limiter.RedisStateStore(client, key)
        return pyrate_limiter.StateBucket(rates, pyrate_limiter.TokenBucket(), store)

    with contextlib.ExitStack() as stack:
        limiters = [stack.enter_context(pyrate_limiter.Limiter(bucket(url))) for url in urls]
        assert [limiter.try_acquire(blocking=False) for limiter in ten(limiters)] == THREE_OF_TEN


def with_cashews(urls, test):
    async def run():
        caches = [cashews.Cache() for _ in urls]
        for cache, url in zip(caches, urls, strict=True):
            # By default it hides errors, and waits only for a second.
            cache.setup(url, suppress=False, socket_timeout=60)
        try:
            await test(*caches)
        finally:
            for cache in caches:
                await cache.close()

    asyncio.run(run())


@pytest.mark.parametrize("decorator", ["rate_limit", "slice_rate_limit"])
def test_cashews_admits_three_of_ten_calls(urls, key, decorator):
    async def admit():
        return True

    async def test(*caches):
        calls = [getattr(cache, decorator)(3, DAY, key=key, action=lambda: False)(admit) for cache in caches]
        assert [await call() for call in ten(calls)] == THREE_OF_TEN

    with_cashews(urls, test)


def test_cashews_deletes_values_by_key_and_by_tag(urls, key):
    async def test(one, two, three):
        keys = [f"{key}:{number}" for number in range(4)]
        for name, tags in zip(keys, [[], [key], [key], [f"{key}:other"]], strict=True):
            assert await one.set(name, "value", expire=DAY, tags=tags)
        assert await two.delete(keys[0])
        assert await three.get_many(*keys) == (None, "value", "value", "value")
        await two.delete_tags(key)
        assert await three.get_many(*keys) == (None, None, None, "value")

    with_cashews(urls, test)


@pytest.mark.parametrize("library", ["rate-limiter-flexible", "express-rate-limit", "redlock", "semaphore", "mutex"])
def test_a_javascript_limiter_or_lock_admits_no_more_than_it_should(node_project, urls, library):  # noqa: F811
    subprocess.run(["node", node_project / "limiters.cjs", library, *urls], check=True, timeout=120)
