"""The work of commands on collections near their limit."""

import pytest

from ports import Target

MEMBERS = 30_000


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with Target(tmp_path_factory.mktemp("node"), settings={"ring.partitions": 16}) as node:
        yield node


@pytest.mark.parametrize(
    ("command", "reply"),
    [
        ("ZREVRANK board 7", MEMBERS - 8),
        ("ZREVRANGE board 1 2", [b"29998", b"29997"]),
        ("ZRANGEBYSCORE board (5 +inf LIMIT 1 2", [b"7", b"8"]),
        ("ZCOUNT board 10 +inf", MEMBERS - 10),
    ],
)
def test_a_pipeline_of_small_reads_of_a_large_sorted_set_succeeds(node, command, reply):
    redis = node.redis()
    redis(["ZADD", "board", "NX", *(number for number in range(MEMBERS) for _ in range(2))])
    assert redis.pipeline(*[command] * 500) == [reply] * 500


def test_a_transaction_sees_its_own_changes_of_the_order(node):
    steps = ["ZADD z 1 a 2 b", "ZRANK z b", "ZADD z 0 b", "ZRANK z b", "ZREM z b", "ZRANGE z 0 -1"]
    assert node.redis().pipeline("MULTI", *steps, "EXEC")[-1] == [2, 1, 0, 0, 1, [b"a"]]


def test_the_bytes_of_the_inputs_of_a_union_count_as_work(node):
    redis = node.redis()
    assert redis(["SADD", "wide", "x" * 1_000_000]) == 1
    assert redis(["SUNIONSTORE", "union", *["wide"] * 10]) == 1
    assert "over the limit" in redis(["SUNIONSTORE", "union", *["wide"] * 200])


def test_the_copies_of_a_list_count_as_work_also_if_they_are_not_stored(node):
    redis = node.redis()
    assert redis.pipeline(["RPUSH", "long", *["x" * 1000] * 1000], "SET taken 1") == [1000, "OK"]
    assert "over the limit" in str(redis.pipeline("MULTI", "LLEN long", *["COPY long taken"] * 300, "EXEC")[-1])
