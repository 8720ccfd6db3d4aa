"""Unchanged libraries and programs, in the versions of requirements.txt and package-lock.json."""

import os
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import django.conf
import pytest
import redis
from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import caches

from wire import port_of


def url_of(cluster, node=1, database=0):
    return f"redis://127.0.0.1:{port_of(cluster, node)}/{database}"


@pytest.mark.parametrize("protocol", [2, 3])
def test_redis_py_runs_pipelines_and_notices_a_changed_watched_key(cluster, protocol):
    one, other = (redis.from_url(url_of(cluster, node), protocol=protocol) for node in (1, 2))
    one.delete("py:text", "py:hash", "py:set")
    writes = one.pipeline().set("py:text", 1, ex=600).hset("py:hash", "a", 1).sadd("py:set", "a", "b")
    assert writes.execute() == [True, 1, 2]
    assert (other.hgetall("py:hash"), other.smembers("py:set")) == ({b"a": b"1"}, {b"a", b"b"})
    with one.pipeline() as transaction:
        transaction.watch("py:text")
        other.incr("py:text")
        transaction.multi()
        with pytest.raises(redis.WatchError):
            transaction.set("py:text", 9).execute()
    assert one.get("py:text") == b"2"


def test_only_its_holder_extends_or_releases_a_lock_of_redis_py(cluster):
    one, other = (redis.from_url(url_of(cluster, node)).lock("lock", timeout=100, blocking=False) for node in (1, 2))
    assert one.acquire() and not other.acquire()
    assert one.extend(100) and 100 < one.redis.ttl("lock") <= 200
    assert one.extend(500, replace_ttl=True) and 400 < one.redis.ttl("lock") <= 500
    assert one.reacquire() and 0 < one.redis.ttl("lock") <= 100
    one.redis.pexpire("lock", 1)
    assert other.acquire(blocking=True, blocking_timeout=30)
    for stale in (lambda: one.extend(1), one.reacquire, one.release):
        with pytest.raises(redis.exceptions.LockNotOwnedError):
            stale()
    other.release()
    assert not one.locked()


@pytest.fixture(scope="session")
def django_site(cluster):
    backends = {"default": "django.core.cache.backends.redis", "django-redis": "django_redis.cache"}
    url = url_of(cluster, database=2)
    settings = {name: {"BACKEND": f"{module}.RedisCache", "LOCATION": url} for name, module in backends.items()}
    django.conf.settings.configure(SECRET_KEY="test", CACHES=settings)


@pytest.mark.parametrize("backend", ["default", "django-redis"])
def test_a_django_cache_stores_values_and_loses_no_increment(django_site, backend):
    cache = caches[backend]
    cache.set_many({"list": [1, 2], "hits": 0}, 600)
    assert cache.add("new", "a") and not cache.add("new", "b") and cache.touch("new", None)
    with ThreadPoolExecutor(8) as threads:
        assert sorted(threads.map(cache.incr, ["hits"] * 100)) == list(range(1, 101))
    with pytest.raises(ValueError, match="not found"):
        cache.incr("missing")
    assert cache.get_many(["list", "hits", "missing"]) == {"list": [1, 2], "hits": 100}
    cache.clear()
    assert cache.get("new") is None


def test_django_redis_increments_a_missing_key_atomically(django_site):
    cache = caches["django-redis"]
    with ThreadPoolExecutor(8) as threads:
        assert max(threads.map(lambda _: cache.incr("visits", ignore_key_check=True), range(50))) == 50
    assert cache.delete_pattern("visit*") == 1


def test_a_django_session_survives_a_new_key(django_site):
    session = SessionStore()
    session["user"] = "ada"
    session.save()
    old_key = session.session_key
    session.cycle_key()
    assert SessionStore(session.session_key)["user"] == "ada"
    assert not session.exists(old_key)


@pytest.fixture(scope="session")
def node_project(tmp_path_factory):
    if not shutil.which("npm") or int(subprocess.check_output(["node", "-v"])[1:].split(b".")[0]) < 26:
        pytest.skip("Node.js 26 or later, with npm, is not installed")
    folder = tmp_path_factory.mktemp("node")
    for name in ("package.json", "package-lock.json", "clients.cjs", "limiters.cjs"):
        shutil.copy(Path(__file__).with_name(name), folder)
    subprocess.run(["npm", "ci", "--ignore-scripts", "--prefer-offline", "--no-audit"], cwd=folder, check=True)
    return folder


@pytest.mark.parametrize("library", ["node-redis", "ioredis"])
def test_a_javascript_client_works_with_its_defaults(node_project, cluster, connect, library):
    assert connect(database=2)("FLUSHDB") == "OK"
    subprocess.run(["node", node_project / "clients.cjs", library, url_of(cluster, database=2)], check=True, timeout=60)


@pytest.mark.skipif(not (shutil.which("ccache") and shutil.which("cc")), reason="ccache or cc is not installed")
def test_ccache_gets_the_object_file_that_another_machine_has_compiled(cluster, tmp_path):
    (tmp_path / "answer.c").write_text("int answer(void) { return 42; }\n")
    for node, counter in ((1, "cache_miss"), (2, "direct_cache_hit")):
        remote = f"{url_of(cluster, node)}|connect-timeout=10000"
        variables = {"PATH": os.environ["PATH"], "CCACHE_DIR": f"{tmp_path}/{node}", "CCACHE_REMOTE_STORAGE": remote}
        script = f"ccache cc -c answer.c -o {node}.o && ccache --print-stats"
        printed = subprocess.check_output(script, shell=True, cwd=tmp_path, env=variables, text=True)
        assert {f"{counter}\t1", "remote_storage_error\t0"} <= set(printed.splitlines())
    assert (tmp_path / "1.o").read_bytes() == (tmp_path / "2.o").read_bytes()
