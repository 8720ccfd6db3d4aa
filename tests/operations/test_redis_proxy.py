"""The HAProxy section for Redis in SETUP.md, in front of three nodes."""

import contextlib
import os
import signal
import socket
import ssl
import subprocess

import pytest

from documents import BLOCK, OPERATIONS, sections
from machines import CLIENT, HTTP, PATIENCE, PROXY, eventually
from proxies import ARGUMENTS, program

REDIS = CLIENT + 3


def start_proxy(site, stack):
    ((_, config),) = BLOCK.findall(sections(OPERATIONS)["a-load-balancer-for-redis"])
    config = site.localized(config).replace(":6379", f"{site.host(9)}:{PROXY}").replace(":7403", f":{REDIS}")
    config = config.replace("port 7402", f"port {HTTP}").replace("/etc/haproxy/cartwheel", "ca")
    (site.home / "cartwheel.conf").write_text(config)
    process = stack.enter_context(subprocess.Popen([program("haproxy"), *ARGUMENTS["haproxy"]], cwd=site.home))
    stack.callback(process.kill)


def assert_pong(connection):
    connection.sendall(b"*1\r\n$4\r\nPING\r\n")
    assert connection.recv(100) == b"+PONG\r\n"


def connect(site, stack, node):
    """A connection through the proxy to a node. The handshake fails if the proxy has chosen another node."""
    tls = ssl.create_default_context(cafile=site.home / "ca/ca.crt")
    tls.load_cert_chain(site.home / "admin/client.crt", site.home / "admin/client.key")
    plain = socket.create_connection((site.host(9), PROXY), timeout=PATIENCE)
    connection = stack.enter_context(tls.wrap_socket(plain, server_hostname=site.host(node)))
    assert_pong(connection)
    return connection


@pytest.mark.skipif(not program("haproxy"), reason="haproxy is not installed")
def test_clients_are_moved_off_a_frozen_node_but_not_cut_off_from_a_stopping_node(site):
    site.env["CARTWHEEL_LISTEN__DRAIN_MS"] = "60000"
    site.create_cluster(f"""printf '[listen]\\nredis = "0.0.0.0:{REDIS}"\\n' | tee -a node-*/cartwheel.toml""")
    with contextlib.ExitStack() as stack:
        start_proxy(site, stack)
        frozen = eventually(lambda: connect(site, stack, 1))
        stopping = eventually(lambda: connect(site, stack, 2))
        # A node drains only if its HTTP port is in use, and the proxy's first check may be yet to come.
        eventually(lambda: site.run("curl -fsS --cacert ca/ca.crt https://db-2:7402/health/ready"))
        os.kill(int(site.pids()[1]), signal.SIGTERM)
        os.kill(int(site.pids()[0]), signal.SIGSTOP)
        with contextlib.suppress(ConnectionResetError, ssl.SSLEOFError):
            assert frozen.recv(100) == b""
        assert_pong(stopping)
        eventually(lambda: connect(site, stack, 3))
