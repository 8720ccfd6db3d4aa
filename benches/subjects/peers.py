"""Puts, gets, swaps and increments beside Valkey and etcd, where those are installed.

One client takes the same loads to each store: cargo builds and runs benches/peers, which also draws the chart.
"""

import os
import shutil
import subprocess
from collections.abc import Iterable, Iterator

from driver import valkey
from driver.processes import DATA, Failure, Process
from driver.results import note
from driver.subject import ETCD, Run, Subject


def line(kind: str, ports: Iterable[int], processes: Iterable[Process]) -> str:
    """A line of the variable STORES, which peers/stores.rs reads."""
    endpoints = ",".join(f"127.0.0.1:{port}" for port in ports)
    return f"{kind} {endpoints} {','.join(str(process.child.pid) for process in processes)}"


def start(run: Run, has_etcd: bool) -> Iterator[str]:
    for kind in ("cartwheel-lww", "cartwheel-linearizable"):
        cluster = run.filling_machine()
        yield line(kind, cluster.ports.values(), cluster.nodes.values())
    if shutil.which("valkey-server"):
        servers = run.stack.enter_context(valkey.replicated("valkey-server", run.directory))
        yield line("valkey-replicated", [each.port for each in servers], [each.process for each in servers])
        flags = ["--appendonly", "yes", "--appendfsync", "everysec"]
        single = run.stack.enter_context(valkey.serving("valkey-server", run.directory, *flags))
        yield line("valkey-single", [single.port], [single.process])
    else:
        note("Valkey is skipped: `apt install valkey-server` installs it")
    if has_etcd:
        etcd = run.etcd()
        yield line("etcd", etcd.ports.values(), etcd.nodes.values())
    else:
        note("etcd is skipped: `apt install etcd-server protobuf-compiler libprotobuf-dev` installs it")


def peers(run: Run) -> None:
    # The build of etcd's client needs protoc.
    has_etcd = bool(shutil.which(run.options.etcd) and shutil.which("protoc"))
    load = ["cargo", "bench", "-p", "cartwheel-benches", "--bench=peers", "--features", "etcd" if has_etcd else "peers"]
    stores = "\n".join(start(run, has_etcd))
    settings = {"STORES": stores, "ROUNDS": str(run.options.rounds), "SECONDS": str(run.options.seconds)}
    if subprocess.run(load, cwd=DATA.parent, env=os.environ | settings).returncode:
        raise Failure("the load has failed")


SUBJECT = Subject([peers], [ETCD], rounds=3, seconds=5)
