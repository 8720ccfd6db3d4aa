"""The order of a pipeline's commands, and the atomicity of a database without a chosen one."""

from concurrent.futures import ThreadPoolExecutor

import pytest


@pytest.mark.parametrize("width", [1, 8])
def test_of_two_pipelines_that_write_and_read_one_sees_the_other(connect, width):
    def send(redis, own, other):
        writes = [f"SET {own}:{index} 1" for index in range(width)]
        replies = redis.pipeline(*writes, *(f"GET {other}:{index}" for index in range(width)))
        assert replies[:width] == ["OK"] * width
        return replies[width:] == [b"1"] * width

    connections = [connect(1), connect(2)]
    with ThreadPoolExecutor(2) as threads:
        for turn in range(25):
            keys = [f"order:{width}:{turn}:{side}" for side in "ab"]
            assert any(list(threads.map(send, connections, keys, reversed(keys))))


def test_each_command_of_a_shared_commit_has_its_own_result(connect):
    redis = connect()
    commands = ["SET own:a x", "INCR own:b", "LPUSH own:a 1", "SET own:c", "INCR own:b"]
    replies = redis.pipeline(*commands, "SET own:d 1", "GET own:a", "LLEN own:a", "GET own:b", "GET own:d")
    codes = [getattr(reply, "code", reply) for reply in replies]
    assert codes == ["OK", 1, "WRONGTYPE", "ERR", 2, "OK", b"x", "WRONGTYPE", b"2", b"1"]


def test_a_multi_over_the_limit_is_refused_in_a_bucket_without_a_chosen_atomicity(connect):
    redis = connect(database=2)
    assert "CROSSSLOT" in redis.pipeline("MULTI", *(f"SET torn:{key} 1" for key in range(1001)), "EXEC")[-1]
    assert redis("EXISTS torn:0") == 0
