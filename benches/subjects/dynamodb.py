"""The DynamoDB API of three nodes: items beside dynalite, queries of large tables, and many tables.

CPU is that of all servers, less what they take while idle. Needs wrk.
"""

import json
import re
import secrets
import time
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from statistics import median
from typing import Any

from driver.cluster import START_SECONDS, Cluster
from driver.dynamodb import INDEX, AccessKey, create_table, definition, strings
from driver.loads import Meter, Servers, idle_cores, wrk
from driver.processes import DYNAMODB_OFFSET, HTTP_OFFSET, Process, free_ports, require
from driver.results import note
from driver.rounds import Figures, Turn, alternate, report
from driver.stores import LIMIT_SECONDS
from driver.subject import Option, Run, Subject, tool
from driver.wrk import HOST, Endpoints, Load, Request, send

LISTEN = "listen.dynamodb="
TABLE = "items"
PAGE_ITEMS = 25
# Longer than an indexer takes to notice a write and to publish its lag.
REST_SECONDS = 4
UPDATE = {
    "ConditionExpression": "attribute_exists(id)",
    "UpdateExpression": "ADD visits :one",
    "ExpressionAttributeValues": {":one": {"N": "1"}},
}
QUERIES = {
    "Query of the table": {"KeyConditionExpression": "id = :key"},
    "Query of a global index": {"KeyConditionExpression": "tag = :key", "IndexName": INDEX},
}

sign = partial(AccessKey().sign, TableName=TABLE)


@dataclass
class Side:
    name: str
    servers: Servers
    loads: dict[str, Load]


def compare_sides(run: Run, sides: list[Side], connections: int) -> None:
    """Each load has all its rounds before the next one, since the updates change the items of the gets."""
    # The lower of two samples leaves out the work that follows the fill.
    idle = {side.name: min(idle_cores(side.servers), idle_cores(side.servers)) for side in sides}
    outcomes: dict[Turn, list[Figures]] = {}
    for load in sides[0].loads:
        turns = {}
        for side in sides:
            turn = partial(wrk, side.servers, side.loads[load], connections, run.options.seconds, idle[side.name])
            turns[f"{load}, {connections} connections", side.name] = turn
        outcomes |= alternate(turns, run.options.rounds)
    report(outcomes)


def item(number: int) -> dict[str, Any]:
    """1 kB by DynamoDB's count, in ten attributes beside the key."""
    return strings(id=number, **{f"field{field}": secrets.token_hex(47) for field in range(10)})


def item_loads(run: Run, endpoints: Endpoints) -> dict[str, Load]:
    """Creates and fills a table."""
    create_table(endpoints, TABLE, ("id",))
    numbers = range(run.options.keys)
    puts = [sign("PutItem", Item=item(number)) for number in numbers]
    endpoints.send_all(puts)
    gets = [sign("GetItem", Key=strings(id=number), ConsistentRead=True) for number in numbers]
    updates = [sign("UpdateItem", Key=strings(id=number), **UPDATE) for number in numbers]
    load = partial(Load, run.directory, endpoints)
    return {"PutItem": load(puts), "GetItem": load(gets, "field9"), "conditional UpdateItem": load(updates)}


def items(run: Run) -> None:
    """PutItem, GetItem and a conditional UpdateItem of 1 kB, beside dynalite 4 in memory"""
    [port] = free_ports(1)
    command = [tool(run.options.dynalite), "--host", HOST, "--port", port, "--createTableMs", 0]
    dynalite = run.stack.enter_context(Process(command, run.directory / "dynalite.log"))
    cluster = run.filling_machine(LISTEN)
    require("dynalite listens", lambda: "listening" in dynalite.log.read_text(), START_SECONDS)
    ours = Side("Cartwheel", cluster, item_loads(run, Endpoints.of(cluster, DYNAMODB_OFFSET)))
    compare_sides(run, [Side("dynalite", dynalite, item_loads(run, Endpoints([port]))), ours], 50)


def index_lag(cluster: Cluster) -> float:
    pages = [Endpoints.of(cluster, HTTP_OFFSET).ask(Request("GET", "/metrics", {}), node) for node in cluster.ports]
    return max(map(float, re.findall(rb"\ncartwheel_dynamodb_index_lag_seconds\S* (\S+)", b"".join(pages))))


def indexer_rests(cluster: Cluster) -> bool:
    """Whether the indexer has caught up. Its sweep goes on at a page a second, which counts as idle CPU."""
    for _ in range(REST_SECONDS):
        time.sleep(1)
        if index_lag(cluster) >= 1:
            return False
    return True


def queried(run: Run, name: str, size: int) -> Side:
    """Fills a table in which each partition key has a page of items, and each index key one from as many of those."""
    cluster = run.cluster(LISTEN)
    endpoints = Endpoints.of(cluster, DYNAMODB_OFFSET)
    create_table(endpoints, TABLE, ("id", "sort"), ("tag", "sort"))
    pages = max(size // PAGE_ITEMS, 1)
    with (cluster.directory / "items.json").open("w") as file:
        for number in range(pages * PAGE_ITEMS):
            keys = strings(id=f"{number // PAGE_ITEMS:08}", tag=f"{number % pages:08}", sort=f"{number:08}")
            print(json.dumps({"Item": keys | strings(data=secrets.token_hex(32))}), file=file)
    cluster.run("import", TABLE, "items.json", "--blind", limit=LIMIT_SECONDS)
    require("the indexer rests", lambda: indexer_rests(cluster), LIMIT_SECONDS)
    note(f"the {name} table has {pages * PAGE_ITEMS} items")
    loads = {}
    for load, parameters in QUERIES.items():
        values = ({":key": {"S": f"{page:08}"}} for page in range(pages))
        requests = [sign("Query", ExpressionAttributeValues=each, **parameters) for each in values]
        loads[load] = Load(run.directory, endpoints, requests, f'"Count":{PAGE_ITEMS}')
    return Side(name, cluster, loads)


def queries(run: Run) -> None:
    """Query of 25 items of 100 bytes, on a table and on its global index, among --keys and among --items items"""
    # The compactions of the large table run while the small one is filled.
    large = queried(run, "large", run.options.items)
    compare_sides(run, [queried(run, "small", run.options.keys), large], 9)


def tables(run: Run) -> None:
    """CreateTable with a global index and the first write, up to --tables tables; then the cost of idle nodes"""
    options, cluster = run.options, run.cluster(LISTEN)
    endpoints = Endpoints.of(cluster, DYNAMODB_OFFSET)
    idle = {"idle cores of all nodes": idle_cores(cluster)}
    outcomes = {("no table", "at rest"): [idle]}
    connections = [run.stack.enter_context(closing(endpoints.connect(node))) for node in cluster.ports]

    def milliseconds(turn: int, request: Request) -> float:
        began = time.monotonic()
        send(connections[turn % len(connections)], request)
        return 1000 * (time.monotonic() - began)

    step = max(options.tables // 10, 1)
    for first in range(0, options.tables, step):
        numbers, meter = range(first, min(first + step, options.tables)), Meter(cluster)
        creations, puts = [], []
        for number in numbers:
            table = f"table-{number}"
            creations.append(milliseconds(number, sign("CreateTable", **definition(table, ("id",), ("tag",)))))
            # The next node may not have heard of the table yet.
            puts.append(milliseconds(number + 1, sign("PutItem", TableName=table, Item=strings(id=number, tag=number))))
        figures = {"CreateTable, p50 ms": median(creations), "slowest ms": max(creations)}
        figures |= {"first PutItem, p50 ms": median(puts), "CPU ms a table": meter.cpu_us(len(numbers)) / 1000}
        outcomes[f"up to {numbers.stop} tables", "created"] = [figures]

    def at_rest() -> Figures:
        cores = idle_cores(cluster, 2 * options.seconds)
        peak = max(node.peak_memory() for node in cluster.nodes.values())
        return {"idle cores of all nodes": cores, "index lag s": index_lag(cluster), "peak MiB of a node": peak >> 20}

    report(outcomes | alternate({(f"{options.tables} tables", "at rest"): at_rest}, options.rounds))


SUBJECT = Subject(
    [items, queries, tables],
    [
        Option("items", 1_000_000, "items of the large table"),
        Option("tables", 2500, "tables to create"),
        Option("dynalite", "dynalite", "the program of dynalite, as a path or a name in PATH", str),
    ],
    rounds=3,
    seconds=2,
    keys=10_000,
)
