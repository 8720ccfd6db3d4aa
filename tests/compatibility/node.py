"""A one-node cluster with TLS and users. Its certificates are new each time, so no fixture expires."""

import contextlib
import os
import re
import tarfile
import time
from pathlib import Path

import boto3
from cartwheel_client import Client, Tls
from driver.cluster import Build, Cluster
from driver.processes import Failure, require
from wire import Connection

HERE = Path(__file__).resolve().parent
GOLDEN = HERE.parent / "golden"
PROGRAM = Path(os.environ.get("CARTWHEEL", HERE.parents[1] / "target/debug/cartwheel")).resolve()
# The founding version of each archive. The first form of 1.0 is that of commit 3e9c6617.
RELEASES = {"1.0-first-form": 1, "1.0": 1, "1.0-via-1.1": 1, "1.1": 2, "1.2": 3}
# The parts of an archive that are data directories.
DIRECTORIES = ["data", "cluster"]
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


def extract(name, directory):
    with tarfile.open(HERE / f"{name}.tar.xz") as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)
        archive.extractall(directory)


def founding(version):
    """The settings that found a cluster with this cluster version. Release 1.0 has none."""
    return (f"cluster.founding_version={version}",) if version > 1 else ()


def until(cluster, node, command, is_wanted=lambda output: True):
    """Repeats a command at a node until it succeeds with the wanted output."""
    deadline = time.monotonic() + PATIENCE
    while True:
        cluster.check()
        try:
            outcome = cluster.run(*command.split(), "--endpoint", cluster.address(node))
            if is_wanted(outcome):
                return
        except Failure as failure:
            outcome = failure
        assert time.monotonic() < deadline, outcome
        time.sleep(0.1)


def activate(cluster, version):
    """Returns once each node has marked its directory with the version."""
    until(cluster, 1, "cluster upgrade --yes")
    marks = [cluster.data(node) / f"cartwheel.version-{version}" for node in cluster.founders]
    require("all nodes have the version", lambda: all(mark.exists() for mark in marks), PATIENCE)


class Node(Cluster):
    def __init__(self, directory, cluster_id, version):
        dynamodb = ("listen.dynamodb=",) if version >= 2 else ()
        super().__init__(Build("current", PROGRAM, founding(version) + dynamodb), directory, 1, has_tls=True)
        self.id, self.port = cluster_id, self.ports[1]

    def config(self, node):
        return CONFIG.format(id=self.id, port=self.port, bridge=self.port + 1)

    def data(self, node):
        return self.directory / "data"

    def command(self, line, stdin=""):
        return self.run(*line.split(), limit=PATIENCE, stdin=stdin)

    @contextlib.contextmanager
    def serving(self):
        """Begins once the cluster is healthy, and stops the node unless the block has killed it."""
        with self.start(1):
            until(self, 1, "health")
            yield
            if self.nodes:
                self.stop(1)

    def client(self, **login):
        tls = Tls.from_directory(self.directory / ("ca" if login else "admin"))
        return Client(self.address(1), tls=tls, timeout=60, attempt_timeout=30, connect_timeout=30, **login)

    def redis(self):
        return contextlib.closing(Connection(self.port + 3, Tls.from_directory(self.directory / "admin").context))

    def dynamodb(self, access_key):
        """`access_key` is the output of `user add-access-key`."""
        variables = dict(re.findall(r"(AWS_\w+)=(\S+)", access_key))
        client = boto3.client(
            "dynamodb",
            endpoint_url=f"https://127.0.0.1:{self.port + 4}",
            region_name="us-east-1",
            verify=str(self.directory / "admin/ca.crt"),
            aws_access_key_id=variables["AWS_ACCESS_KEY_ID"],
            aws_secret_access_key=variables["AWS_SECRET_ACCESS_KEY"],
        )
        return contextlib.closing(client)
