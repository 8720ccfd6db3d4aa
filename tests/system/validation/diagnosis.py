"""What `cartwheel health` and a node's `/health/ready` say over time."""

import json
import subprocess
import time
from collections.abc import Callable
from contextlib import AbstractContextManager, closing
from functools import partial
from http.client import HTTPConnection, HTTPException
from threading import Event

import network
from background import in_background
from nodes import Nodes

# Each change, with the seconds from the origin until the reply that has shown it.
Changes = list[tuple[float, str]]


class Diagnosis:
    def __init__(self, cluster: Nodes, node: int, origin: float) -> None:
        self.cluster, self.node, self.origin = cluster, node, origin
        self.health: Changes = []
        self.readiness: Changes = []

    def polling(self) -> AbstractContextManager[None]:
        """Asks once a second. `health` asks the other nodes."""
        return in_background(
            partial(self._poll, self._causes, self.health), partial(self._poll, self._ready, self.readiness)
        )

    def named_after(self) -> float | None:
        """The seconds from the origin until `health` has named the node."""
        return next((at for at, causes in self.health if at >= 0 and f"node {self.node} " in causes), None)

    def _poll(self, ask: Callable[[], str], changes: Changes, done: Event) -> None:
        while not done.wait(1):
            state = ask()
            if not changes or changes[-1][1] != state:
                changes.append((round(time.monotonic() - self.origin, 1), state))

    def _causes(self) -> str:
        flags = ["-o", "json", "--endpoint", self.cluster.endpoints(without=self.node)]
        command = [self.cluster.build.program, "health", *flags]
        output = subprocess.run(command, env=self.cluster.variables, capture_output=True, timeout=60).stdout
        report, causes = json.loads(output or "{}"), []
        for cause in report.get("causes", []):
            node = f"node {cause['node']} " if "node" in cause else ""
            sickness = f" ({cause['sickness']})" if "sickness" in cause else ""
            causes.append(node + cause["kind"] + sickness)
        return ", ".join(causes) or report.get("verdict", "no reply")

    def _ready(self) -> str:
        try:
            with closing(HTTPConnection(network.client_host(self.node), 7402, timeout=1)) as connection:
                connection.request("GET", "/health/ready")
                return "ready" if connection.getresponse().status == 200 else "not ready"
        except (OSError, HTTPException):
            return "no reply"


def as_text(changes: Changes) -> str:
    return (
        "; ".join([changes[0][1], *(f"{at:+.1f} s: {state}" for at, state in changes[1:])]) if changes else "no reply"
    )
