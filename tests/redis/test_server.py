"""The behaviour that Valkey can't be the oracle for."""

import select
import ssl
import time
from pathlib import Path
from urllib.request import urlopen

import pytest
from cartwheel_client import Client, NotAnInteger
from cartwheel_client.testing import LocalCluster

from wire import Error, eventually, port_of

NIL, MIB = "$-1", 1 << 20
PASSWORD = "correct-horse-battery"


def codes(connection, *commands):
    return [reply.code if isinstance(reply, Error) else reply for reply in connection.pipeline(*commands)]


@pytest.fixture(scope="module")
def strict_node(tmp_path_factory):
    settings = {"listen.redis": "", "redis.multi_key_writes": "false", "listen.drain_ms": 0}
    with LocalCluster(tmp_path_factory.mktemp("strict"), nodes=1, tls=True, settings=settings) as node:
        node.create_bucket("redis", "--linearizable", "--redis-database=0")
        for user, role, bucket in (("default", "write", "redis"), ("ada", "read", "redis"), ("bob", "read", "default")):
            node.run("user", "add", user, f"--role={role}", f"--bucket={bucket}", stdin=PASSWORD)
        yield node


@pytest.fixture
def tls(strict_node):
    return ssl.create_default_context(cafile=strict_node.directory / "admin/ca.crt")


def test_a_client_needs_tls_a_login_and_a_role(strict_node, dial, tls):
    assert "TLS" in dial(port_of(strict_node))("PING")
    client = dial(port_of(strict_node), tls)
    assert codes(client, "GET k", "HELLO 3", "AUTH eve guess", "GET k") == ["NOAUTH", "NOAUTH", "WRONGPASS", "NOAUTH"]
    assert codes(client, f"AUTH {PASSWORD}", "SET k 1", "FLUSHDB") == ["OK", "OK", "NOPERM"]
    assert client(f"HELLO 3 AUTH ada {PASSWORD}").mark == "%"
    assert codes(client, "GET k", "INCR k", "GET k") == [b"1", "NOPERM", b"1"]
    assert codes(client, f"AUTH bob {PASSWORD}", "GET k", "SCAN 0") == ["OK", "NOPERM", "NOPERM"]
    assert client("PSUBSCRIBE *").code == "NOPERM"


def test_a_script_has_the_roles_of_its_caller(strict_node, dial, tls):
    writer, reader, stranger = (dial(port_of(strict_node), tls) for _ in range(3))
    for client, user in ((writer, "default"), (reader, "ada"), (stranger, "bob")):
        assert client(f"AUTH {user} {PASSWORD}") == "OK"
    get, incr = (["EVAL", f"return redis.call('{name}', KEYS[1])", 1, "role"] for name in ("get", "incr"))
    assert codes(writer, incr, get, "SCRIPT FLUSH") == [1, b"1", "NOPERM"]
    assert codes(reader, get, incr, "RENAME role other", get) == [b"1", "NOPERM", "NOPERM", b"1"]
    assert codes(stranger, get, incr) == ["NOPERM", "NOPERM"]
    assert b"db0:" in reader("INFO keyspace") and b"db0:" not in stranger("INFO keyspace")
    assert b"user=ada" not in stranger("CLIENT LIST") and stranger("CLIENT KILL USER ada") == 0


def test_a_reader_does_not_write_by_the_commit_of_another_user(strict_node, dial, tls):
    users = ["default", "default", "ada"] * 3
    clients = [dial(port_of(strict_node), tls) for _ in users]
    for client, user in zip(clients, users, strict=True):
        assert client(f"AUTH {user} {PASSWORD}") == "OK"
    for client in clients:
        client.send(["MSET queued:a 1 queued:b 1"])
    assert [client.read().split()[0] for client in clients] == ["OK", "OK", "NOPERM"] * 3


def test_users_take_turns_with_their_long_scripts(strict_node, dial, tls):
    modest, *greedy = (dial(port_of(strict_node), tls) for _ in range(13))
    script = ["EVAL", "for _ = 1, ARGV[1] do end return 1", 0]
    assert modest.pipeline(f"AUTH {PASSWORD}", [*script, 1]) == ["OK", 1]
    for client in greedy:
        assert client(f"AUTH ada {PASSWORD}") == "OK"
    for client in greedy:
        client.send([[*script, 9_000_000]])
    sockets = [client.socket for client in greedy]
    select.select(sockets, [], [])
    assert modest([*script, 200_000]) == 1
    answered, _, _ = select.select(sockets, [], [], 0)
    replies = [(client.socket in answered, client.read()) for client in greedy]
    # The scripts that have waited for too long are refused.
    assert replies.count((True, 1)) <= 6


def test_a_setting_refuses_writes_to_several_keys_that_are_not_atomic(strict_node, dial, tls):
    tls.load_cert_chain(strict_node.directory / "admin/client.crt", strict_node.directory / "admin/client.key")
    client, keys = dial(port_of(strict_node), tls), ["a", "b", *range(999)]
    assert codes(client, "MSET a 1 b 1", ["DEL", *keys]) == ["OK", "CROSSSLOT"]
    assert codes(client, "MULTI", *(["SET", key, 3] for key in keys), "EXEC")[-1] == "EXECABORT"
    assert client("MGET a b 0") == [b"1", b"1", NIL]


def test_the_conditional_writes_of_redis_8_compare_values_and_digests(connect):
    client, digest = connect(), "b6acb9d84a38ff74"
    assert codes(client, ["SET", "if", "Hello world", "IFNE", "a"], "DIGEST if") == ["OK", digest.encode()]
    assert codes(client, f"SET if b IFDNE {digest}", f"SET if c IFDEQ {digest.upper()}") == [NIL, "OK"]
    assert codes(client, "DELEX if IFEQ b", "DELEX if IFEQ c", "DELEX if IFNE c") == [0, 1, 0]


def test_a_last_writer_wins_database_refuses_to_read_and_then_write(connect):
    client, other = connect(database=1), connect(2, database=1)
    assert client("SET page 1 EX 600") == "OK"
    for command in ("INCR page", "SET page 2 NX", "EXPIRE page 5", "HSET h a 1"):
        assert "linearizable" in client(command)
    refusal = client.pipeline("WATCH page", "MULTI", "SET page 2", "EXEC")[-1]
    assert refusal.code == "EXECABORT" and "linearizable" in refusal
    assert other("GET page") == b"1" and 500 < other("TTL page") <= 600
    assert (other("DEL page"), client("GET page")) == (1, NIL)
    assert client("SET page 1") == other("SET page 2 PXAT 1") == "OK" and client("GET page") == NIL


def test_a_last_writer_wins_database_expires_a_key_that_its_transaction_has_set(connect):
    assert connect(database=1).pipeline("MULTI", "MSET many 1", "EXPIRE many 600", "EXEC")[-1] == ["OK", 1]
    assert 500 < connect(1, database=1)("TTL many") <= 600
    assert "linearizable" in connect(database=1).pipeline("MULTI", "DEL many", "HSET many a 1", "EXEC")[-1][1]


def test_a_transaction_over_the_limit_of_its_replies_changes_nothing(connect):
    client = connect()
    assert client(["SET", "wide", "x" * MIB]) == "OK"
    refusal = client.pipeline("MULTI", "APPEND wide a", *["GET wide"] * 40, "APPEND wide b", "EXEC")[-1]
    assert refusal.code == "EXECABORT" and "their replies over" in refusal
    assert {len(reply) for reply in client.pipeline(*["GET wide"] * 40)} == {MIB}


def test_a_cluster_without_users_refuses_a_password(connect):
    assert codes(connect(), "AUTH secret", "AUTH ada secret", "PING") == ["ERR", "WRONGPASS", "PONG"]


def test_no_write_reaches_the_old_database_after_a_failed_select(connect):
    assert codes(connect(), "SELECT 99", "SET astray 1", "SELECT 0", "GET astray") == ["ERR", "ERR", "OK", NIL]


def test_a_subscription_that_would_stay_silent_is_refused(connect):
    client = connect()
    assert "feed" in client("PSUBSCRIBE __keyspace@0__:*")
    assert codes(client, "SUBSCRIBE news", "SUBSCRIBE __keyevent@2__:hset", "PING") == ["ERR", "ERR", "PONG"]


def test_notifications_come_from_other_nodes_and_go_on_after_flushdb(connect):
    writer, subscriber = connect(database=2), connect(2)
    assert subscriber("PSUBSCRIBE __keyspace@2__:n*") == [b"psubscribe", b"__keyspace@2__:n*", 1]
    for commands, key, event in (
        (["SET n1 v"], b"n1", b"set"),
        (["DEL n1"], b"n1", b"del"),
        (["SET n2 v PX 50"], b"n2", b"expired"),
        (["FLUSHDB", "SET n3 v"], b"n3", b"set"),
    ):
        assert set(writer.pipeline(*commands)) <= {"OK", 1}
        while (message := subscriber.read())[2:] != [b"__keyspace@2__:" + key, event]:
            assert message[0] == b"pmessage", message


def test_a_scan_goes_on_at_any_node(connect):
    nodes, keys = [connect(node, database=2) for node in (1, 2, 3)], [b"k%03d" % number for number in range(200)]
    nodes[0].pipeline("FLUSHDB", *(["SET", key, 1] for key in keys), "SADD kinds a", "SET other 1")
    assert nodes[0](["DEL", keys.pop()]) == 1
    found, cursor = [], 0
    while cursor != b"0":
        nodes.append(nodes.pop(0))
        cursor, page = nodes[0](["SCAN", cursor, "MATCH", "k*", "COUNT", 17, "TYPE", "string"])
        found += page
    assert sorted(found) == sorted(nodes[1]("KEYS k???")) == keys
    assert nodes[2]("DBSIZE") == 201


def test_a_command_over_a_limit_changes_nothing(connect):
    client, half = connect(), bytes(MIB // 2)
    assert client(["HSET", "big", "a", half]) == 1
    assert str(MIB) in client(["HSET", "big", "b", 1, "c", half])
    for command in (["SET", "big", bytes(8 * MIB + 1)], ["SETRANGE", "long", 8 * MIB, 1], ["SET", bytes(16385), 1]):
        assert client(command).code == "ERR"
    assert codes(client, "MULTI", *[["SET", "big", half]] * 21, "EXEC")[-1] == "EXECABORT"
    assert codes(client, "HKEYS big", "DEL big long") == [[b"a"], 1]


@pytest.mark.parametrize("frame", [b"*131073\r\n", b"*1\r\n$10485761\r\n", b"*1\r\n:1\r\n", b'GET "a\r\n'])
def test_a_bad_frame_ends_its_connection_after_the_earlier_replies(connect, frame):
    client = connect()
    client.socket.sendall(b"PING\r\n" + frame)
    assert client.read() == "PONG"
    assert client.read().startswith("ERR Protocol error")
    with pytest.raises(EOFError):
        client.read()


def test_a_client_may_write_100_000_commands_before_it_reads(connect):
    # Both the commands and the replies are more than the buffers of a socket take.
    text = bytes(250)
    replies = connect().pipeline(*["INCR piped", ["ECHO", text]] * 50_000)
    assert replies[::2] == list(range(1, 50_001))
    assert set(replies[1::2]) == {text}


def test_refused_commands_are_counted_by_name(cluster, connect):
    assert all("unknown command" in reply for reply in connect(3).pipeline("XADD log * a 1", "xadd log", "BLPOP a 1"))
    line = b'cartwheel_redis_refused_commands_total{node="node-3",command="%b"} %d'
    lines = {line % (b"xadd", 2), line % (b"blpop", 1)}
    eventually(lambda: lines <= set(urlopen(f"{cluster.http_urls[2]}/metrics").read().splitlines()))


def test_strings_are_ordinary_values_for_the_native_client(cluster, connect):
    client = connect()
    with Client(cluster.endpoints) as native:
        bucket = native.bucket("redis")
        bucket.put("shared", b"40", ttl=600)
        assert client("INCR shared") == 41 and 500 < client("TTL shared") <= 600
        assert bucket.counter("shared").add() == 42
        assert client("GETSET shared text") == b"42"
        assert bucket.get("shared").value() == b"text"


@pytest.mark.parametrize("text", ["007", "+5", "-0"])
def test_both_increments_refuse_the_same_texts(cluster, connect, text):
    assert codes(connect(), f"SET odd {text}", "INCR odd") == ["OK", "ERR"]
    with Client(cluster.endpoints) as native, pytest.raises(NotAnInteger):
        native.bucket("redis").counter("odd").add()


def is_frozen(cluster, node):
    """On a busy machine, threads run on for a moment after SIGSTOP."""
    return all(") T " in stat.read_text() for stat in Path(f"/proc/{cluster._running[node]}/task").glob("*/stat"))


def test_without_a_majority_errors_come_within_five_seconds_on_an_open_connection(cluster, connect):
    writer, reader, keys = connect(), connect(), [f"doubt:{number}" for number in range(20)]
    assert set(writer.pipeline(*(["INCR", key] for key in keys))) == {1}
    # A pipeline shares a commit, which fails before it writes. Only a single command can be in doubt.
    singles = {key: connect() for key in keys[10:]}
    with cluster.paused(2), cluster.paused(3):
        eventually(lambda: is_frozen(cluster, 2) and is_frozen(cluster, 3))
        began = time.monotonic()
        reader.send(["GET ready"])
        for key, single in singles.items():
            single.send([["INCR", key]])
        outcomes = codes(writer, *(["INCR", key] for key in keys[:10]))
        outcomes += [single.read().code for single in singles.values()]
        assert reader.read().code == "TRYAGAIN"
        assert time.monotonic() - began < 5
    assert {"INDOUBT"} <= set(outcomes) <= {"INDOUBT", "TRYAGAIN"}
    eventually(lambda: writer(["EXISTS", *keys]) == reader(["EXISTS", *keys]) == len(keys))
    for outcome, total in zip(outcomes, writer(["MGET", *keys]), strict=True):
        assert total == b"1" or (outcome, total) == ("INDOUBT", b"2")


def test_a_hash_at_its_limit_stays_readable(connect):
    client, field = connect(), b"f" * 65536
    assert client(["HSET", "brim", field, bytes(MIB - len(field) - 10)]) == 1
    assert client("HLEN brim") == 1


def test_a_small_value_gives_no_large_replies_beside_a_write(connect):
    client, commands = connect(), [["SADD", "sampled", "m" * 1000], "SRANDMEMBER sampled -1000"]
    refused = client.pipeline("MULTI", *commands, "EXEC")[-1]
    assert refused.code == "EXECABORT"
    assert client("EXISTS sampled") == 0
    added, members = client.pipeline(*commands)
    assert (added, len(members)) == (1, 1000)
    value = bytes(300_000)
    assert client.pipeline("MULTI", ["SET", "brief", value], "GET brief", "DEL brief", "EXEC")[-1] == ["OK", value, 1]
