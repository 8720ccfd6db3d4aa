"""What tools and operators learn about the port: `INFO`, `CLIENT`, `COMMAND` and `cartwheel health`."""

import json
from urllib.request import urlopen

import pytest
import redis
from cartwheel_client.testing import LocalCluster

from wire import eventually, port_of


@pytest.fixture
def node(tmp_path):
    with LocalCluster(tmp_path / "node", nodes=1, settings={"listen.drain_ms": 0}) as node:
        yield node


def notices(cluster):
    return {notice["kind"]: notice for notice in json.loads(cluster.run("health", "-o", "json"))["notices"]}


def test_info_counts_keys_commands_and_clients(node, dial):
    client = dial(port_of(node))
    client.pipeline("SET a 1", "SET b 1 EX 1000", "GET a", "GET missing", "LPUSH a 1", "SELECT 15", "SADD c 1")
    with redis.Redis(port=port_of(node)) as library:
        info = library.info("all")
        assert library.config_get("maxmemory*") == {"maxmemory": "0", "maxmemory-policy": "noeviction"}
        assert library.memory_usage("a") == 1
    assert (info["db0"]["keys"], info["db0"]["expires"], info["db15"]["keys"]) == (2, 1, 1)
    assert 900_000 < info["db0"]["avg_ttl"] <= 1_000_000
    assert (info["keyspace_hits"], info["keyspace_misses"], info["connected_clients"]) == (1, 1, 2)
    assert (info["cmdstat_set"]["calls"], info["cmdstat_get"]["calls"]) == (2, 2)
    assert info["total_error_replies"] >= 1 and info["total_net_input_bytes"] > 100 and info["used_memory"] > 0


def test_info_estimates_a_large_database(node, dial):
    client = dial(port_of(node))
    client.pipeline(*(f"SET {number} 1" + " EX 1000" * (number % 2) for number in range(2000)))
    with redis.Redis(port=port_of(node)) as library:
        eventually(lambda: library.info("keyspace")["db0"]["keys"] == 2000)
        assert 500 < library.info("keyspace")["db0"]["expires"] < 1500


def test_a_connection_is_listed_and_killed(cluster, connect):
    victim = connect(database=1)
    assert victim("CLIENT SETNAME victim") == "OK"
    with redis.Redis(port=port_of(cluster)) as library:
        [listed] = [client for client in library.client_list() if client["name"] == "victim"]
        assert (listed["addr"], listed["db"]) == ("{}:{}".format(*victim.socket.getsockname()), "1")
        assert library.client_kill_filter(_id=listed["id"]) == 1
    with pytest.raises(EOFError):
        victim.read()


def test_command_gives_arities_and_key_positions(cluster):
    with redis.Redis(port=port_of(cluster)) as library:
        commands = library.command()
        assert len(commands) == library.command_count()
    described = [
        [commands[name][field] for field in ("arity", "first_key_pos", "last_key_pos", "step_count")]
        for name in ("get", "mset", "eval")
    ]
    assert described == [[2, 1, 1, 1], [-3, 1, -1, 2], [-3, 0, 0, 0]]


def test_health_names_refused_commands_also_those_that_a_script_has_hidden(node, dial):
    client = dial(port_of(node))
    assert client.pipeline("SET k 1", "COMMAND DOCS")[0] == "OK" and not notices(node)
    hidden = "redis.call('get', KEYS[1]) redis.pcall('xadd', KEYS[1]) return 1"
    assert client.pipeline("PUBLISH news a", ["EVAL", hidden, 1, "k"])[1] == 1
    assert notices(node)["refused_commands"]["message"].endswith("in the last 15 minutes: PUBLISH, XADD")


def test_health_names_a_collection_at_80_percent_of_its_limit_until_it_shrinks(node, dial):
    client = dial(port_of(node))
    assert client(["RPUSH", "log", *[bytes(990)] * 838]) == 838 and not notices(node)
    assert client(["RPUSH", "log", bytes(990)]) == 839
    assert '"log" of the Redis database 0 has 839000 of at most 1048576' in notices(node)["large_collection"]["message"]
    assert b'redis_large_collections{node="node-1"} 1' in urlopen(f"{node.http_urls[0]}/metrics").read()
    assert client("LTRIM log 0 9") == "OK"
    eventually(lambda: not notices(node))
