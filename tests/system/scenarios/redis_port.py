"""A killed node fails no Redis client of another node, and a history through redis-py is linearizable under faults."""

import random
import secrets
import time
from argparse import Namespace
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from threading import Event
from typing import Any

from driver.cluster import positive, program
from driver.processes import Failure, require
from driver.results import note
from redis import Redis, RedisError, ResponseError
from redis.backoff import NoBackoff
from redis.retry import Retry

from background import in_processes
from faults.schedules import inject_around_join
from nodes import Nodes, founded
from traffic.register_calls import record_calls, stop
from validation.history import check_history, now, tally
from validation.violations import expect

PATIENCE = 120


def connect(endpoint: str) -> Redis:
    """By default redis-py repeats a command after a lost connection, which would apply a write twice."""
    host, _, port = endpoint.rpartition(":")
    return Redis(host, int(port) + 3, decode_responses=True, retry=Retry(NoBackoff(), 0))


@dataclass
class Register:
    """A key, with the value that the clients have last seen. Calls are the JSON of the simulator's `RegisterCall`."""

    key: str = field(default_factory=lambda: secrets.token_hex(6))
    calls: list[Any] = field(default_factory=list)
    unknown: int = 0
    value: str = "0"

    def choose(self) -> tuple[Any, Any]:
        put, add, seen = {"Put": [str(secrets.randbits(60)), None]}, {"Add": [1, None]}, {"Value": self.value}
        plain = [(does, "Anything") for does in ("Get", "Get", "Get", put, add, add, "Delete")]
        return random.choice([*plain, (put, {"Version": 0}), (put, seen), ("Delete", seen)])

    def send(self, client: Redis, does: Any, expects: Any) -> Any:
        match does, expects:
            case "Get", _:
                found = client.get(self.key)
                self.value = found or "0"
                return {"Value": found}
            case {"Add": _}, _ if random.random() < 0.3:
                # The replies of a transaction don't fit a dedup entry.
                return {"Applied": client.pipeline().incr(self.key, 3).decr(self.key, 2).execute()[1]}
            case {"Add": _}, _:
                return {"Applied": client.incr(self.key)}
            case {"Put": [value, _]}, {"Value": old}:
                is_applied = client.execute_command("SET", self.key, value, "IFEQ", old)
            case {"Put": [value, _]}, _:
                is_applied = client.set(self.key, value, nx=expects != "Anything")
            case "Delete", {"Value": old}:
                is_applied = client.execute_command("DELIFEQ", self.key, old)
            case _:
                is_applied = client.delete(self.key)
        return {"Applied": None} if is_applied else "Unchanged"

    def call(self, client: Redis, does: Any, expects: Any = "Anything") -> bool:
        """Whether the call has got a verdict."""
        call, may_write = {"key": self.key, "does": does, "expects": expects, "asked": now()}, False
        try:
            # A node that is down must not fill the history with unknown outcomes.
            may_write = client.ping() and does != "Get"
            told = self.send(client, does, expects)
        except RedisError as error:
            is_refusal = isinstance(error, ResponseError) and "INDOUBT" not in str(error)
            told = "Unknown" if may_write and not is_refusal else "Refused"
            call["error"] = "INDOUBT" if "INDOUBT" in str(error) else type(error).__name__
            self.unknown += told == "Unknown"
        self.calls.append(call | {"told": told, "ended": now()})
        return "error" not in call


def record_history(endpoints: list[str]) -> list[Any]:
    return record_calls(Register, [*map(connect, endpoints * 4)], map(connect, endpoints))


def torture(cluster: Nodes, options: Namespace) -> None:
    with in_processes(1) as pool:
        history = pool.apply_async(record_history, [cluster.running_endpoints()])
        try:
            inject_around_join(cluster, options.seconds)
        except Failure as failure:
            expect(False, str(failure))
        stop.set()
        check_history(history.get(PATIENCE), options.checker, cluster.directory)


def use_distinct_keys(endpoint: str, done: Event) -> list[str]:
    client, results = connect(endpoint), []
    while not done.is_set():
        key = secrets.token_hex(8)
        try:
            replies = [client.set(key, 1), client.incr(key), client.getset(key, 5), client.get(key)]
            results.append("right" if replies == [True, 2, "2", "5"] else f"wrong {replies}")
        except RedisError as error:
            results.append(f"{type(error).__name__} {error}")
    return results


def kill_under_load(cluster: Nodes, node: int) -> None:
    endpoints, done = cluster.endpoints(without=node).split(",") * 8, Event()
    with ThreadPoolExecutor(len(endpoints)) as threads:
        clients = [threads.submit(use_distinct_keys, endpoint, done) for endpoint in endpoints]
        try:
            time.sleep(1.5)
            cluster.kill(node)
            time.sleep(2)
            cluster.start(node)
            require("all nodes serve", cluster.is_serving, PATIENCE)
            time.sleep(1)
        finally:
            done.set()
    results = [result for client in clients for result in client.result()]
    note(f"kill -9 of node {node}: keys: {tally(results)}")
    expect(set(results) == {"right"}, f"the kill of node {node} has failed a client of another node")


def arguments(add: Callable[..., object]) -> None:
    add("checker", metavar="CHECKER", type=program, help="the simulator's program `linearizable`")
    add("--seconds", type=positive, default=120, help="least length of the load")


def run(options: Namespace) -> None:
    with founded(options, 3) as cluster:
        for node in cluster.founders:
            kill_under_load(cluster, node)
        torture(cluster, options)
