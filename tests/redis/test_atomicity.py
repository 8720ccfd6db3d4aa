"""Commands on several keys, beside other clients and beyond the limits of a transaction."""

import json
import re
import shutil
from concurrent.futures import ThreadPoolExecutor
from random import Random
from threading import Event

import pytest
import redis
from cartwheel_client.testing import LocalCluster

from ports import Target
from wire import Error, eventually, port_of

NIL, MIB = "$-1", 1 << 20
TRANSFER = "redis.call('decr', KEYS[1]) return redis.call('incr', KEYS[2])"


def pairs(prefix, count, value=1):
    return [word for number in range(count) for word in (f"{prefix}:{number}", value)]


def is_over_a_limit(reply, code="ERR"):
    return isinstance(reply, Error) and reply.code == code and re.search("limit|maximum", reply)


def test_contended_transactions_all_commit_and_no_reader_sees_a_part_of_one(connect):
    accounts = ["bank:0", "bank:1", "bank:2"]

    def transfer(number):
        client, payer, payee = connect(number % 3 + 1), accounts[number % 3], accounts[(number + 1) % 3]
        for _ in range(10):
            assert isinstance(client(["EVAL", TRANSFER, 2, payer, payee]), int)
            assert len(client.pipeline("MULTI", ["DECR", payer], ["INCR", payee], "INCR bank:n", "EXEC")[-1]) == 3
            assert isinstance(client("INCR bank:n"), int)
            assert sum(map(int, client.pipeline("MULTI", ["MGET", *accounts], "EXEC")[-1][0])) == 0

    assert connect()(["MSET", *pairs("bank", 3, 0)]) == "OK"
    with ThreadPoolExecutor(6) as threads:
        list(threads.map(transfer, range(6)))
    assert connect()(["MGET", *accounts, "bank:n"]) == [b"0", b"0", b"0", b"120"]


def at_once(clients, commands_of):
    """The last reply of each client, after all have sent their commands."""
    sent = [commands_of(number) for number in range(len(clients))]
    for client, commands in zip(clients, sent, strict=True):
        client.send(commands)
    return [[client.read() for _ in commands][-1] for client, commands in zip(clients, sent, strict=True)]


@pytest.mark.parametrize("kind", ["multi", "script", "derived"])
def test_150_connections_on_one_hot_key_get_no_error(connect, kind):
    def count(number):
        own = f"{hot}:{number}"
        if kind == "multi":
            return clients[number].pipeline("MULTI", ["INCR", own], ["INCR", hot], "EXEC")[-1]
        return clients[number](["EVAL", script, 2, hot, own])

    hot, clients = f"hot:{kind}", [connect(number % 3 + 1) for number in range(150)]
    other = "KEYS[1] .. n" if kind == "derived" else "KEYS[2]"
    script = f"local n = redis.call('incr', KEYS[1]) return {{redis.call('incr', {other}), n}}"
    replies = [count(number) for number in range(3)]
    with ThreadPoolExecutor(150) as threads:
        for own in threads.map(lambda number: [count(number) for _ in range(10)], range(150)):
            replies += own
    assert [reply for reply in replies if not isinstance(reply, list)] == []
    assert sorted(total for _, total in replies) == list(range(1, 1504))


@pytest.mark.parametrize(
    ("fault", "error"),
    [
        ("string.rep('x', 2^27)", "64 MiB"),
        ("for i = 1, 1000 do redis.call('set', i, 1) end", "CROSSSLOT"),
        ("redis.call('set', ('k'):rep(70000), 1)", "70000"),
    ],
)
def test_a_transaction_fails_alone_among_those_that_share_its_commit(connect, fault, error):
    key, clients = f"shared:{error}", [connect() for _ in range(12)]
    script = f"redis.call('incr', KEYS[1]) if ARGV[1] == '6' then {fault} end return math.random(2^40)"
    clients[0](["SCRIPT", "LOAD", script])
    replies = at_once(clients, lambda number: ["MULTI", ["EVAL", script, 1, key, number], "EXEC"])
    assert error in replies.pop(6)
    assert len({random for [random] in replies}) == 11 and clients[0](["GET", key]) == b"11"


def test_of_the_queued_transactions_that_watch_and_write_a_key_only_one_commits(connect):
    clients = [connect() for _ in range(30)]
    at_once(clients, lambda number: [f"WATCH seat:{number // 10}"])
    replies = at_once(clients, lambda number: ["MULTI", "INCR seats", f"INCR seat:{number // 10}", "EXEC"])
    assert sorted(reply for reply in replies if reply != "*-1") == [[1, 1], [2, 1], [3, 1]]


def test_exec_notices_a_change_of_any_watched_key(connect):
    client, other = connect(), connect(2)
    for change in ("INCR seen:b", "MSET seen:b 5 seen:d 5", "DEL seen:b"):
        assert client("WATCH seen:a seen:b") == "OK"
        other(change)
        assert client.pipeline("MULTI", "SET seen:c 1", "EXEC", "GET seen:c")[-2:] == ["*-1", NIL]
    assert client.pipeline("WATCH seen:a seen:b", "MULTI", "SET seen:c 1", "EXEC")[-1] == ["OK"]


@pytest.mark.parametrize("reads", [["MGET brief other"], ["MGET other more", "GET brief", "MGET other more"]])
def test_exec_aborts_if_a_snapshot_has_shown_a_watched_key_that_is_missing_again(connect, reads):
    client, other = connect(), connect(2)
    assert client.pipeline("WATCH brief", *reads, "MULTI", "SET after 1", "EXEC")[-1] == ["OK"]
    assert client("WATCH brief") == "OK" and other("SET brief 1") == "OK"
    assert "b'1'" in str(client.pipeline(*reads))
    assert other("DEL brief") == 1
    assert client.pipeline("MULTI", "SET after 1", "EXEC")[-1] == "*-1"


def test_a_failed_watch_aborts_its_own_transaction_and_not_the_next_one_of_its_pool(cluster):
    with redis.Redis(port=port_of(cluster), max_connections=1) as pool:
        with pytest.raises(redis.RedisError, match="at most the 1000 keys"), pool.pipeline() as failing:
            failing.watch(*(f"pooled:{number}" for number in range(1001)))
            failing.multi()
            failing.incr("pooled").execute()
        assert pool.pipeline().incr("pooled").execute() == [1]


def test_a_script_keeps_its_order_in_a_pipeline_when_a_rare_branch_first_writes_an_undeclared_key(connect):
    client = connect()
    script = "if redis.call('incr', KEYS[1]) == 5 then redis.call('set', KEYS[1] .. ':blocked', 1) end"
    seen = [client.pipeline(["EVAL", script, 1, "rare"], "GET rare:blocked")[-1] for _ in range(5)]
    assert seen == [NIL, NIL, NIL, NIL, b"1"]


def test_beyond_a_transaction_a_strict_database_refuses_all_writes_but_deletes(cluster, connect):
    policy = ["--linearizable", "--redis-database=20", f"--value-len-max={8 * MIB}"]
    cluster.create_bucket("lenient", *policy, "--redis-atomicity=batch")
    new, lenient = connect(), connect(database=20)
    for words in (pairs("wide", 1001), pairs("heavy", 3, bytes(3 * MIB))):
        assert lenient(["MSET", *words]) == "OK" and lenient(["DEL", *words[::2]]) == len(words) // 2
        refused = new(["MSET", *words])
        assert refused.code == "CROSSSLOT" and "strict" in refused
        assert new(["EXISTS", *words[::2]]) == 0
    keys = pairs("wide", 1001)[::2]
    assert "CROSSSLOT" in new.pipeline("MULTI", *(["INCR", key] for key in keys), "EXEC")[-1]
    assert new(["MSET", *pairs("wide", 1000)]) == "OK"
    assert new(["MGET", *keys]) == [b"1"] * 1000 + [NIL]
    assert new(["DEL", *keys]) == 1000
    assert new(["MSETNX", *pairs("wide", 1001)]).code == "CROSSSLOT"


def test_a_script_invalidates_a_tag_of_150_items(connect):
    client, words = connect(), pairs("tagged", 150)
    assert client.pipeline(["MSET", *words], ["SADD", "tag", *words[::2]]) == ["OK", 150]
    invalidate = "return redis.call('del', KEYS[1], unpack(redis.call('smembers', KEYS[1])))"
    assert client(["EVAL", invalidate, 1, "tag"]) == 151


def test_a_wide_transaction_commits_beside_narrow_ones_and_none_of_them_fails(connect):
    keys, has_ended = pairs("crowded", 300)[::2], Event()

    def narrow(number):
        client, draw, count = connect(number % 3 + 1), Random(number), 0
        while not has_ended.is_set():
            reply = client.pipeline("MULTI", *(["INCR", key] for key in draw.sample(keys, 2)), "EXEC")[-1]
            assert isinstance(reply, list), reply
            count += 2
        return count

    with ThreadPoolExecutor(4) as threads:
        counts, client = threads.map(narrow, range(4)), connect()
        replies = [client.pipeline("MULTI", *(["INCR", key] for key in keys), "EXEC")[-1] for _ in range(2)]
        has_ended.set()
        assert all(isinstance(reply, list) for reply in replies), replies
        assert sum(counts) + 2 * len(keys) == sum(map(int, client(["MGET", *keys])))


def test_mget_sees_no_part_of_an_mset(connect):
    def write():
        client = connect(2)
        for value in range(60):
            assert client(["MSET", *pairs("torn", 8, value)]) == "OK"

    with ThreadPoolExecutor(1) as thread:
        writes, client = thread.submit(write), connect()
        while not writes.done():
            assert len(set(client(["MGET", *pairs("torn", 8)[::2]]))) == 1
        writes.result()


def test_pipelined_transactions_share_a_commit_in_their_order_and_fail_alone(tmp_path):
    with Target(tmp_path, settings={"ring.partitions": 16}) as node:
        client = node.redis()
        assert client("MSET a 0 b 0") == "OK"
        before = node.metric("requests_total", kind="transaction")
        msets = [["MSET", *pairs(f"piped:{number}", 2)] for number in range(100)]
        assert client.pipeline(*msets) == ["OK"] * 100
        assert 1 <= node.metric("requests_total", kind="transaction") - before <= 3

        transfer = ["MULTI", "DECR a", "INCR b", "EXEC"]
        replies = client.pipeline(*transfer, *transfer, "MSETNX a 1 c 1", "RENAME b c", "MGET a b", "GET c", "MGET b c")
        assert [replies[3], *replies[7:]] == [[-1, 1], [-2, 2], 0, "OK", [b"-2", NIL], b"2", [NIL, b"2"]]
        first, long, last = client.pipeline("MSET d 1 e 1", ["MSET", "k" * 70_000, 1, "d", 2], "DEL d e f")
        assert (first, long.code, last) == ("OK", "ERR", 2)


@pytest.mark.parametrize("next_command", ["PING", "INFO server", "SELECT 0", "MGET turn:a turn:b", "WATCH turn:a"])
def test_transactions_that_run_alone_keep_their_order_with_the_commands_after_them(connect, next_command):
    client, count = connect(), ["MULTI", "INCR turn:a", "INCR turn:b", "EXEC"]
    failing = ["MSET", "k" * 17_000, 1, "turn:a", 0]
    replies = client.pipeline("DEL turn:a turn:b", failing, *count * 3, "INCR turn:a", next_command, "GET turn:a")
    assert replies[1].code == "ERR" and replies[5:14:4] == [[1, 1], [2, 2], [3, 3]]
    assert (replies[14], replies[16]) == (4, b"4") and not isinstance(replies[15], Error)


def test_a_value_over_its_limit_stops_the_whole_mset_only_in_a_transaction(cluster, connect):
    cluster.create_bucket("short", "--linearizable", "--redis-database=21", "--value-len-max=3")
    client = connect(database=21)
    assert is_over_a_limit(client("MSET a 1 b long")) and client("GET a") == NIL
    assert "empty" in client(["MSET", "", 1, "a", 1]) and client("GET a") == NIL
    cluster.run("bucket", "update", "short", "--redis-atomicity=batch")
    assert "for 1 of 2 keys" in client("MSET a 1 b long") and client("GET a") == b"1"
    assert client.pipeline("RENAME a b", "MGET a b") == ["OK", [NIL, b"1"]]


@pytest.fixture(scope="module")
def narrow_database(cluster):
    cluster.create_bucket("narrow", "--linearizable", "--redis-database=22", "--value-len-max=100")
    return 22


@pytest.fixture(params=["collection size", "value_len_max"])
def near_limit(request, connect, narrow_database):
    """A client, a key, a command that adds one to the key's length, and the argument that exceeds a limit."""
    key = request.node.name
    if request.param == "collection size":
        client, command, large = connect(), "RPUSH", bytes(MIB // 2)
    else:
        client, command, large = connect(database=narrow_database), "APPEND", bytes(60)
    assert isinstance(client([command, key, large]), int)
    return client, key, command, large


def sizes(client, *keys):
    return client.pipeline(*(["MEMORY", "USAGE", key] for key in keys))


@pytest.mark.parametrize("keys", ["one key", "two keys"])
def test_a_multi_that_meets_a_limit_writes_nothing(near_limit, keys):
    client, key, add, large = near_limit
    other = key if keys == "one key" else f"{key}:other"
    before = sizes(client, key, other)
    reply = client.pipeline("MULTI", [add, other, "a"], [add, key, large], [add, other, "b"], "EXEC")[-1]
    assert is_over_a_limit(reply, "EXECABORT"), reply
    assert sizes(client, key, other) == before


@pytest.mark.parametrize("call", ["call", "pcall"])
@pytest.mark.parametrize("keys", ["one key", "two keys"])
def test_a_script_that_meets_a_limit_writes_nothing(near_limit, keys, call):
    client, key, add, large = near_limit
    declared = [key] if keys == "one key" else [key, f"{key}:other"]
    before = sizes(client, *declared)
    script = f"redis.call('{add}', KEYS[{len(declared)}], 'a') redis.{call}('{add}', KEYS[1], ARGV[1]) return 1"
    command = ["EVAL", script, len(declared), *declared, large]
    reply = client(command)
    assert sizes(client, *declared) == before
    assert is_over_a_limit(reply), reply
    reply = client.pipeline("MULTI", [add, key, "a"], command, "EXEC")[-1]
    assert is_over_a_limit(reply, "EXECABORT"), reply
    assert sizes(client, *declared) == before


def test_an_mset_that_meets_a_limit_writes_nothing_also_on_one_key_or_in_a_multi(connect, narrow_database):
    client, long = connect(database=narrow_database), bytes(101)
    refused = client(["MSET", "twice", 1, "twice", long])
    assert client("GET twice") == NIL
    assert is_over_a_limit(refused), refused
    aborted = client.pipeline("MULTI", "SET first 1", ["MSET", "second", 1, "third", long], "EXEC")[-1]
    assert is_over_a_limit(aborted, "EXECABORT"), aborted
    assert client("EXISTS first second third") == 0


def test_in_a_pipeline_only_the_command_that_meets_a_limit_fails(near_limit):
    client, key, add, large = near_limit
    script = f"redis.call('{add}', KEYS[1], 'a') return redis.call('{add}', KEYS[1], ARGV[1])"
    for excess in ([add, key, large], ["EVAL", script, 1, key, large]):
        # After its first call, a script shares a request with its neighbours.
        for _ in range(2):
            first, refused, last = client.pipeline([add, key, "a"], excess, [add, key, "b"])
            assert is_over_a_limit(refused), refused
            assert last == first + 1


@pytest.mark.parametrize("keys", ["one key", "two keys"])
def test_an_error_that_redis_has_too_keeps_the_other_writes(connect, keys):
    client, key = connect(), f"typed:{keys}"
    counter = key if keys == "one key" else f"{key}:other"
    assert client(["SET", key, 0]) == "OK"
    first, wrong, last = client.pipeline("MULTI", ["INCR", counter], ["RPUSH", key, 1], ["INCR", counter], "EXEC")[-1]
    assert (first, wrong.code, last) == (1, "WRONGTYPE", 2)
    script = "redis.call('incr', KEYS[1]) redis.call('rpush', KEYS[2], 1)"
    assert client(["EVAL", script, 2, counter, key]).code == "WRONGTYPE"
    assert client(["GET", counter]) == b"3"


def test_commands_that_run_key_by_key_against_the_atomicity_of_their_bucket_are_reported(tmp_path):
    def counted(**labels):
        return node.metric("redis_non_atomic_commands_total", **labels)

    def reported():
        notices = json.loads(node.run("health", "-o", "json"))["notices"]
        return {name.lower() for own in notices if own["kind"] == "non_atomic_commands" for name in own["commands"]}

    def run_on_many_keys(client, count):
        words = pairs("wide", count)
        assert client.pipeline("MULTI", *(["INCR", key] for key in words[::2]), "EXEC")[-1] == [1] * count
        assert client(["MSET", *words]) == "OK"
        assert client(["DEL", *words[::2]]) == count

    with Target(tmp_path, settings={"ring.partitions": 16}) as node:
        node.create_bucket("batched", "--linearizable", "--redis-database=1", "--redis-atomicity=batch")
        node.create_bucket("strict", "--linearizable", "--redis-database=2")
        client = node.redis(2)
        run_on_many_keys(client, 1000)
        run_on_many_keys(node.redis(1), 1001)
        assert (counted(), reported()) == (0, set())

        assert client(["DEL", *pairs("wide", 1001)[::2]]) == 0
        assert (counted(command="del"), reported()) == (1, {"del"})

        # The commands are small, and only the lists that they change are over 8 MiB.
        lists = [f"list:{number}" for number in range(10)]
        assert [client(["RPUSH", key, bytes(900_000)]) for key in lists] == [1] * 10
        assert "CROSSSLOT" in client.pipeline("MULTI", *(["RPUSH", key, 1] for key in lists), "EXEC")[-1]
        assert ([client(["LLEN", key]) for key in lists], counted()) == ([1] * 10, 1)


def test_a_last_writer_wins_database_refuses_what_needs_a_transaction(connect):
    client = connect(database=1)
    assert client("MSET lww:a 1 lww:b 2") == "OK"
    for command in ("RENAME lww:a lww:c", "MSETNX lww:c 1 lww:d 1", ["EVAL", TRANSFER, 2, "lww:a", "lww:b"]):
        assert "linearizable" in client(command)
    assert client("MGET lww:a lww:b lww:c") == [b"1", b"2", NIL]


def test_on_a_full_disk_a_transaction_may_delete_and_renew_but_not_add(tmp_path, dial):
    with LocalCluster(tmp_path / "node", nodes=1, settings={"listen.drain_ms": 0}) as node:
        assert dial(port_of(node))("MSET a 1 b 1 c 1 d 1") == "OK"
    full = {"listen.drain_ms": 0, "storage.reserve_bytes": shutil.disk_usage(tmp_path).free * 5 // 4}
    with LocalCluster(tmp_path / "node", nodes=1, settings=full) as node:
        client = dial(port_of(node))
        eventually(lambda: client.pipeline("DEL probe", "SET probe 1")[1].startswith("OOM"))
        assert client("MSET e 1 f 1").code == "OOM"
        assert client.pipeline("MULTI", "EXPIRE a 600", "EXPIRE b 600", "EXEC")[-1] == [1, 1]
        assert client.pipeline("DEL c d", "EXISTS a b c d e f") == [2, 2]
