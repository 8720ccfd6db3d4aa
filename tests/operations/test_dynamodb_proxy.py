"""deploy/proxies/haproxy-dynamodb.cfg, in front of three nodes."""

import contextlib
import http.client
import os
import signal
import ssl
import subprocess

import pytest

from documents import read
from machines import CLIENT, PATIENCE, PROXY, eventually
from proxies import ARGUMENTS, program

DYNAMODB = CLIENT + 4


def start_proxy(site, stack):
    config = site.localized(read("deploy/proxies/haproxy-dynamodb.cfg")).replace("/etc/haproxy/cartwheel", "ca")
    config = config.replace(":8000", f"{site.host(9)}:{PROXY}").replace(":7404", f":{DYNAMODB}")
    (site.home / "cartwheel.conf").write_text(config)
    process = stack.enter_context(subprocess.Popen([program("haproxy"), *ARGUMENTS["haproxy"]], cwd=site.home))
    stack.callback(process.kill)


def connect(site, stack, nodes):
    """A connection through the proxy, on which one of these nodes has answered."""
    tls = ssl.create_default_context(cafile=site.home / "ca/ca.crt")
    tls.check_hostname = False
    connection = http.client.HTTPSConnection(site.host(9), PROXY, timeout=PATIENCE, context=tls)
    stack.callback(connection.close)
    connection.request("GET", "/")
    assert b"healthy: the DynamoDB API" in connection.getresponse().read()
    subject = dict(part for (part,) in connection.sock.getpeercert()["subject"])
    assert subject["commonName"] in nodes
    return connection.sock


@pytest.mark.skipif(not program("haproxy"), reason="haproxy is not installed")
def test_clients_are_moved_off_a_frozen_node(site):
    site.create_cluster(f"""
        for n in 1 2 3; do printf '[listen]\\ndynamodb = "%s"\\n' db-$n:{DYNAMODB} >> node-$n/cartwheel.toml; done
    """)
    with contextlib.ExitStack() as stack:
        start_proxy(site, stack)
        frozen = eventually(lambda: connect(site, stack, ["node-1"]))
        os.kill(int(site.pids()[0]), signal.SIGSTOP)
        with contextlib.suppress(ConnectionResetError, ssl.SSLEOFError):
            assert frozen.recv(100) == b""
        eventually(lambda: connect(site, stack, ["node-2", "node-3"]))
