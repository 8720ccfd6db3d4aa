"""The CPU of scans, queries, gets and listings beyond the cache, for one or two builds, and beside MongoDB.

CPU is that of all servers, less what they take while idle. An operation is one item, except in a Query.
"""

import json
import random
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

from driver import mongodb, stores
from driver.cluster import Cluster
from driver.dynamodb import INDEX, AccessKey, create_table, put_items, strings
from driver.loads import Meter, idle_cores, wrk
from driver.orders import item, orders
from driver.processes import DYNAMODB_OFFSET, Failure
from driver.results import note
from driver.rounds import CPU, Figures, Turn, Turns, alternate, compare, report
from driver.subject import Option, Run, Subject
from driver.wrk import Endpoints, Load, Request

TABLE = "orders"
PAGE_ITEMS = 25
SCAN_SEGMENTS = 200
SCAN_ITEMS = 500
CONNECTIONS = 6
# The distinct requests of a load of gets, each of which a turn seldom sends twice.
GETS, MULTI_GETS = 60_000, 8_000
PUT, SCAN = "batch put with one global index, an item", "Scan, an item"
QUERY, INDEXED = "Query of 25", "Query of 25 by a global index"
# The buckets beside the table, each with a sixth as many orders.
BUCKETS = {"plain": ["--feed"], "ordered": ["--ordered"]}
BUCKET_SHARE = 6
LISTINGS = {
    "export of a table": ("export", TABLE, "-"),
    "export of a plain bucket": ("export", "plain", "-"),
    "list of a plain bucket": ("list", "plain"),
    "ordered list": ("list", "ordered"),
    "ordered list with values": ("list", "ordered", "--values"),
    "first read of a watch": ("watch", "plain", "--once"),
}

sign = partial(AccessKey().sign, TableName=TABLE)


def query(attribute: str, value: object, **parameters: Any) -> Request:
    names, values = {"#key": attribute}, {":key": {"S": str(value)}}
    parameters |= {"ExpressionAttributeNames": names, "ExpressionAttributeValues": values}
    return sign("Query", KeyConditionExpression="#key = :key", **parameters)


def load_orders(cluster: Cluster, all_orders: list[dict[str, Any]]) -> Figures:
    """The CPU is that of the table, with its indexer and the compactions."""
    endpoints, routes = Endpoints.of(cluster, DYNAMODB_OFFSET), len(all_orders) // PAGE_ITEMS
    for bucket, policy in BUCKETS.items():
        cluster.run("bucket", "create", bucket, *policy)
        some = all_orders[: len(all_orders) // BUCKET_SHARE]
        stores.import_values(cluster, bucket, ((order["order"], json.dumps(order).encode()) for order in some))
    create_table(endpoints, TABLE, ("customer", "order"), ("route", "order"))
    items = (item(order) | strings(route=number % routes) for number, order in enumerate(all_orders))
    meter = Meter(cluster)
    put_items(endpoints, TABLE, items)
    stores.come_to_rest(cluster)
    return {CPU: meter.cpu_us(len(all_orders))}


def requests_of(all_orders: list[dict[str, Any]]) -> dict[str, tuple[list[Request], str, int]]:
    """The requests of each load, a text that each reply has, and the operations of a request."""
    pages, draw = range(len(all_orders) // PAGE_ITEMS), random.Random(1)
    segments = min(SCAN_SEGMENTS, max(1, len(all_orders) // (2 * SCAN_ITEMS)))
    keys = [strings(customer=order["customer"], order=order["order"]) for order in all_orders]
    scans = [sign("Scan", Segment=number, TotalSegments=segments, Limit=SCAN_ITEMS) for number in range(segments)]
    batches = ({TABLE: {"Keys": draw.sample(keys, PAGE_ITEMS)}} for _ in range(MULTI_GETS))
    multi_gets = [AccessKey().sign("BatchGetItem", RequestItems=batch) for batch in batches]
    return {
        SCAN: (scans, f'"Count":{SCAN_ITEMS},', SCAN_ITEMS),
        "multi-get of 25, a key": (multi_gets, '"UnprocessedKeys":{}', PAGE_ITEMS),
        QUERY: ([query("customer", f"customer-{page:07}") for page in pages], f'"Count":{PAGE_ITEMS},', 1),
        INDEXED: ([query("route", page, IndexName=INDEX) for page in pages], f'"Count":{PAGE_ITEMS},', 1),
        "GetItem": ([sign("GetItem", Key=key) for key in draw.choices(keys, k=GETS)], "shipping_address", 1),
    }


def listing_turn(cluster: Cluster, command: tuple[str, ...], keys: int, seconds: int) -> Figures:
    meter, runs = Meter(cluster, idle_cores(cluster, 1)), 0
    # One listing may be too short for the kernel, which counts CPU time in hundredths of a second.
    while meter.seconds() < seconds:
        lines = cluster.run(*command, limit=stores.LIMIT_SECONDS).count("\n")
        if lines < keys:
            raise Failure(f"`{' '.join(command)}` has printed {lines} lines for {keys} keys")
        runs += 1
    return {CPU: meter.cpu_us(runs * keys)}


def table(run: Run) -> None:
    """reads of --orders orders of 725 bytes in a DynamoDB table, and of two smaller buckets; needs wrk"""
    options, all_orders = run.options, list(orders(run.options.orders))
    clusters = run.clusters("listen.dynamodb=", f"memory.budget={options.budget}MiB")
    puts: dict[Turn, list[Figures]] = {(PUT, each.build.name): [load_orders(each, all_orders)] for each in clusters}

    def turn(cluster: Cluster, load: Load, operations: int) -> Figures:
        return {CPU: wrk(cluster, load, CONNECTIONS, options.seconds, idle_cores(cluster, 1))[CPU] / operations}

    turns: Turns = {}
    # A signature is valid for 15 minutes, so these requests are signed after the puts.
    for name, (requests, expected, operations) in requests_of(all_orders).items():
        for cluster in clusters:
            load = Load(run.directory, Endpoints.of(cluster, DYNAMODB_OFFSET), requests, expected)
            turns[name, cluster.build.name] = partial(turn, cluster, load, operations)
    outcomes = puts | alternate(turns, options.rounds)
    turns = {}
    for name, command in LISTINGS.items():
        keys = options.orders if TABLE in command else options.orders // BUCKET_SHARE
        for cluster in clusters:
            turns[name, cluster.build.name] = partial(listing_turn, cluster, command, keys, options.seconds)
    report(outcomes | alternate(turns, options.rounds))


def mongo(run: Run) -> None:
    """the same requests at the primary of three members, which reads one copy; needs mongod and pymongo"""
    if not mongodb.is_installed():
        note("MongoDB is SKIPPED, since it needs mongod in PATH and pymongo.")
        return
    members, database = run.stack.enter_context(mongodb.replica_set(run.directory))
    pages = run.options.orders // PAGE_ITEMS
    database.orders.create_index([("route", 1), ("order", 1)])
    documents = []
    for number, order in enumerate(orders(run.options.orders)):
        documents.append({"_id": f"{order['customer']}/{order['order']}", "route": str(number % pages), **order})

    def turn(send: Callable[[Any], object], requests: list[Any], operations: int = 1) -> Figures:
        meter = Meter(members, idle_cores(members))
        with ThreadPoolExecutor(CONNECTIONS) as pool:
            list(pool.map(send, requests))
        return {CPU: meter.cpu_us(len(requests) * operations)}

    def find(condition: dict[str, Any], limit: int = 99) -> object:
        # Raw batches spare the client the decoding.
        return list(database.orders.find_raw_batches(condition, limit=limit, batch_size=limit))

    batches = [documents[first : first + PAGE_ITEMS] for first in range(0, len(documents), PAGE_ITEMS)]
    scans = [{"_id": {"$gte": each["_id"]}} for each in documents[:-SCAN_ITEMS:PAGE_ITEMS][:2000]]
    ranges = [{"_id": {"$gte": f"customer-{page:07}/", "$lt": f"customer-{page:07}/~"}} for page in range(pages)]
    turns: Turns = {
        (PUT, "MongoDB"): partial(turn, database.orders.insert_many, batches, PAGE_ITEMS),
        (SCAN, "MongoDB"): partial(turn, partial(find, limit=SCAN_ITEMS), scans, SCAN_ITEMS),
        (QUERY, "MongoDB"): partial(turn, find, ranges),
        (INDEXED, "MongoDB"): partial(turn, find, [{"route": str(page)} for page in range(pages)]),
    }
    # The documents can be inserted only once.
    compare(turns, 1)


SUBJECT = Subject(
    [table, mongo],
    [Option("orders", 300_000, "items of the table, at least 1000"), Option("budget", 512, "MiB of each node")],
    rounds=3,
    seconds=2,
    takes_old_build=True,
)
