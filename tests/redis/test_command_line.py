"""The command line shows the collections of Redis clients decoded."""

import json

import redis


def test_get_and_list_show_collections_as_json(cluster):
    port = int(cluster.endpoints[0].rpartition(":")[2]) + 3
    cluster.create_bucket("decoded", "--linearizable", "--redis-database=77")
    with redis.Redis(port=port, db=77) as client:
        client.hset("hash", mapping={"name": "ada"})
        client.rpush("list", "b", "a")
        client.sadd("set", "x")
        client.zadd("zset", {"late": 2.5, "early": 1})
        client.set("string", "plain")
    wanted = {"hash": {"name": "ada"}, "list": ["b", "a"], "set": ["x"], "zset": {"early": 1, "late": 2.5}}
    for key, value in wanted.items():
        assert json.loads(cluster.run("get", "decoded", key)) == value
        assert json.loads(cluster.run("get", "decoded", key, "-o", "json"))["json"] == value
    assert cluster.run("get", "decoded", "string") == "plain"
    assert 'list\t["b","a"]' in cluster.run("list", "decoded", "--values").splitlines()
