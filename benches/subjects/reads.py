"""The CPU of scans, queries and listings, for one or two builds, and beside MongoDB.

CPU is that of all servers, less what they take while idle. An operation of a scan or a listing is one item.
"""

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
PUT, SCAN = "batch put with one global index, an item", "Scan, an item"
QUERY, INDEXED = "Query of 25", "Query of 25 by a global index"
LISTINGS = {
    "list a plain bucket": ("list", "plain"),
    "list an ordered bucket": ("list", "ordered"),
    "export a plain bucket": ("export", "plain", "-"),
}

sign = partial(AccessKey().sign, TableName=TABLE)


def query(attribute: str, value: object, **parameters: Any) -> Request:
    names, values = {"#key": attribute}, {":key": {"S": str(value)}}
    parameters |= {"ExpressionAttributeNames": names, "ExpressionAttributeValues": values}
    return sign("Query", KeyConditionExpression="#key = :key", **parameters)


def load_orders(cluster: Cluster, count: int) -> Figures:
    """The CPU includes that of the indexer and of the compactions."""
    endpoints, routes = Endpoints.of(cluster, DYNAMODB_OFFSET), count // PAGE_ITEMS
    create_table(endpoints, TABLE, ("customer", "order"), ("route", "order"))
    items = (item(order) | strings(route=number % routes) for number, order in enumerate(orders(count)))
    meter = Meter(cluster)
    put_items(endpoints, TABLE, items)
    stores.come_to_rest(cluster)
    return {CPU: meter.cpu_us(count)}


def table(run: Run) -> None:
    """batch puts, Scan and Query of --orders orders of 725 bytes in a DynamoDB table; needs wrk"""
    options, clusters = run.options, run.clusters("listen.dynamodb=")
    puts: dict[Turn, list[Figures]] = {(PUT, each.build.name): [load_orders(each, options.orders)] for each in clusters}
    pages = range(options.orders // PAGE_ITEMS)
    segments = min(SCAN_SEGMENTS, max(1, options.orders // (2 * SCAN_ITEMS)))
    # A signature is valid for 15 minutes, so these requests are signed after the puts.
    reads = {
        SCAN: [sign("Scan", Segment=number, TotalSegments=segments, Limit=SCAN_ITEMS) for number in range(segments)],
        QUERY: [query("customer", f"customer-{page:07}") for page in pages],
        INDEXED: [query("route", page, IndexName=INDEX) for page in pages],
    }

    def turn(cluster: Cluster, load: Load, operations: int) -> Figures:
        return {CPU: wrk(cluster, load, CONNECTIONS, options.seconds, idle_cores(cluster, 1))[CPU] / operations}

    turns: Turns = {}
    for name, requests in reads.items():
        count, operations = (SCAN_ITEMS, SCAN_ITEMS) if name == SCAN else (PAGE_ITEMS, 1)
        for cluster in clusters:
            load = Load(run.directory, Endpoints.of(cluster, DYNAMODB_OFFSET), requests, f'"Count":{count},')
            turns[name, cluster.build.name] = partial(turn, cluster, load, operations)
    report(puts | alternate(turns, options.rounds))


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


def listings(run: Run) -> None:
    """`cartwheel list` and `export` of --keys keys"""
    options, clusters = run.options, run.clusters()
    for cluster in clusters:
        for bucket, policy in {"plain": [], "ordered": ["--ordered"]}.items():
            cluster.run("bucket", "create", bucket, *policy)
            stores.fill(cluster, stores.key_flags(bucket, bucket, options.keys, 100))
        stores.come_to_rest(cluster)

    def turn(cluster: Cluster, *command: str) -> Figures:
        meter, runs = Meter(cluster, idle_cores(cluster, 1)), 0
        # One listing may be too short for the kernel, which counts CPU time in hundredths of a second.
        while meter.seconds() < options.seconds:
            lines = cluster.run(*command, limit=stores.LIMIT_SECONDS).count("\n")
            if lines < options.keys:
                raise Failure(f"`{' '.join(command)}` has printed {lines} lines for {options.keys} keys")
            runs += 1
        return {"s": meter.seconds() / runs, CPU: meter.cpu_us(runs * options.keys)}

    turns: Turns = {}
    for name, command in LISTINGS.items():
        for cluster in clusters:
            turns[name, cluster.build.name] = partial(turn, cluster, *command)
    compare(turns, options.rounds)


SUBJECT = Subject(
    [table, mongo, listings],
    [Option("orders", 200_000, "items of the table, at least 1000")],
    rounds=3,
    seconds=2,
    keys=40_000,
    takes_old_build=True,
)
