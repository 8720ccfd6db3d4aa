"""The cart service on both sides of a network partition."""

import contextlib
import itertools
import json
import os
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from cart import Cart, merge
from cartwheel_client import Client, Unavailable
from cartwheel_client.testing import LocalCluster

CUSTOMERS = [f"customer-{number}" for number in range(12)]


@contextlib.contextmanager
def service(endpoints: list[str]) -> Iterator[str]:
    program = Path(__file__).with_name("service.py")
    command = [sys.executable, str(program), "--port=0", f"--endpoints={','.join(endpoints)}"]
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)}
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        try:
            yield process.stdout.readline().strip() + "/carts"
        finally:
            process.terminate()


def call(method: str, url: str, item: str = "") -> Any:
    """Raises unless the service answers 200 at the first try."""
    request = urllib.request.Request(url, item.encode() or None, method=method)
    without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with without_proxy.open(request, timeout=60) as response:
        return json.load(response)


def eventually(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline, "the condition never held"
        time.sleep(0.1)


def is_cut_off(cluster: LocalCluster, node: int) -> bool:
    """Three owners never fit into the smaller side, so a strict read of all owners fails there."""
    with Client(cluster.endpoints[node - 1], retries=0) as client:
        try:
            client.bucket("default").get("probe", r="all", strict=True, timeout=1)
        except Unavailable:
            return True
    return False


def test_both_sides_of_a_partition_take_orders(tmp_path: Path) -> None:
    with (
        LocalCluster(tmp_path, nodes=5, cuttable=True) as cluster,
        service(cluster.endpoints[:3]) as east,
        service(cluster.endpoints[3:]) as west,
        ThreadPoolExecutor(len(CUSTOMERS)) as threads,
    ):

        def shop(name: str) -> None:
            call("PUT", f"{east}/{name}/2", "eggs")
            assert "eggs" not in call("PUT", f"{west}/{name}/3", "tea").values()
            call("DELETE", f"{west}/{name}/1")

        def is_merged(shop: str, name: str) -> bool:
            return bool(call("GET", f"{shop}/{name}") == {"2": "eggs", "3": "tea"})

        list(threads.map(lambda name: call("PUT", f"{east}/{name}/1", "milk"), CUSTOMERS))
        with cluster.cut(4, 5):
            eventually(lambda: is_cut_off(cluster, 4))
            list(threads.map(shop, CUSTOMERS))
        eventually(lambda: all(is_merged(at, name) for at in (east, west) for name in CUSTOMERS))


def test_a_merge_ignores_order_grouping_and_repetition() -> None:
    carts = [Cart({"1": "milk", "2": "eggs"}), Cart({"2": "tea"}), Cart(removed=frozenset("1"))]
    for a, b, c in itertools.permutations(carts):
        assert merge([merge([a, b]), c, a]) == Cart({"2": "tea"}, frozenset("1"))
