"""HTTP load from prepared requests: once each, or for some seconds by wrk."""

import json
import secrets
import shutil
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import dataclass
from http.client import HTTPConnection
from pathlib import Path

from .cluster import Cluster
from .processes import Failure, Process

HOST = "127.0.0.1"
TIMEOUT_SECONDS = 60
SENDERS = 16


@dataclass(frozen=True)
class Request:
    method: str
    path: str
    headers: dict[str, str]
    body: str = ""

    def text(self) -> str:
        headers = {"host": HOST, "content-length": len(self.body.encode()), **self.headers}
        lines = [f"{name}: {value}" for name, value in headers.items()]
        return "\r\n".join([f"{self.method} {self.path} HTTP/1.1", *lines, "", self.body])


def send(connection: HTTPConnection, request: Request) -> bytes:
    connection.request(request.method, request.path, request.body.encode(), request.headers)
    response = connection.getresponse()
    reply = response.read()
    if response.status >= 300:
        raise Failure(f"{request.method} {request.path} {request.body:.80} has got {response.status}: {reply!r}")
    return reply


@dataclass(frozen=True)
class Endpoints:
    """Ports on loopback."""

    ports: list[int]

    @classmethod
    def of(cls, cluster: Cluster, offset: int) -> "Endpoints":
        """One kind of port, of all nodes that run."""
        return cls([cluster.ports[node] + offset for node in cluster.nodes])

    def connect(self, number: int = 0) -> HTTPConnection:
        return HTTPConnection(HOST, self.ports[number % len(self.ports)], timeout=TIMEOUT_SECONDS)

    def ask(self, request: Request, number: int = 0) -> bytes:
        with closing(self.connect(number)) as connection:
            return send(connection, request)

    def send_all(self, requests: list[Request]) -> None:
        def send_share(number: int) -> None:
            with closing(self.connect(number)) as connection:
                for request in requests[number::SENDERS]:
                    send(connection, request)

        with ThreadPoolExecutor(SENDERS) as pool:
            list(pool.map(send_share, range(SENDERS)))


class Load:
    """Requests in random order, each with a new invocation id. Each reply must succeed, and contain `expected`."""

    def __init__(self, directory: Path, endpoints: Endpoints, requests: list[Request], expected: str = "") -> None:
        if not shutil.which("wrk"):
            raise Failure("wrk was not found: install it")
        self.endpoints = endpoints
        self.expected = expected
        self.file = directory / f"requests-{secrets.token_hex(4)}"
        self.file.write_bytes("".join(f"{request.text()}\0" for request in requests).encode())

    def run(self, connections: int, seconds: int) -> list[dict[str, float]]:
        """For each port: "requests", "seconds", and the latencies "p50" and "p99" in milliseconds."""
        ports = self.endpoints.ports
        with ExitStack() as stack:
            processes = []
            for number, port in enumerate(ports):
                run = secrets.token_hex(4)
                share = len(range(number, connections, len(ports)))
                command: list[object] = ["wrk", "-t1", f"-c{share}", f"-d{seconds}"]
                command += [f"--timeout={TIMEOUT_SECONDS}", "-s", Path(__file__).with_suffix(".lua")]
                command += [f"http://{HOST}:{port}", "--", self.file, run, self.expected]
                processes.append(stack.enter_context(Process(command, self.file.with_name(f"wrk-{run}.log"))))
            for process in processes:
                process.finish(seconds + TIMEOUT_SECONDS)
        return [json.loads(process.log.read_text().splitlines()[-1]) for process in processes]
