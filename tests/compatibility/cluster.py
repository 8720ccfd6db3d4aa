"""Three nodes without TLS, for the state that one node lacks: hints, votes on the layout, and the ages of peers."""

import contextlib
import json
import subprocess
import time

from cartwheel_client.testing import free_port

from node import ENVIRONMENT, ORIGINAL_ID, PATIENCE, PROGRAM

NODES = (1, 2, 3)
CONFIG = """
node = {{ id = {node}, data_dir = "data-{node}", shards = 1, seed = "{seeds}", {addresses} }}
ring = {{ partitions = 4 }}
listen = {{ drain_ms = 0 }}
storage = {{ reserve_bytes = 1048576 }}
memory = {{ budget = "128MiB" }}
cluster = {{ id = "{id}", secret = "00112233445566778899aabbccddeeff", members = [{members}] }}
"""


class Cluster:
    def __init__(self, directory):
        self.directory, first = directory, free_port(len(NODES))
        self.ports = {node: first + 10 * (node - 1) for node in NODES}
        addresses = {node: f'client = "{self.endpoint(node)}", bridge = "{self.endpoint(node, 1)}"' for node in NODES}
        members = ", ".join(f"{{ id = {node}, {addresses[node]} }}" for node in NODES)
        seeds = ",".join(map(self.endpoint, NODES))
        directory.mkdir(exist_ok=True)
        for node in NODES:
            config = CONFIG.format(node=node, id=ORIGINAL_ID, seeds=seeds, addresses=addresses[node], members=members)
            (directory / f"{node}.toml").write_text(config)

    def endpoint(self, node, offset=0):
        return f"127.0.0.1:{self.ports[node] + offset}"

    @contextlib.contextmanager
    def serving(self, node):
        command = [PROGRAM, "serve", f"--config={node}.toml", "--stop-on-stdin-close"]
        with subprocess.Popen(command, cwd=self.directory, env=ENVIRONMENT, stdin=subprocess.PIPE):
            yield

    def until(self, node, command, is_wanted=lambda output: True):
        """Repeats a command until it succeeds with the wanted output."""
        words = [PROGRAM, *command.split(), "--endpoint", self.endpoint(node)]
        deadline = time.monotonic() + PATIENCE
        while True:
            done = subprocess.run(words, env=ENVIRONMENT, timeout=PATIENCE, capture_output=True, text=True)
            if done.returncode == 0 and is_wanted(done.stdout):
                return
            assert time.monotonic() < deadline, done
            time.sleep(0.1)

    def until_hints(self, field):
        """Waits until a node reports hints that are pending (`hints`), or `delivered`."""

        def is_reported(output):
            replies = [member["reply"] for member in json.loads(output) if member["reply"]]
            return any(owner[field] for reply in replies for owner in reply["owners"])

        self.until(1, "hints -o json", is_reported)
