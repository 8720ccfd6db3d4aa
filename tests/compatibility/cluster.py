"""Three nodes without TLS, for the state that one node lacks: hints, votes on the layout, and the ages of peers."""

import contextlib
import json

from driver.cluster import Build, Cluster

from node import ORIGINAL_ID, PROGRAM, founding, until

CONFIG = """
node = {{ id = {node}, data_dir = "data-{node}", shards = 1, seed = "{seeds}", {addresses} }}
ring = {{ partitions = 4 }}
listen = {{ drain_ms = 0 }}
storage = {{ reserve_bytes = 1048576 }}
memory = {{ budget = "128MiB" }}
cluster = {{ id = "{id}", secret = "00112233445566778899aabbccddeeff", members = [{members}] }}
"""


class ThreeNodes(Cluster):
    def __init__(self, directory, version):
        super().__init__(Build("current", PROGRAM, founding(version)), directory, 3)

    def config(self, node):
        return CONFIG.format(
            node=node, id=ORIGINAL_ID, seeds=self.endpoints(), addresses=self.addresses(node), members=self.members()
        )

    @contextlib.contextmanager
    def serving(self, node):
        with self.start(node):
            yield
            self.stop(node)

    def until_hints(self, field):
        """Waits until a node reports hints that are pending (`hints`), or `delivered`."""

        def is_reported(output):
            replies = [member["reply"] for member in json.loads(output) if member["reply"]]
            return any(owner[field] for reply in replies for owner in reply["owners"])

        until(self, 1, "hints -o json", is_reported)
