"""A MongoDB replica set of three members on loopback, as a peer. Needs mongod and pymongo."""

import shutil
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from importlib.util import find_spec
from pathlib import Path
from typing import Any

from .processes import Group, Process, free_ports, require, scratch

ELECTION_SECONDS = 60


def is_installed() -> bool:
    return bool(shutil.which("mongod") and find_spec("pymongo"))


@contextmanager
def replica_set(parent: Path) -> Iterator[tuple[Group, Any]]:
    """The members, and a pymongo database whose writes wait for the journals of a majority."""
    from pymongo import MongoClient  # type: ignore[import-not-found, unused-ignore]

    ports = free_ports(3)
    hosts = [f"127.0.0.1:{port}" for port in ports]
    with ExitStack() as stack:
        members = Group()
        for port in ports:
            directory = stack.enter_context(scratch(parent, "mongodb"))
            command = ["mongod", "--dbpath", directory, "--bind_ip=127.0.0.1", f"--port={port}", "--nounixsocket"]
            members.append(stack.enter_context(Process([*command, "--replSet=shop"], directory / "mongod.log")))
        for host in hosts:
            with MongoClient(host, directConnection=True) as member:
                member.admin.command("ping")
        with MongoClient(hosts[0], directConnection=True) as first:
            config = {"_id": "shop", "members": [{"_id": number, "host": host} for number, host in enumerate(hosts)]}
            first.admin.command("replSetInitiate", config)
        client = stack.enter_context(MongoClient(hosts, replicaSet="shop", w="majority", journal=True))
        require("MongoDB has a primary", lambda: client.primary is not None, ELECTION_SECONDS)
        yield members, client.shop
