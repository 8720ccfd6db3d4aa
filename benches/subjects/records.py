"""Writes to large and to busy records, for one or two builds: Redis collections, and a busy DynamoDB item.

CPU is that of all servers, less what they take while idle.
"""

import random
import secrets
import socket
from collections.abc import Callable
from contextlib import closing
from functools import partial
from typing import BinaryIO

from driver.cluster import Cluster
from driver.dynamodb import AccessKey, create_table, strings
from driver.loads import Meter, idle_cores
from driver.processes import DYNAMODB_OFFSET, REDIS_OFFSET, Failure
from driver.rounds import CPU, Figures, Turns, compare
from driver.subject import Run, Subject
from driver.wrk import HOST, Endpoints, send

SIZES = (10, 10_000)
COMMANDS: dict[str, Callable[[int], str]] = {
    "HSET": lambda size: f"HSET hash:{size} field:{random.randrange(size)} {secrets.token_hex(8)}",
    "ZINCRBY": lambda size: f"ZINCRBY scores:{size} {random.randrange(1, 100)} player:{random.randrange(size)}",
    "ZRANGE of 10": lambda size: f"ZRANGE scores:{size} 0 9 REV",
}
TABLE = "items"
# More than an item remembers, and so few that no log is replaced meanwhile.
UPDATES = 300


def skip_reply(replies: BinaryIO) -> None:
    line = replies.readline()
    if line[:1] == b"$":
        replies.readline()
    elif line[:1] == b"*":
        for _ in range(int(line[1:])):
            skip_reply(replies)
    elif line[:1] not in (b":", b"+"):
        raise Failure(f"the Redis port has replied {line!r}")


def collections(run: Run) -> None:
    """HSET, ZINCRBY and ZRANGE of one client, among 10 and among 10 000 elements"""

    def turn(cluster: Cluster, ask: Callable[[str], None], command: Callable[[], str]) -> Figures:
        meter, count = Meter(cluster, idle_cores(cluster, 1)), 0
        while meter.seconds() < run.options.seconds:
            ask(command())
            count += 1
        return {CPU: meter.cpu_us(count)}

    def connect(cluster: Cluster) -> Callable[[str], None]:
        connection = run.stack.enter_context(socket.create_connection((HOST, cluster.ports[1] + REDIS_OFFSET)))
        replies = run.stack.enter_context(connection.makefile("rb"))

        def ask(command: str) -> None:
            connection.sendall(f"{command}\r\n".encode())
            skip_reply(replies)

        for size in SIZES:
            for first in range(0, size, 500):
                some = range(first, min(first + 500, size))
                ask(f"HSET hash:{size} " + " ".join(f"field:{each} {secrets.token_hex(8)}" for each in some))
                ask(f"ZADD scores:{size} " + " ".join(f"{random.randrange(10_000)} player:{each}" for each in some))
        return ask

    sides = [(cluster, connect(cluster)) for cluster in run.clusters("listen.redis=")]
    turns: Turns = {}
    for name, command in COMMANDS.items():
        for size in SIZES:
            for cluster, ask in sides:
                turns[f"{name} among {size}", cluster.build.name] = partial(turn, cluster, ask, partial(command, size))
    compare(turns, run.options.rounds)


def log_bytes(cluster: Cluster) -> int:
    return sum(path.stat().st_size for node in cluster.nodes for path in cluster.data(node).rglob("*.log"))


def busy_item(run: Run) -> None:
    """the bytes that an update of an item of 1 kB adds to the three write-ahead logs"""

    def turn(cluster: Cluster, items: int) -> Figures:
        prefix, sign = secrets.token_hex(4), partial(AccessKey().sign, TableName=TABLE)
        values = {":text": {"S": secrets.token_hex(500)}, ":one": {"N": "1"}}
        update = partial(sign, "UpdateItem", UpdateExpression="SET body = :text ADD visits :one")
        with closing(Endpoints.of(cluster, DYNAMODB_OFFSET).connect()) as connection:
            # The first pass fills the dedup entries.
            for _ in range(2):
                before, meter = log_bytes(cluster), Meter(cluster)
                for number in range(UPDATES):
                    key = strings(id=f"{prefix}-{number % items}")
                    send(connection, update(Key=key, ExpressionAttributeValues=values))
        return {"kB logged": (log_bytes(cluster) - before) / UPDATES / 1000, CPU: meter.cpu_us(UPDATES)}

    turns: Turns = {}
    clusters = run.clusters("listen.dynamodb=")
    for cluster in clusters:
        create_table(Endpoints.of(cluster, DYNAMODB_OFFSET), TABLE, ("id",))
    for name, items in {"a busy item": 1, "an idle item": UPDATES}.items():
        for cluster in clusters:
            turns[name, cluster.build.name] = partial(turn, cluster, items)
    compare(turns, run.options.rounds)


SUBJECT = Subject([collections, busy_item], rounds=3, seconds=2, takes_old_build=True)
