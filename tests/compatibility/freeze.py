"""`target/python/bin/python tests/compatibility/freeze.py VERSION` writes the fixtures of a release to VERSION.tar.xz.

It runs the program in CARTWHEEL. The fixtures of a published release never change.
"""

import shutil
import sys
import tarfile
import tempfile
from argparse import ArgumentParser
from pathlib import Path

sys.path += [
    str(Path(__file__).resolve().parents[2] / path) for path in ("benches", "clients/python/src", "tests/redis")
]

from driver.cluster import Build

import contents
import contents_v2
import contents_v3
import table
from cluster import ThreeNodes
from node import DIRECTORIES, GOLDEN, HERE, ORIGINAL_ID, PASSWORD, PROGRAM, Node, until

PARTS = [
    *DIRECTORIES,
    "context",
    "cursor",
    "access-key",
    "backup",
    "encrypted-backup",
    "backup.key",
    "export",
    "golden",
]


def fill(node):
    with node.serving(), node.client() as client, node.redis() as redis:
        contents.write(client, redis)
        node.command("user add ada --role read --bucket carts", stdin=PASSWORD)
        contents_v2.write(client, redis)
        contents_v3.write(client)
        node.command("user add shop --certificate --role admin")
        access_key = node.command("user add-access-key shop")
        (node.directory / "access-key").write_text(access_key)
        with node.dynamodb(access_key) as dynamodb:
            table.write(dynamodb)
        node.command("backup create backup")
        cursor = next(batch.cursor for batch in client.bucket("carts").watch(heartbeat=0) if batch.is_caught_up)
        (node.directory / "cursor").write_bytes(cursor)
    with node.serving(), node.client() as client, node.redis() as redis, node.dynamodb(access_key) as dynamodb:
        contents.write_more(client)
        contents_v2.write_more(client, redis)
        contents_v3.write_more(client)
        table.write_more(dynamodb)
        (node.directory / "context").write_bytes(client.bucket("carts").get("siblings").context)
        node.command("backup create backup")
        node.command("backup key backup.key")
        node.command("backup create encrypted-backup --key-file backup.key")
        (node.directory / "export").mkdir()
        for bucket in (*contents.BUCKETS, *contents_v2.BUCKETS, *contents_v3.BUCKETS, table.NAME):
            node.command(f"export {bucket} export/{bucket}{'' if bucket == 'files' else '.jsonl'}")
        # A crash leaves a write-ahead log to replay.
        node.kill(1)
    shutil.copytree(GOLDEN, node.directory / "golden", ignore=shutil.ignore_patterns("*.rs", "examples", "protocol"))


def leave_a_hint(cluster):
    """Node 3 misses a write, which anti-entropy won't bring."""
    with cluster.serving(1), cluster.serving(2):
        with cluster.serving(3):
            until(cluster, 1, "health")
            until(cluster, 1, "jobs pause repair")
            until(cluster, 3, "jobs", lambda output: "paused" in output)
        until(cluster, 1, "put default hinted value")
        cluster.until_hints("hints")


def portable(member):
    """Leaves out the ballast, the info logs, the configuration files, and the owner and time of each file."""
    if Path(member.name).name.startswith(("LOG", "cartwheel.ballast", "node-")):
        return None
    member.uid = member.gid = member.mtime = 0
    member.uname = member.gname = ""
    return member


def write(name, folder, parts):
    with tarfile.open(HERE / f"{name}.tar.xz", "x:xz") as archive:
        for part in parts:
            archive.add(folder / part, part, filter=portable)


parser = ArgumentParser(description=__doc__)
parser.add_argument("release", metavar="VERSION")
options = parser.parse_args()
version = Build("current", PROGRAM).cluster_version()
with tempfile.TemporaryDirectory() as temporary:
    folder = Path(temporary)
    fill(Node(folder, ORIGINAL_ID, version))
    leave_a_hint(ThreeNodes(folder / "cluster", version))
    write(options.release, folder, PARTS)
