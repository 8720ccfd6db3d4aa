"""One turn of a load by `cartwheel bench` or wrk, and the CPU that servers take for any work."""

import time
from statistics import mean, quantiles
from typing import Protocol

from .cluster import Cluster
from .rounds import CPU, P50, P99, RATE, Figures
from .stores import without_errors
from .wrk import Load

IDLE_SECONDS = 2
CLIENT_CPU = "client's CPU µs/op"


class Servers(Protocol):
    def cpu_seconds(self) -> float: ...


class Meter:
    """The time since its creation, and the CPU of some servers less the cores that they take while idle."""

    def __init__(self, servers: Servers, idle: float = 0) -> None:
        self.servers = servers
        self.idle = idle
        self.began = time.monotonic()
        self.cpu_before = servers.cpu_seconds()

    def seconds(self) -> float:
        return time.monotonic() - self.began

    def cpu_seconds(self) -> float:
        return self.servers.cpu_seconds() - self.cpu_before - self.idle * self.seconds()

    def cpu_us(self, operations: float) -> float:
        return self.cpu_seconds() * 1e6 / operations


def idle_cores(servers: Servers, seconds: int = IDLE_SECONDS) -> float:
    meter = Meter(servers)
    time.sleep(seconds)
    return meter.cpu_seconds() / seconds


def shape(load: str) -> str:
    """The name of a load such as "put 6 64" in a table."""
    workload, connections, depth = load.split()
    return f"{workload} {connections} × {depth}"


def percentiles(milliseconds: list[float]) -> Figures:
    cuts = quantiles(milliseconds, n=100, method="inclusive")
    return {P50: cuts[49], P99: cuts[98]}


def bench(cluster: Cluster, load: str, seconds: int, *flags: str) -> Figures:
    """A load such as "put 6 64" at the native port, in which no operation may fail."""
    report = without_errors(cluster.bench(load, seconds, *flags))
    return {
        RATE: report["operations_per_second"],
        P50: report["p50_ms"],
        P99: report["p99_ms"],
        CPU: report["server_cpu_us_per_op"],
        CLIENT_CPU: report["client_cpu_us_per_op"],
    }


def wrk(servers: Servers, load: Load, connections: int, seconds: int, idle: float = 0) -> Figures:
    """Each port has its own wrk, so p50 is the mean of the ports, and p99 that of the worst one."""
    meter = Meter(servers, idle)
    reports = load.run(connections, seconds)
    return {
        RATE: sum(report["requests"] / report["seconds"] for report in reports),
        P50: mean(report["p50"] for report in reports),
        P99: max(report["p99"] for report in reports),
        CPU: meter.cpu_us(sum(report["requests"] for report in reports)),
    }
