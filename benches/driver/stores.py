"""Fills stores, and measures what they cost: files, I/O, memory and backups."""

import json
import os
import re
import time
from base64 import b64encode
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Any

from .cluster import Cluster
from .processes import HTTP_OFFSET, Failure, disk_bytes, require
from .wrk import Endpoints, Request

# The limit of any one step, which only a hang reaches.
LIMIT_SECONDS = 3600
QUIET_SECONDS = 3


def key_flags(bucket: str, names: str, keys: int, value_bytes: int) -> list[str]:
    """The flags of `bench` for the keys NAMES-0000000000 and so on."""
    return [f"--bucket={bucket}", f"--names={names}", f"--keys={keys}", f"--value-size={value_bytes}"]


def fill(cluster: Cluster, flags: list[str]) -> None:
    # Before it measures gets, `bench` writes each key once.
    cluster.bench("get 6 64", 1, "--rate=1", *flags)


def without_errors(report: Any) -> Any:
    if report["errors"]:
        raise Failure(f"operations of `bench` have failed: {report['errors_by_kind']}")
    return report


def import_values(cluster: Cluster, bucket: str, values: Iterable[tuple[str, bytes]], *flags: str) -> None:
    file = cluster.directory / "import.jsonl"
    with file.open("w") as lines:
        for key, value in values:
            print(json.dumps({"key": key, "value_base64": b64encode(value).decode()}), file=lines)
    cluster.run("import", bucket, file, "--concurrency=256", "--timeout=60000", *flags, limit=LIMIT_SECONDS)
    file.unlink()


def key_counts(cluster: Cluster) -> dict[str, int | None]:
    """The keys of each bucket, as of some seconds ago."""
    return {bucket["name"]: bucket.get("keys") for bucket in cluster.ask("bucket", "list")}


def io_total(cluster: Cluster, field: str) -> int:
    """A field of /proc/PID/io, for all nodes. `rchar` includes the reads that the page cache serves."""
    total = 0
    for node in cluster.nodes.values():
        fields = dict(line.split(": ") for line in (node.proc / "io").read_text().splitlines())
        total += int(fields[field])
    return total


def metric_total(cluster: Cluster, name: str, label: str = "") -> float:
    total = 0.0
    for node in cluster.nodes:
        page = Endpoints([cluster.ports[node] + HTTP_OFFSET]).ask(Request("GET", "/metrics", {}, "")).decode()
        samples = re.findall(rf"^cartwheel_{name}{{.*{label}.*}} (\S+)$", page, re.MULTILINE)
        if not samples:
            raise Failure(f"node {node} has no metric {name}")
        total += sum(map(float, samples))
    return total


def table_readers_bytes(cluster: Cluster) -> float:
    """The memory of the indexes and filters that RocksDB holds outside its block cache."""
    return metric_total(cluster, "memory_bytes", 'part="table_readers"')


def purged(cluster: Cluster) -> float:
    return metric_total(cluster, "purged_tombstones_total")


def table_files(cluster: Cluster) -> dict[Path, int]:
    """The size of each table and blob file of all nodes."""
    sizes = {}
    for node in cluster.nodes:
        for parent, _, names in os.walk(cluster.data(node)):
            for path in (Path(parent, name) for name in names if name.endswith((".sst", ".blob"))):
                # Compactions delete files meanwhile.
                with suppress(FileNotFoundError):
                    sizes[path] = path.stat().st_size
    return sizes


def table_bytes(cluster: Cluster) -> int:
    return sum(table_files(cluster).values())


def await_compactions(cluster: Cluster) -> None:
    """Judges by the files, since beside clients the nodes are never idle."""

    def is_quiet() -> bool:
        cluster.check()
        before = table_files(cluster)
        time.sleep(QUIET_SECONDS)
        return table_files(cluster) == before and not cluster.compacts() and not cluster.owes_compaction()

    require("the compactions have ended", is_quiet, LIMIT_SECONDS)


def come_to_rest(cluster: Cluster) -> None:
    await_compactions(cluster)
    require("the nodes are idle", cluster.is_idle, LIMIT_SECONDS)


def back_up(cluster: Cluster, repository: Path) -> int:
    """The bytes that a backup adds to the repository."""
    before = disk_bytes(repository)
    cluster.run("backup", "create", repository, limit=LIMIT_SECONDS)
    return disk_bytes(repository) - before
