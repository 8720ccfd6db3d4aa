"""Scripts in a cluster: where they are known, their limits and their roles.

`ports/redis/lua/tests.rs` has the sandbox's guards.
"""

import hashlib
import itertools
import os
import re
import signal
import statistics
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.request import urlopen

import pytest
from cartwheel_client.testing import LocalCluster

from wire import eventually, port_of

NIL = "$-1"
LIMITER = "local n = redis.call('incr', KEYS[1]) if n == 1 then redis.call('pexpire', KEYS[1], 600000) end return n"


def sha_of(text):
    return hashlib.sha1(text.encode()).hexdigest()


def transactions(cluster):
    """The transactions that node 1 has committed."""
    metrics = urlopen(f"{cluster.http_urls[0]}/metrics").read().decode()
    return int(re.search(r'requests_total{node="node-1",kind="transaction",outcome="ok"} (\d+)', metrics)[1])


@pytest.fixture
def own_cluster(tmp_path):
    with LocalCluster(tmp_path / "cluster", settings={"listen.drain_ms": 0}) as cluster:
        yield cluster


def test_scripts_are_known_at_every_node_after_a_restart_of_all_until_a_flush(tmp_path, dial):
    cluster = LocalCluster(tmp_path / "cluster", settings={"listen.drain_ms": 0})
    with cluster:
        first = dial(port_of(cluster))
        eventually(lambda: first(["SCRIPT", "LOAD", "return 1"]) == sha_of("return 1").encode())
        assert first(["EVAL", "return 2", 0]) == 2
    with cluster:
        nodes = [dial(port_of(cluster, node)) for node in (2, 3)]
        calls = [["EVALSHA", sha_of(text), 0] for text in ("return 1", "return 2")]
        for node in nodes:
            eventually(lambda node=node: node.pipeline(*calls) == [1, 2])
        assert nodes[0]("SCRIPT FLUSH") == "OK"
        eventually(lambda: nodes[1](["SCRIPT", "EXISTS", *(call[1] for call in calls)]) == [0, 0])


def test_a_full_store_evicts_scripts_and_no_evaluated_script_evicts_a_loaded_one(own_cluster, dial):
    client = dial(port_of(own_cluster))
    eventually(lambda: client("SET ready 1") == "OK")
    texts = [text for text in (f"return {number}" for number in range(6000)) if sha_of(text)[0] == "a"][:257]
    replies = client.pipeline(*(["SCRIPT", "LOAD", text] for text in texts))
    assert replies == [sha_of(text).encode() for text in texts]
    others = [text for text in (f"return -{number}" for number in range(2000)) if sha_of(text)[0] == "a"][:65]
    client.pipeline(*(["EVAL", text, 0] for text in others))
    second = dial(port_of(own_cluster, 2))
    assert second(["SCRIPT", "EXISTS", *map(sha_of, (texts[-1], others[0], others[-1]))]) == [1, 0, 1]
    assert any(second(["SCRIPT", "EXISTS", sha_of(text)]) == [0] for text in texts)
    assert "over the limit of 65536" in client(["EVAL", " " * 65537, 0])


def test_a_full_store_keeps_a_script_that_is_in_use(connect):
    # Scripts whose SHA-1s begin with the same digit share 1 MiB, which holds 17 of these.
    large = (f"return {number}".ljust(60_000) for number in itertools.count())
    texts = (text for text in large if sha_of(text)[0] == "b")
    loader, user, stranger = connect(1), connect(2), connect(3)

    def load(count):
        shas = [loader(["SCRIPT", "LOAD", text]) for text in itertools.islice(texts, count)]
        assert [sha for sha in shas if not isinstance(sha, bytes)] == []
        return shas

    def survives_after_use(seconds):
        # An eviction keeps the newest 14, so the scripts of an earlier try can't displace these.
        used, idle, *_ = load(14)
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            assert isinstance(user(["EVALSHA", used, 0]), int)
            time.sleep(0.1)
        load(8)
        return stranger(["SCRIPT", "EXISTS", used, idle]) == [1, 0]

    # A node records its uses every five seconds, or later on a busy machine.
    assert any(survives_after_use(seconds) for seconds in (6, 12, 24))


def test_an_evicted_script_can_be_loaded_again_at_a_node_that_still_has_it(connect):
    large = (f"return {number}".ljust(60_000) for number in itertools.count())
    texts = list(itertools.islice((text for text in large if sha_of(text)[0] == "c"), 21))
    loader, stranger = connect(1), connect(3)
    first, *_ = (loader(["SCRIPT", "LOAD", text]) for text in texts)
    # When the node next records its uses, it must not store a script again that nobody has run.
    time.sleep(6)
    assert stranger(["SCRIPT", "EXISTS", first]) == [0]
    assert loader(["SCRIPT", "LOAD", texts[0]]) == first
    assert stranger(["SCRIPT", "EXISTS", first]) == [1]


def test_long_scripts_keep_succeeding_under_overload_and_the_excess_is_refused_early(connect):
    # The node learns of the key only after the long part, so the script needs two long runs.
    script = "for i = 1, ARGV[1] do local _ = ('x'):rep(i % 9) end return tonumber(redis.call('get', KEYS[1]))"
    clients, steps, window = [connect() for _ in range(62)], 5000, 4

    def call(client):
        began = time.monotonic()
        return client(["EVAL", script, 1, "overload", steps]), time.monotonic() - began

    def seconds_alone():
        replies, seconds = zip(*(call(clients[0]) for _ in range(3)), strict=True)
        assert replies == (1, 1, 1)
        return statistics.median(seconds)

    def keep_calling(client):
        calls = []
        while time.monotonic() < end:
            calls.append((*call(client), time.monotonic() < end))
        return calls

    assert clients[0]("SET overload 1") == "OK"
    # The upper bound keeps the script within its limit of instructions.
    while (alone := seconds_alone()) < 0.15 and steps < 500_000:
        steps = steps * 3 // 2
    end = time.monotonic() + window
    with ThreadPoolExecutor(len(clients)) as threads:
        calls = [call for own in threads.map(keep_calling, clients) for call in own]
    # The load of the machine may have changed meanwhile.
    possible = window / max(alone, seconds_alone())
    assert sum(reply == 1 and is_in_window for reply, _, is_in_window in calls) >= possible / 4
    refusals = [(reply, seconds) for reply, seconds, _ in calls if reply != 1]
    assert {reply.code for reply, _ in refusals} == {"TRYAGAIN"}
    assert statistics.median(seconds for _, seconds in refusals) < 3


def test_only_a_script_that_touches_several_keys_is_a_transaction(own_cluster, dial):
    client = dial(port_of(own_cluster))
    eventually(lambda: client("SET ready 1") == "OK")
    one_of_many, made = "return redis.call('incr', KEYS[3])", "return redis.call('incr', KEYS[1] .. ':made')"
    for total in range(1, 11):
        assert client.pipeline(["EVAL", one_of_many, 3, 1, 2, "c"], ["EVAL", made, 1, "c"]) == [total, total]
    # A script whose thread is interrupted twice goes on as a transaction.
    before = transactions(own_cluster)
    assert before < 5
    both = "redis.call('incr', KEYS[1] .. ':made') return redis.call('incr', KEYS[1])"
    assert client.pipeline(["EVAL", both, 1, "c"], "GET c:made") == [11, b"11"]
    eventually(lambda: transactions(own_cluster) == before + 1)


def test_a_limiter_on_one_key_counts_each_request_of_all_nodes_once(connect):
    def hit(node):
        client = connect(node)
        return [total for _ in range(10) for total in client.pipeline(*[["EVAL", LIMITER, 1, "hits"]] * 10)]

    with ThreadPoolExecutor(6) as threads:
        totals = [total for own in threads.map(hit, [1, 2, 3] * 2) for total in own]
    assert sorted(totals) == list(range(1, 601))
    assert 500 < connect()("TTL hits") <= 600


@pytest.mark.parametrize(
    ("excess", "limit"),
    # On a slow machine, the loop meets the limit on time first.
    [("for _ = 1, 2e7 do end", "stopped at its limit"), ("string.rep('x', 2^27)", "64 MiB of memory")],
)
def test_a_script_at_its_limit_fails_alone_and_has_written_nothing(connect, excess, limit):
    client, key = connect(), f"limit:{limit}"
    script = ["EVAL", f"redis.call('incr', KEYS[1]) pcall(function() {excess} end)", 1, key]
    first, stopped, last = client.pipeline(["INCR", key], script, ["INCR", key])
    assert (first, last) == (1, 2) and limit in stopped
    aborted = client.pipeline("MULTI", ["INCR", key], script, "EXEC")[-1]
    assert aborted.code == "EXECABORT" and limit in aborted
    assert client(["GET", key]) == b"2"


def test_a_script_that_is_too_much_for_a_shard_runs_aside(connect):
    client, value = connect(), bytes(300_000)
    script = "redis.call('set', KEYS[1], ARGV[1]) for _ = 1, 2e5 do end return #redis.call('get', KEYS[1])"
    assert client.pipeline(["EVAL", script, 1, "aside", value], "GET aside") == [len(value), value]


@pytest.mark.skipif(not Path("/proc/thread-self/children").exists(), reason="/proc lists no child processes")
def test_a_worker_that_does_not_stop_at_the_time_limit_is_replaced(cluster, connect):
    def worker():
        return int("".join(file.read_text() for file in Path(f"/proc/{cluster._running[1]}/task").glob("*/children")))

    client, script = connect(), ["EVAL", "for _ = 1, 2e5 do end return redis.call('incr', 'frozen')", 0]
    assert client(script) == 1
    # To its node, a frozen worker is like one within a long instruction.
    frozen = worker()
    os.kill(frozen, signal.SIGSTOP)
    assert "limit of 1000 ms" in client(script)
    assert client(script) == 2 and worker() != frozen


def test_a_script_on_too_many_keys_writes_nothing(connect):
    client, script = connect(), "for i = 1, ARGV[1] do redis.call('incr', 'many:' .. i) end return 1"
    assert client(["EVAL", script, 0, 1001]).code == "CROSSSLOT"
    assert client.pipeline("GET many:1", ["EVAL", script, 0, 100], "MGET many:1 many:100") == [NIL, 1, [b"1", b"1"]]


def test_a_script_may_make_its_keys_from_random_choices_and_the_time(connect):
    client = connect()
    assert client(["SADD", "choices", *range(5000)]) == 5000
    for name in ("redis.call('spop', KEYS[1])", "math.random(1e9)", "table.concat(redis.call('time'))"):
        script = f"redis.call('scard', KEYS[1]) return redis.call('incr', 'chosen:' .. {name})"
        assert client(["EVAL", script, 1, "choices"]) == 1
