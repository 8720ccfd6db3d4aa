"""A client at the wrong port, and a password in the place of a command."""

import http.client
import itertools

import pytest

from ports import PORT_OFFSETS, Target, http_request
from wire import encode, eventually

NAMES = {"native": "the native protocol", "http": "HTTP", "redis": "the Redis protocol"}


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with Target(tmp_path_factory.mktemp("node")) as node:
        yield node


def native_error(node, stream):
    with pytest.raises(RuntimeError) as error:
        node.run("get", "default", "k", f"--endpoint=127.0.0.1:{stream.getpeername()[1]}")
    return " ".join(str(error.value).split())


def http_error(_, stream):
    stream.sendall(http_request("/health/ready"))
    with http.client.HTTPResponse(stream) as response:
        response.begin()
        assert response.status == 400
        return response.read().decode()


def redis_error(_, stream):
    stream.sendall(encode("PING"))
    with stream.makefile("rb") as replies:
        assert replies.read(4) == b"-ERR"
        return replies.readline().decode()


@pytest.mark.parametrize(("client", "port"), list(itertools.permutations(PORT_OFFSETS, 2)))
def test_a_client_at_a_wrong_port_learns_which_protocol_answers(node, client, port):
    error = {"native": native_error, "http": http_error, "redis": redis_error}[client]
    assert f"speaks {NAMES[port]}: for {NAMES[client]}" in error(node, node.dial(port))


def test_a_word_that_is_no_redis_command_is_in_no_log_and_no_metric(node):
    log = node.directory / "node-1/log"
    assert all("unknown command" in reply for reply in node.redis().pipeline("correct-horse", "BLPOP list 1"))
    eventually(lambda: "blpop" in log.read_text())
    assert "correct-horse" not in log.read_text() + node.http("/metrics").read().decode()
    assert node.metric("redis_refused_commands_total", command="other") == 1
