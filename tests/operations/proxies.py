"""nginx and HAProxy with the files of deploy/proxies, and an HTTP client of theirs."""

import base64
import contextlib
import http.client
import os
import re
import shutil
import socket
import ssl
import subprocess
from dataclasses import dataclass

import pytest

from documents import read
from machines import PATIENCE, PROXY, eventually

FILES = {"nginx": "deploy/proxies/nginx.conf", "haproxy": "deploy/proxies/haproxy.cfg"}
USER, PASSWORD = "shop", "a password for tests"
LOGIN = {"Authorization": "Basic " + base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()}
# What the distribution's nginx.conf has around conf.d, but in one process that needs no root.
NGINX_MAIN = """
daemon off; master_process off; pid nginx.pid; events {}
http {
    access_log off; client_body_temp_path body; proxy_temp_path proxy;
    fastcgi_temp_path unused; uwsgi_temp_path unused; scgi_temp_path unused;
    include cartwheel.conf;
}
"""
ARGUMENTS = {
    "nginx": ["-p", ".", "-c", "nginx.conf", "-e", "stderr"],
    "haproxy": ["-db", "-n", "200", "-f", "cartwheel.conf"],
}


def program(name):
    return shutil.which(name, path=f"{os.environ['PATH']}:/usr/sbin")


# The tests of one proxy run in one process, so that they start only one cluster.
PROXIES = [
    pytest.param(
        name,
        marks=[pytest.mark.skipif(not program(name), reason=f"{name} is not installed"), pytest.mark.xdist_group(name)],
    )
    for name in FILES
]


@dataclass
class Response:
    status: int
    headers: http.client.HTTPMessage
    body: bytes


class Proxy:
    """A proxy on the machine db-9 of a site that has a CA."""

    def __init__(self, name, site):
        self.name, self.site, self.host = name, site, site.host(9)
        self.folder = site.machine(9)
        self.folder.mkdir()
        site.run(f"""
            cp ca/ca.crt {self.folder} && cd {self.folder}
            openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=proxy \
                -addext subjectAltName=DNS:db-9 -keyout proxy.key -out proxy.crt
            cat proxy.crt proxy.key > proxy.pem
        """)
        self.tls = ssl.create_default_context(cafile=self.folder / "proxy.crt")
        (self.folder / "nginx.conf").write_text(NGINX_MAIN)
        (self.folder / "cartwheel.conf").write_text(self._localized(read(FILES[name])))

    def _localized(self, config):
        """Changes only addresses and paths."""
        config = re.sub(r":?\b443\b", f"{self.host}:{PROXY}", self.site.localized(config))
        return config.replace(f"/etc/{self.name}/cartwheel", str(self.folder))

    @contextlib.contextmanager
    def running(self):
        with subprocess.Popen([program(self.name), *ARGUMENTS[self.name]], cwd=self.folder) as process:
            try:
                eventually(lambda: socket.create_connection((self.host, PROXY)).close())
                yield self
            finally:
                process.kill()

    def connect(self):
        return contextlib.closing(Connection(self.host, PROXY, timeout=PATIENCE, context=self.tls))


class Connection(http.client.HTTPSConnection):
    """A client that never repeats a request."""

    def ask(self, method, bucket, key, body=None, headers=None):
        # The default timeout of a node is too short for a busy machine.
        self.request(method, f"/v1/buckets/{bucket}/keys/{key}?timeout_ms=60000", body, LOGIN | (headers or {}))
        response = self.getresponse()
        return Response(response.status, response.headers, response.read())

    def assert_served(self):
        assert self.ask("GET", "default", "greeting").status == 200
