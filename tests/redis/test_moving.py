"""`cartwheel redis import` and `export`, against Valkey 9.1."""

import contextlib
import json
import os
import shutil
import socket
import subprocess
import threading
from pathlib import Path

import pytest
from cartwheel_client.testing import free_port

from ports import MIB, Target
from wire import Connection, eventually

BINARY = bytes(range(256))
HOUR_MS = 3_600_000
SCORES = ["-inf", "-1.5", "0", "5e-324", "0.1", "9007199254740993", "1.7976931348623157e308", "inf"]
# The writes of each type, without their key.
WRITES = {
    "string": ["SET", BINARY],
    "hash": ["HSET", BINARY, "", "", BINARY, "field", "value"],
    "set": ["SADD", BINARY, "", 7],
    "list": ["RPUSH", "b", BINARY, "", "a", "b"],
    "zset": ["ZADD", 1, "", 1, BINARY, *(word for score in SCORES for word in (score, f"at {score}"))],
}
READS = {
    "string": ["GET"],
    "hash": ["HGETALL"],
    "set": ["SMEMBERS"],
    "list": ["LRANGE", 0, -1],
    "zset": ["ZRANGE", 0, -1, "WITHSCORES"],
}


class Valkey:
    def __init__(self, folder, options):
        self.folder, self.options, self.socket = folder, options, folder / "socket"
        self.start()

    def start(self):
        (log := self.folder / "log").write_text("")
        options = ["--port", "0", "--unixsocket", "socket", "--logfile", "log", "--save", "", *self.options]
        self.process = subprocess.Popen(["valkey-server", *options], cwd=self.folder)
        eventually(lambda: "Ready to accept" in log.read_text() or self.process.poll() is not None)

    def close(self):
        self.process.kill()
        self.process.wait()

    def url(self, database=0):
        return f"unix://{self.socket}?db={database}"

    def __call__(self, *commands, database=0):
        with contextlib.closing(Connection(self.socket)) as connection:
            return connection.pipeline(["SELECT", database], *commands)[1:]


@pytest.fixture
def start_valkey(tmp_path_factory):
    if not shutil.which("valkey-server") or b" v=9.1." not in subprocess.check_output(["valkey-server", "-v"]):
        pytest.skip("valkey-server 9.1 is not installed")
    with contextlib.ExitStack() as stack:
        yield lambda *options: stack.enter_context(
            contextlib.closing(Valkey(tmp_path_factory.mktemp("valkey"), options))
        )


@pytest.fixture
def valkey(start_valkey):
    return start_valkey()


@pytest.fixture
def node(tmp_path):
    with Target(tmp_path / "node", settings={"ring.partitions": 16}) as node:
        yield node


def attempt(node, *arguments, password=""):
    command = [node.program, "redis", *map(str, arguments), f"--endpoint={node.endpoints[0]}"]
    environment = os.environ | {"REDISCLI_AUTH": password}
    return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=120)


def copy(node, *arguments, code=0, **options):
    done = attempt(node, *arguments, "-o", "json", **options)
    assert done.returncode == code, done.stdout + done.stderr
    return json.loads(done.stdout)


def counts(summary):
    return {reason: left_out["keys"] for reason, left_out in summary["reasons"].items()}


def fill(valkey, types, database=0):
    """Writes each type with and without an expiry, and returns the keys with their types."""
    keys = {}
    for name in types:
        command, *words = WRITES[name]
        lasting, expiring = name.encode() + b"\xff\0\r\n", name.encode()
        writes = [[command, lasting, *words], [command, expiring, *words], ["PEXPIRE", expiring, HOUR_MS]]
        assert valkey(*writes, database=database)[-1] == 1
        keys |= {lasting: name, expiring: name}
    return keys


def state(send, key, name):
    command, *words = READS[name]
    found, value, expiry = send(["TYPE", key], [command, key, *words], ["PEXPIRETIME", key])
    assert found == name
    if name == "hash":
        value = dict(zip(value[::2], value[1::2], strict=True))
    elif name == "set":
        value = sorted(value)
    elif name == "zset":
        value = value[::2], [*map(float, value[1::2])]
    return value, expiry


def assert_same(keys, source, target):
    for key, name in keys.items():
        (value, expiry), (copied, copied_expiry) = state(source, key, name), state(target, key, name)
        assert copied == value
        assert copied_expiry == -1 if expiry == -1 else abs(copied_expiry - expiry) < 10_000


def test_a_round_trip_keeps_all_types_and_expiries_and_replaces_keys(node, valkey):
    keys = fill(valkey, WRITES)
    # These need several pages and several batches.
    more = {b"k%d" % number: number for number in range(2500)} | {b"empty": ""}
    more |= {b"large%d" % number: BINARY * 12_000 for number in range(4)}
    valkey(*(["SET", key, value] for key, value in more.items()))
    keys |= dict.fromkeys(more, "string")
    node.redis().pipeline("SET hash old", ["SET", b"string\xff\0\r\n", "old", "EX", 60])
    valkey("RPUSH list old", "SET zset old", "SET k1 old EX 60", "SET other stays", database=5)

    for summary in (
        copy(node, "import", valkey.url()),
        copy(node, "export", valkey.url(5), "--bucket=redis"),
        copy(node, "export", valkey.url(5), "--bucket=redis"),
    ):
        assert (summary["bucket"], summary["transferred"], summary["reasons"]) == ("redis", len(keys), {})
    assert_same(keys, valkey, lambda *commands: valkey(*commands, database=5))
    assert valkey("DBSIZE", "GET other", database=5) == [len(keys) + 1, b"stays"]


def test_the_redis_port_reads_imported_strings_hashes_and_sets(node, valkey):
    keys = fill(valkey, ["string", "hash", "set"], database=3)
    valkey("SET forgotten 1", database=7)
    done = attempt(node, "import", valkey.url(3))
    assert done.stdout.startswith("redis-3: imported 6, skipped 0, gone 0") and "their own: 7" in done.stderr
    assert_same(keys, lambda *commands: valkey(*commands, database=3), node.redis(3).pipeline)


def test_the_redis_port_reads_imported_lists_and_sorted_sets(node, valkey):
    keys = fill(valkey, ["list", "zset"])
    copy(node, "import", valkey.url())
    assert_same(keys, valkey, node.redis().pipeline)


def test_an_import_counts_and_names_what_it_leaves_out(node, valkey):
    valkey(
        *(f"XADD stream{number} * a b" for number in range(12)),
        ["SET", "", "empty key"],
        ["SET", "k" * (16 * 1024 + 1), "long key"],
        ["SET", "k" * (16 * 1024), "fits"],
        ["SETRANGE", "long", 8 * MIB, "x"],
        ["RPUSH", "many", *["x"] * (MIB // 10 + 1)],
        ["SADD", "huge", "x" * (20 * MIB)],
        ["HSET", "over", "f", "x" * (MIB - 10)],
        ["HSET", "fits", "f", "x" * (MIB - 11)],
        ["ZADD", "zover", 1, "x" * (MIB - 17)],
        ["ZADD", "zfits", 1, "x" * (MIB - 18)],
        "HSET volatile a 1 b 2",
        "HEXPIRE volatile 3600 FIELDS 1 b",
    )
    summary = copy(node, "import", valkey.url(), code=3)
    assert counts(summary) == {"other_type": 12, "key_length": 2, "too_large": 5, "field_expiries": 1}
    assert (summary["transferred"], summary["skipped"], summary["stopped"]) == (3, 20, False)
    assert len(summary["reasons"]["other_type"]["named"]) == 10
    large = {named["name"]: named["reason"] for named in summary["reasons"]["too_large"]["named"]}
    assert "items" in large["many"] and "memory" in large["huge"]
    # The values that are far over their limit were never fetched.
    statistics = valkey("INFO commandstats")[0].decode()
    assert "lrange" not in statistics and "smembers" not in statistics and "cmdstat_get:calls=1," in statistics
    assert node.redis()("HSTRLEN fits f") == MIB - 11

    done = attempt(node, "import", valkey.url(), "--allow-skipped")
    assert done.returncode == 0 and "unsupported type: 12 keys" in done.stdout and "and 2 more" in done.stdout


def test_an_import_says_that_it_leaves_out_functions(node, valkey):
    library = "#!lua name=shop\nredis.register_function('one', function() return 1 end)"
    valkey("SET kept 1", ["FUNCTION", "LOAD", library])
    try:
        summary = copy(node, "import", valkey.url(), code=3)
    finally:
        valkey("FUNCTION FLUSH")
    assert (summary["transferred"], counts(summary)) == (1, {"functions": 1})


def test_an_import_copies_and_names_the_keys_that_no_command_can_use(node, valkey):
    keys = fill(valkey, WRITES) | {b"board": "zset", b"window": "zset"}
    valkey("ZADD board 10 ada 2500 bob", "ZADD window 1790000000000 first 1790000000250 second")
    assert not copy(node, "import", valkey.url()).get("unusable")

    # The second HyperLogLog has the dense encoding.
    valkey("PFADD visitors ada bob", ["PFADD", "viewers", *range(5000)])
    assert copy(node, "import", valkey.url()).get("unusable", {}).keys() == {"hyperloglog"}

    valkey("GEOADD shops 13.361389 38.115556 palermo -122.27652 37.805186 oakland")
    unusable = copy(node, "import", valkey.url())["unusable"]
    assert {kind: (own["count"], sorted(own["keys"])) for kind, own in unusable.items()} == {
        "hyperloglog": (2, ["viewers", "visitors"]),
        "geospatial": (1, ["shops"]),
    }
    done = attempt(node, "import", valkey.url())
    assert done.returncode == 0
    for word in ("HyperLogLog", "viewers", "visitors", "geospatial", "shops"):
        assert word in done.stdout + done.stderr
    assert_same(keys | {b"viewers": "string", b"visitors": "string", b"shops": "zset"}, valkey, node.redis().pipeline)


def test_a_last_writer_wins_bucket_takes_only_strings(node, valkey):
    node.create_bucket("pages", "--conflict=lww", "--redis-database=0")
    keys = fill(valkey, WRITES)
    summary = copy(node, "import", valkey.url(), code=3)
    assert (summary["bucket"], counts(summary)) == ("pages", {"not_linearizable": 8})
    assert_same({key: name for key, name in keys.items() if name == "string"}, valkey, node.redis().pipeline)


def test_an_export_counts_what_it_leaves_out_and_stops_at_a_refusal(node, valkey):
    assert node.redis()("SET good 1") == "OK"
    for name in ("hash", "stream"):
        node.run("put", "redis", name, "text", f"--content-type=application/vnd.cartwheel.redis-{name}")
    assert counts(copy(node, "export", valkey.url(), code=3)) == {"malformed": 1, "other_type": 1}
    assert valkey("KEYS *", "CONFIG SET maxmemory 1") == [[b"good"], "OK"]
    done = attempt(node, "export", valkey.url())
    assert done.returncode == 3 and "stopped before the end" in done.stdout and "maxmemory" in done.stderr
    assert valkey("GET good") == [b"1"]


@pytest.mark.parametrize("policy", ["allkeys-lru", "noeviction"])
def test_an_export_into_too_little_memory_fails_and_counts_its_writes(node, valkey, policy):
    connection = node.redis()
    for number in range(100):
        connection.pipeline(["SET", f"a{number}", "x" * 30_000], ["SET", f"b{number}", "x" * 30_000, "EX", 600])
    used = int(valkey("INFO memory")[0].decode().split("used_memory:")[1].split()[0])
    assert valkey(["CONFIG", "SET", "maxmemory", used + 2 * MIB, "maxmemory-policy", policy]) == ["OK"]
    done = attempt(node, "export", valkey.url(), "-o", "json")
    assert done.returncode == 3 and "raise the server's maxmemory" in done.stderr, done.stderr
    (kept,) = valkey("DBSIZE")
    assert 0 < kept < 200
    assert json.loads(done.stdout)["transferred"] == (kept if policy == "noeviction" else 200)


def test_an_import_from_a_replica_that_is_not_in_sync_fails(node, valkey):
    valkey(f"REPLICAOF 127.0.0.1 {free_port()}")
    done = attempt(node, "import", valkey.url())
    assert done.returncode == 3 and "not in sync" in done.stderr, done.stderr


@contextlib.contextmanager
def interrupted(valkey, word, action):
    """Yields the URL of a relay that calls `action` before it first passes on `word`."""
    path, actions = valkey.folder / "relay", [action]

    def pump(source, target):
        with contextlib.suppress(OSError):
            while data := source.recv(MIB):
                if actions and word in data:
                    actions.pop()()
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    def accept():
        with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
            while True:
                client = stack.enter_context(listener.accept()[0])
                server = stack.enter_context(socket.socket(socket.AF_UNIX))
                server.connect(str(valkey.socket))
                for ends in ((client, server), (server, client)):
                    threading.Thread(target=pump, args=ends, daemon=True).start()

    with socket.create_server(str(path), family=socket.AF_UNIX) as listener:
        threading.Thread(target=accept, daemon=True).start()
        yield f"unix://{path}"
        listener.shutdown(socket.SHUT_RDWR)
    assert not actions


@pytest.mark.parametrize("word", [b"TYPE", b"STRLEN", b"MULTI"])
def test_keys_may_change_their_type_or_vanish_between_two_commands(node, valkey, word):
    valkey("MSET changes 1 vanishes 2")
    with interrupted(valkey, word, lambda: valkey("DEL changes vanishes", "SADD changes member")) as url:
        summary = copy(node, "import", url)
    assert (summary["transferred"], summary["skipped"], counts(summary)) == (1, 0, {"gone": 1})
    assert node.redis()("SMEMBERS changes") == [b"member"]


def test_a_lost_connection_is_opened_again(node, valkey):
    keys = fill(valkey, ["hash"])
    with interrupted(valkey, b"MULTI", lambda: valkey("CLIENT KILL TYPE normal")) as url:
        assert copy(node, "import", url)["transferred"] == 2
    assert_same(keys, valkey, node.redis().pipeline)


def test_a_restart_of_the_server_stops_the_copy(node, valkey):
    fill(valkey, ["hash"])
    with interrupted(valkey, b"MULTI", lambda: (valkey.close(), valkey.start())) as url:
        done = attempt(node, "import", url)
    assert done.returncode == 3 and "restarted or failed over" in done.stderr


def test_a_demotion_of_the_server_fails_the_import(node, valkey):
    fill(valkey, ["hash"])
    with interrupted(valkey, b"MULTI", lambda: valkey(f"REPLICAOF 127.0.0.1 {free_port()}")) as url:
        done = attempt(node, "import", url)
    assert done.returncode == 3 and "the copy may lack keys" in done.stderr, done.stderr


def test_the_first_expiry_of_a_field_may_begin_during_the_import(node, valkey):
    valkey("HSET session token x")
    with interrupted(valkey, b"MULTI", lambda: valkey("HEXPIRE session 3600 FIELDS 1 token")) as url:
        assert counts(copy(node, "import", url, code=3)) == {"field_expiries": 1}


def test_tls_and_the_documented_permissions_are_enough(node, start_valkey, tmp_path):
    node.run("cluster", "init", "--tls", f"--dir={tmp_path / 'tls'}", "127.0.0.1:7400")
    port, own = free_port(), tmp_path / "tls/node-1"
    files = ["--tls-cert-file", own / "node.crt", "--tls-key-file", own / "node.key"]
    valkey = start_valkey("--bind", "127.0.0.1", "--tls-port", str(port), "--tls-ca-cert-file", own / "ca.crt", *files)
    guide = (Path(__file__).parents[2] / "docs/using/REDIS.md").read_text()
    for user, rules in {
        "reader": "~* +@read +@transaction +info +select",
        "writer": "~* +@write +@transaction +info +select",
    }.items():
        assert f"`{rules}`" in guide
        assert valkey(f"ACL SETUSER {user} on >s3cret {rules}") == ["OK"]
    keys = fill(valkey, WRITES)
    (tmp_path / "password").write_text("s3cret\n")
    tls, address = f"--redis-tls={tmp_path / 'tls/admin'}", f"127.0.0.1:{port}"

    copy(node, "import", f"rediss://reader@{address}", tls, f"--redis-password-file={tmp_path / 'password'}")
    copy(node, "export", f"rediss://writer@{address}/1", tls, "--bucket=redis", password="s3cret")
    assert_same(keys, valkey, lambda *commands: valkey(*commands, database=1))
    for arguments, password, code, text in [
        ([f"rediss://reader@{address}", tls], "wrong-s3cret", 3, "check the user, the password"),
        ([f"rediss://reader@{address}", tls], "", 2, "needs a password"),
        ([f"rediss://s3cret@{address}", tls], "", 2, "needs a password"),
        ([f"rediss://reader@{address}"], "s3cret", 4, "certificate"),
        ([f"rediss://reader:s3cret@{address}", tls], "", 2, "the URL has a password"),
        ([f"rediss://reader:s3cret/@{address}", tls], "", 2, "the URL is invalid"),
    ]:
        done = attempt(node, "import", *arguments, password=password)
        assert done.returncode == code and text in done.stderr and "s3cret" not in done.stderr, done.stderr


def test_a_wrong_server_or_bucket_is_refused_before_any_write(node, start_valkey):
    cluster = start_valkey("--cluster-enabled", "yes", "--bind", "127.0.0.1", "--cluster-port", str(free_port()))
    valkey = start_valkey()
    node.create_bucket("redis-2")
    for arguments, code, text in [
        (["import", cluster.url()], 2, "cluster mode"),
        (["import", valkey.url() + "&user=nobody"], 2, "needs a password"),
        (["import", f"redis://127.0.0.1:{free_port()}"], 4, "check the URL"),
        (["export", f"redis://127.0.0.1:{free_port()}?db=3"], 2, "takes parameters after"),
        (["import", valkey.url(), "--bucket=default"], 2, "can't be a Redis database"),
        (["import", valkey.url(2)], 2, "the bucket redis-2 exists already"),
        (["export", valkey.url(15)], 2, "no bucket is the Redis database 15"),
    ]:
        done = attempt(node, *arguments)
        assert done.returncode == code and text in done.stderr, done.stderr
    assert {row["name"] for row in json.loads(node.run("bucket", "list", "-o", "json"))} == {"default", "redis-2"}
