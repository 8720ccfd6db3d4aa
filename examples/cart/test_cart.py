"""The cart service on both sides of a network partition."""

import contextlib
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


def call(method: str, url: str, body: str = "") -> Any:
    """Raises unless the service answers 200 at the first try."""
    request = urllib.request.Request(url, body.encode() or None, method=method)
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
        LocalCluster(tmp_path, cuttable=True) as cluster,
        service(cluster.endpoints[:1]) as east,
        service(cluster.endpoints[2:]) as west,
        ThreadPoolExecutor(len(CUSTOMERS)) as threads,
    ):

        def fill(name: str) -> None:
            call("POST", f"{east}/{name}/milk", "5")
            call("POST", f"{east}/{name}/jam", "1")

        def shop(name: str) -> None:
            assert call("POST", f"{east}/{name}/milk", "2") == {"milk": 7}
            call("POST", f"{east}/{name}/eggs", "6")
            assert call("POST", f"{west}/{name}/eggs", "4") == {"eggs": 4}
            assert call("DELETE", f"{west}/{name}/milk") == {"removed": 1}
            call("DELETE", f"{west}/{name}/jam")
            assert call("GET", f"{west}/{name}") == {"eggs": 4}

        def all_have(cart: dict[str, int]) -> bool:
            urls = (f"{side}/{name}" for side in (east, west) for name in CUSTOMERS)
            return all(call("GET", url) == cart for url in urls)

        list(threads.map(fill, CUSTOMERS))
        eventually(lambda: all_have({"jam": 1, "milk": 5}))
        with cluster.cut(3):
            eventually(lambda: is_cut_off(cluster, 3))
            list(threads.map(shop, CUSTOMERS))
        eventually(lambda: all_have({"eggs": 10, "milk": 2}))
