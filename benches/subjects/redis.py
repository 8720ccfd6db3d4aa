"""The Redis port of three nodes, beside their native port and beside Valkey with two synced replicas.

All clients connect to one node. Needs valkey-server and valkey-benchmark 9.1 in PATH.
"""

import csv
import hashlib
import shlex
import subprocess
from argparse import Namespace
from dataclasses import dataclass
from functools import partial

from driver.cluster import Cluster
from driver.loads import Meter, Servers, bench
from driver.processes import REDIS_OFFSET, Failure, Group
from driver.rounds import CPU, RATE, Figures, Turns, compare
from driver.subject import Run, Subject, tool
from driver.valkey import replicated

# valkey-benchmark's own test `hset` would fill one hash beyond its limit.
COMMANDS = {
    "SET": "SET key:__rand_int__ __data__",
    "GET": "GET key:__rand_int__",
    "INCR": "INCR counter:__rand_int__",
    "HSET": "HSET hash:__rand_int__ field __data__",
}
NATIVE = {"SET": "put", "GET": "get"}
SHAPES = [(50, 1), (6, 64)]
# A lone WAITAOF takes a second in Valkey 9.1, however fast the sync is, so only loads of 50 connections use it.
SYNCED = "; WAITAOF 1 1 0"

LIMITER = "local n = redis.call('incr', KEYS[1]) if n == 1 then redis.call('pexpire', KEYS[1], 600000) end return n"
EVALSHA = f"EVALSHA {hashlib.sha1(LIMITER.encode()).hexdigest()} 1"
FIELDS = (10, 10_000)


@dataclass
class Port:
    number: int
    servers: Servers
    options: Namespace

    def benchmark(self, flags: str, command: str) -> float:
        """The commands per second."""
        words = shlex.split(f"-p {self.number} -r {self.options.keys} -d 100 --csv {flags} -- {command}")
        done = subprocess.run([tool("valkey-benchmark"), *words], capture_output=True, text=True, timeout=600)
        if done.returncode:
            raise Failure(f"`{command}` has failed: {done.stderr.strip()}")
        return float(next(csv.reader(done.stdout.splitlines()[-1:]))[1])

    def fill(self, command: str, flags: str = "") -> None:
        self.benchmark(f"-c 6 -P 64 --sequential -n {self.options.keys} {flags}", command)

    def turn(self, command: str, connections: int, depth: int, flags: str = "") -> Figures:
        """A sequence of commands is sent in one write, and counts as one operation."""
        length, seconds, meter = command.count(";") + 1, self.options.seconds, Meter(self.servers)
        rate = self.benchmark(f"-c {connections} -P {depth * length} --duration {seconds} {flags}", command) / length
        return {RATE: rate, CPU: meter.cpu_us(rate * seconds)}


def start_cartwheel(run: Run) -> tuple[Cluster, Port]:
    cluster = run.cluster("listen.redis=")
    return cluster, Port(cluster.ports[1] + REDIS_OFFSET, cluster, run.options)


def start_valkey(run: Run) -> Port:
    flags = "--auto-aof-rewrite-percentage", 0
    servers = run.stack.enter_context(replicated(tool("valkey-server"), run.directory, *flags))
    return Port(servers[0].port, Group(server.process for server in servers), run.options)


def commands(run: Run) -> None:
    """SET and GET beside the native port, SET beside Valkey, and INCR and HSET"""
    options, valkey = run.options, start_valkey(run)
    cluster, ours = start_cartwheel(run)
    for port in (ours, valkey):
        port.fill(COMMANDS["SET"])
    flags = ["--bucket=redis", "--names=key", f"--keys={options.keys}", f"--endpoint={cluster.address(1)}"]
    turns: Turns = {}
    for connections, depth in SHAPES:
        for name, command in COMMANDS.items():
            load = f"{name} {connections} × {depth}"
            if name in NATIVE:
                native = f"{NATIVE[name]} {connections} {depth}"
                turns[load, "native port"] = partial(bench, cluster, native, options.seconds, *flags)
            turns[load, "Redis port"] = partial(ours.turn, command, connections, depth)
            if load == "SET 50 × 1":
                turns[load, "Valkey"] = partial(valkey.turn, f"{command} {SYNCED}", connections, depth)
    compare(turns, options.rounds)


def pipelines(run: Run) -> None:
    """pipelines of 100 commands, in databases with the atomicities batch and strict"""
    cluster, ours = start_cartwheel(run)
    cluster.run("bucket", "create", "batched", "--linearizable", "--redis-database=1", "--redis-atomicity=batch")
    databases = {"batch": "--dbnum 1", "strict": "--dbnum 0"}
    for database in databases.values():
        ours.fill(COMMANDS["SET"], database)
    turns: Turns = {}
    for name in ("SET", "GET"):
        for connections in (1, 6):
            for side, database in databases.items():
                load = f"{name} {connections} × 100"
                turns[load, side] = partial(ours.turn, COMMANDS[name], connections, 100, database)
    compare(turns, run.options.rounds)


def scripts(run: Run) -> None:
    """a rate limiter in Lua beside INCR and beside Valkey; HINCRBY in a small and a large hash; MSET"""
    valkey = start_valkey(run)
    _, ours = start_cartwheel(run)
    limiter = f"{EVALSHA} limit:__rand_int__"
    for port in (ours, valkey):
        port.benchmark("-c 1 -n 1", f'SCRIPT LOAD "{LIMITER}"')
        port.fill(COMMANDS["INCR"])
        port.fill(limiter)
    turns: Turns = {
        ("many keys 50 × 1", "INCR"): partial(ours.turn, COMMANDS["INCR"], 50, 1),
        ("many keys 50 × 1", "limiter"): partial(ours.turn, limiter, 50, 1),
        ("limiter on one key 50 × 1", "Valkey"): partial(valkey.turn, f"{EVALSHA} hot {SYNCED}", 50, 1),
        ("limiter on one key 50 × 1", "Cartwheel"): partial(ours.turn, f"{EVALSHA} hot", 50, 1),
        ("MSET of two keys 50 × 1", "Cartwheel"): partial(ours.turn, "MSET a:__rand_int__ 1 b:__rand_int__ 1", 50, 1),
    }
    for count in FIELDS:
        operands = f"fields:{count} f:__rand_int__ 1"
        ours.benchmark(f"-c 1 -P 10 --sequential -r {count} -n {count}", f"HSET {operands}")
        turns["HINCRBY 1 × 1", f"{count} fields"] = partial(ours.turn, f"HINCRBY {operands}", 1, 1, f"-r {count}")
    compare(turns, run.options.rounds)


SUBJECT = Subject([commands, pipelines, scripts], rounds=3, seconds=2, keys=100_000)
