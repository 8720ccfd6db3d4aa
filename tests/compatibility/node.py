"""A one-node cluster with TLS and users. Its certificates are new each time, so no fixture expires."""

import contextlib
import os
import subprocess
import time
from pathlib import Path

from cartwheel_client import Client, Tls
from cartwheel_client.testing import free_port
from wire import Connection

HERE = Path(__file__).resolve().parent
GOLDEN = HERE.parent / "golden"
PROGRAM = Path(os.environ.get("CARTWHEEL", HERE.parents[1] / "target/debug/cartwheel")).resolve()
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("CARTWHEEL")}
PATIENCE = 120
PASSWORD = "the password of ada"
ORIGINAL_ID, OTHER_ID = "10" * 16, "20" * 16
# These settings are a fixture too: every later version must accept them.
CONFIG = """
node = {{ id = 1, data_dir = "data", shards = 1 }}
ring = {{ partitions = 16 }}
listen = {{ redis = "", drain_ms = 0 }}
storage = {{ reserve_bytes = 1048576 }}
memory = {{ budget = "128MiB" }}
tls = {{ ca = "node-1/ca.crt", certificate = "node-1/node.crt", key = "node-1/node.key" }}

[cluster]
id = "{id}"
secret = "00112233445566778899aabbccddeeff"
members = [{{ id = 1, client = "127.0.0.1:{port}", bridge = "127.0.0.1:{bridge}" }}]
"""


class Node:
    def __init__(self, directory, cluster_id):
        self.directory, self.port = directory, free_port()
        self.endpoint = f"127.0.0.1:{self.port}"
        (directory / "node.toml").write_text(CONFIG.format(id=cluster_id, port=self.port, bridge=self.port + 1))
        for command in ("ca", "node 1 127.0.0.1", "client admin"):
            self.run(f"cert {command}")

    def run(self, command, stdin="", check=True):
        env = ENVIRONMENT | {"CARTWHEEL_ENDPOINTS": self.endpoint, "CARTWHEEL_TLS": "admin"}
        streams = {"input": stdin, "capture_output": True, "text": True}
        done = subprocess.run([PROGRAM, *command.split()], cwd=self.directory, env=env, timeout=PATIENCE, **streams)
        assert not check or done.returncode == 0, f"{command}\n{done.stdout}{done.stderr}"
        return done

    @contextlib.contextmanager
    def serving(self):
        """Yields the node's process, once the cluster is healthy."""
        flags = [] if (self.directory / "data").exists() else ["--bootstrap"]
        command = [PROGRAM, "serve", "--config=node.toml", "--stop-on-stdin-close", *flags]
        with subprocess.Popen(command, cwd=self.directory, env=ENVIRONMENT, stdin=subprocess.PIPE) as process:
            deadline = time.monotonic() + PATIENCE
            while (health := self.run("health", check=False)).returncode != 0:
                assert process.poll() is None and time.monotonic() < deadline, health
                time.sleep(0.1)
            yield process

    def client(self, **login):
        tls = Tls.from_directory(self.directory / ("ca" if login else "admin"))
        return Client(self.endpoint, tls=tls, timeout=60, attempt_timeout=30, **login)

    def redis(self):
        return contextlib.closing(Connection(self.port + 3, Tls.from_directory(self.directory / "admin").context))
