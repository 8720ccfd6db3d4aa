"""Imports and restores of a DynamoDB table, for one or two builds, and beside MongoDB's tools.

The rate is that of the command. CPU is that of the command and all servers, until the servers are idle again.
"""

import json
import os
import time
from collections.abc import Callable, Iterator
from functools import partial
from itertools import count
from pathlib import Path

from driver import mongodb, stores
from driver.cluster import Cluster
from driver.dynamodb import create_table, put_items, strings
from driver.loads import Meter, idle_cores
from driver.orders import item, orders
from driver.processes import DYNAMODB_OFFSET, Failure, Group, Process, poll
from driver.results import note
from driver.rounds import CPU, RATE, Figures, Turns, compare
from driver.subject import Option, Run, Subject, some_of, tool
from driver.wrk import Endpoints

EMPTY, RESTORE, IN_USE = "import into an empty table", "restore of a table", "import into a table in use"
LOADS = {"empty": EMPTY, "restore": RESTORE, "in-use": IN_USE}
COMMAND_MEMORY, NODE_MEMORY = "peak MiB of the command", "peak MiB of a server"
SOURCE = "orders"
IDLE_CORES = 0.15

names: Iterator[str] = (f"orders-{number}" for number in count())


def measured(servers: Group, start: Callable[[], Process], items: int) -> Figures:
    for server in servers:
        server.reset_peak_memory()
    meter, began = Meter(servers, idle_cores(servers, 1)), time.monotonic()
    with start() as command:
        cpu_seconds, memory = command.finish(stores.LIMIT_SECONDS)
    seconds = time.monotonic() - began
    poll(lambda: idle_cores(servers, 1) < IDLE_CORES, stores.LIMIT_SECONDS, pause=0)
    return {
        RATE: items / seconds,
        CPU: meter.cpu_us(items) + cpu_seconds * 1e6 / items,
        COMMAND_MEMORY: memory / 2**20,
        NODE_MEMORY: max(server.peak_memory() for server in servers) / 2**20,
    }


def cartwheel_turn(cluster: Cluster, load: str, file: Path, items: int) -> Figures:
    table, endpoints = next(names), Endpoints.of(cluster, DYNAMODB_OFFSET)
    words: list[object] = ["restore", cluster.directory / "backup", "--bucket", SOURCE, "--as", table]
    if load != RESTORE:
        create_table(endpoints, table, ("customer", "order"))
        words = ["import", table, file]
    if load == IN_USE:
        put_items(endpoints, table, iter([strings(customer="first", order="first")]))
    report = cluster.directory / f"{table}.json"
    with report.open("w") as output:
        start = partial(cluster.spawn, table, *words, "-o", "json", stdout=output)
        figures = measured(Group(cluster.nodes.values()), start, items)
    stored = json.loads(report.read_text())
    if stored.get("transferred", stored.get("records")) != items:
        raise Failure(f"the {load} has not stored {items} items: {stored}")
    return figures


def cartwheel_turns(run: Run, file: Path) -> Turns:
    turns: Turns = {}
    for cluster in run.clusters("listen.dynamodb=", f"memory.budget={run.options.budget}MiB"):
        if "restore" in run.options.loads:
            create_table(Endpoints.of(cluster, DYNAMODB_OFFSET), SOURCE, ("customer", "order"))
            cluster.run("import", SOURCE, file, "--concurrency=256", limit=stores.LIMIT_SECONDS)
            stores.back_up(cluster, cluster.directory / "backup")
            stores.come_to_rest(cluster)
        for load in map(LOADS.__getitem__, run.options.loads):
            turns[load, cluster.build.name] = partial(cartwheel_turn, cluster, load, file, run.options.orders)
    return turns


def mongodb_turns(run: Run, file: Path) -> Turns:
    members, database = run.stack.enter_context(mongodb.replica_set(run.directory))
    hosts = ",".join(f"{host}:{port}" for host, port in database.client.nodes)
    dump, workers = run.directory / "dump", len(os.sched_getaffinity(0))

    def start(program: str, *words: object) -> Process:
        return Process([tool(program), f"--host=shop/{hosts}", "--db=shop", *words], run.directory / f"{program}.log")

    def start_import(name: str) -> Process:
        return start("mongoimport", f"--collection={name}", f"--numInsertionWorkers={workers}", file)

    def start_restore(name: str) -> Process:
        return start("mongorestore", f"--collection={name}", dump / "shop" / f"{SOURCE}.bson")

    def turn(start_load: Callable[[str], Process]) -> Figures:
        name = next(names)
        figures = measured(members, partial(start_load, name), run.options.orders)
        if database[name].estimated_document_count() != run.options.orders:
            raise Failure(f"MongoDB has not stored {run.options.orders} documents")
        return figures

    start_import(SOURCE).finish(stores.LIMIT_SECONDS)
    start("mongodump", f"--collection={SOURCE}", f"--out={dump}").finish(stores.LIMIT_SECONDS)
    turns: Turns = {}
    for load, start_load in (("empty", start_import), ("restore", start_restore)):
        if load in run.options.loads:
            turns[LOADS[load], "MongoDB"] = partial(turn, start_load)
    return turns


def table(run: Run) -> None:
    """--orders orders of 725 bytes; MongoDB needs mongod, its database tools and pymongo"""
    items, documents = run.directory / "items.jsonl", run.directory / "documents.jsonl"
    with items.open("w") as item_lines, documents.open("w") as document_lines:
        for order in orders(run.options.orders):
            print(json.dumps({"Item": item(order)}, separators=(",", ":")), file=item_lines)
            print(json.dumps({"_id": f"{order['customer']}/{order['order']}", **order}), file=document_lines)
    turns = cartwheel_turns(run, items)
    if mongodb.is_installed():
        turns |= mongodb_turns(run, documents)
    else:
        note("MongoDB is SKIPPED, since it needs mongod in PATH and pymongo.")
    compare(dict(sorted(turns.items(), key=lambda turn: turn[0][0])), run.options.rounds)


SUBJECT = Subject(
    [table],
    [
        Option("orders", 100_000, "items of the table"),
        Option("budget", 512, "MiB of each node"),
        Option("loads", ",".join(LOADS), "the loads to measure", some_of(LOADS)),
    ],
    rounds=3,
    takes_old_build=True,
)
