"""Backups, exports and restores to random times keep the total of a bank, under kills; then all disks are lost.

The accounts are in two buckets with a history. A second bank, in one bucket without a history, is in the same backups
and in the exports. Each copy must also have the transfers of its time, so that stale data does not pass.
After the loss of all disks, the backup that `backup follow` has kept current may lack only the last 15 seconds.
"""

import json
import random
import shutil
import time
from argparse import Namespace
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime, timezone
from functools import partial
from itertools import count
from pathlib import Path
from typing import Any

from cartwheel_client import JSON, Client, Error, Item
from driver.cluster import Build, Cluster, positive, running
from driver.processes import Process, require
from driver.results import note

from background import beside, in_processes, in_threads
from faults.nemesis import Nemesis
from nodes import Nodes, founded
from traffic.register_calls import stop
from validation.violations import ensure, expect, until

PATIENCE = 120
# On a busy machine, a history can take some seconds to catch up for a command.
TIMEOUT = "--timeout=30s"
BANK, VAULT = ("checking", "savings"), ("vault",)
ACCOUNTS = [f"account-{number}" for number in range(20)]
TOTAL, AMOUNT_MAX = 10_000, 60
# Each transfer also increments the key of its teller, in the first bucket.
TELLERS = [f"teller-{number}" for number in range(3)]
LOSS_SECONDS_MAX = 15
# The time of a change is the cluster's, which may differ a little from the clock of this process.
SKEW_SECONDS = 0.5

Buckets = tuple[str, ...]
copies = count(1)


@dataclass(frozen=True)
class Transfer:
    """A transfer that has committed or may have. `acknowledged` is None if its outcome is unknown."""

    sent: float
    acknowledged: float | None


@dataclass(frozen=True)
class Restored:
    """A restored bank, whose instant must lie between two times."""

    name: str
    values: list[int | None]
    earliest: float
    latest: float


def accounts(client: Client, buckets: Buckets) -> list[Item[Any]]:
    return [client.bucket(bucket, JSON).item(key) for bucket in buckets for key in ACCOUNTS]


def tellers(client: Client, buckets: Buckets) -> list[Item[Any]]:
    return [client.bucket(buckets[0], JSON).item(key) for key in TELLERS]


def read(endpoints: str, buckets: Buckets) -> list[int | None]:
    """The balances, and then the number of each teller's transfers."""
    with Client(endpoints) as client:
        items = accounts(client, buckets) + tellers(client, buckets)
        return [found.value() for found in until(partial(client.snapshot, items), PATIENCE)]


def total(values: list[int | None]) -> int | None:
    return None if None in values else sum(values[: -len(TELLERS)])


def open_bank(cluster: Nodes, buckets: Buckets, *flags: str) -> None:
    for bucket in buckets:
        cluster.run("bucket", "create", bucket, "--linearizable", *flags)
    with Client(cluster.endpoints()) as client:
        actions = [item.put(TOTAL // len(ACCOUNTS) // len(buckets)) for item in accounts(client, buckets)]
        actions += [item.put(0) for item in tellers(client, buckets)]
        until(partial(client.transact, actions, request_id=f"opening {buckets}"), PATIENCE)


def transfer(endpoints: str, buckets: Buckets, pause_ms: int) -> list[list[Transfer]]:
    """The transfers of each teller. A transfer goes from the first bucket to the last, and may overdraw its account."""

    def work(teller: int) -> list[Transfer]:
        client, transfers = Client(endpoints, timeout=5), []
        while not stop.wait(random.uniform(0, 2 * pause_ms / 1000)):
            places = zip((buckets[0], buckets[-1]), random.sample(ACCOUNTS, 2), strict=True)
            first, second = (client.bucket(bucket, JSON).item(account) for bucket, account in places)
            amount, sent = random.choice([-1, 1]) * random.randint(1, AMOUNT_MAX), time.time()
            try:
                client.transact([first.add(-amount), second.add(amount), tellers(client, buckets)[teller].add()])
                transfers.append(Transfer(sent, time.time()))
            except Error as error:
                transfers += [Transfer(sent, None)] * error.outcome_is_unknown
        return transfers

    return in_threads(work, list(range(len(TELLERS))))


def check(restored: Restored, transfers: list[list[Transfer]]) -> None:
    name, values = restored.name, restored.values
    expect(total(values) == TOTAL, f"{name} has a total of {total(values)} in place of {TOTAL}: {values}")
    for teller, found, own in zip(TELLERS, values[-len(TELLERS) :], transfers, strict=True):
        least = sum(each.acknowledged is not None and each.acknowledged < restored.earliest for each in own)
        most = sum(each.sent < restored.latest for each in own)
        expect(found in range(least, most + 1), f"{name} has {found} transfers of {teller}, not {least} to {most}")


def restore_beside(cluster: Cluster, buckets: Buckets, *words: object) -> list[int | None]:
    """Restores one bucket after the other under new names."""

    def restore(bucket: str) -> str:
        name = f"copy-{next(copies)}"
        cluster.run("restore", *words, "--bucket", bucket, "--as", name, TIMEOUT, limit=PATIENCE)
        return name

    return read(cluster.endpoints(), tuple(until(partial(restore, bucket), PATIENCE) for bucket in buckets))


def delete_copies(cluster: Cluster) -> None:
    """Otherwise each later backup would copy them too."""
    for bucket in cluster.ask("bucket", "list", TIMEOUT):
        if bucket["name"].startswith("copy-"):
            cluster.run("bucket", "delete", bucket["name"], "--yes", TIMEOUT)


def followed_range(cluster: Cluster, followed: Path) -> tuple[float, float]:
    backups = [each for each in cluster.ask("backup", "list", followed) if each.get("latest_ms")]
    ensure(backups, "the follower has no backup yet")
    return backups[0]["instant_ms"] / 1000, backups[0]["latest_ms"] / 1000


def restore_to_random_time(cluster: Nodes, opened: float, followed: Path | None) -> Restored:
    """From the followed backup, or without one from the cluster's history."""
    first, last = followed_range(cluster, followed) if followed else (opened + SKEW_SECONDS, time.time() - SKEW_SECONDS)
    at = random.randint(round(first * 1000), round(last * 1000)) / 1000
    text = datetime.fromtimestamp(at, timezone.utc).isoformat(timespec="milliseconds").replace("+00:00", "Z")
    values = restore_beside(cluster, BANK, *[followed] * bool(followed), "--at", text)
    name = f"the restore to {text} from the {'followed backup' if followed else 'history'}"
    return Restored(name, values, at - SKEW_SECONDS, at + SKEW_SECONDS)


def back_up(cluster: Nodes, target: Path) -> tuple[str, float, float]:
    """The id of a new backup, and the times of its beginning and its end."""

    def attempt() -> tuple[str, float, float]:
        began = time.time()
        return cluster.ask("backup", "create", target, TIMEOUT, limit=PATIENCE)["backup"], began, time.time()

    return until(attempt, PATIENCE)


def export(cluster: Nodes) -> Restored:
    def attempt() -> Restored:
        began = time.time()
        lines = map(json.loads, cluster.run("export", *VAULT, "-", TIMEOUT, limit=PATIENCE).splitlines())
        values = {line["key"]: int(line["value"]) for line in lines}
        return Restored("an export", [values.get(key) for key in ACCOUNTS + TELLERS], began, time.time())

    return until(attempt, PATIENCE)


def under_kills(cluster: Nodes, works: list[Callable[[], Any]], nemesis: Nemesis) -> list[Any]:
    """Runs the works side by side, and meanwhile crashes a node, or now and then two."""
    with beside(in_threads, lambda work: work(), works) as results:
        time.sleep(random.uniform(0, 0.7))
        nemesis.inject(random.choice(["kill", "kill", "kill", "kill_two"]))
    require("the cluster serves again", cluster.is_serving, PATIENCE)
    return results.get()


def torture(cluster: Nodes, options: Namespace, opened: float) -> tuple[list[Any], list[Restored], list[Restored]]:
    """Returns the backups, the exports, and the restores to random times; every fourth is from the followed backup."""
    nemesis, backups, exports, restores = Nemesis(cluster, (0.3, 1.5)), [], [], []
    for number in range(max(options.backups, options.restores)):
        works = []
        if number < options.backups:
            works.append(lambda: backups.append(back_up(cluster, options.directory / "backups")))
            works.append(lambda: exports.append(export(cluster)))
        if number < options.restores:
            source = options.directory / "followed" if (options.restores - number) % 4 == 1 else None
            works.append(lambda source=source: restores.append(restore_to_random_time(cluster, opened, source)))
        under_kills(cluster, works, nemesis)
        until(partial(delete_copies, cluster), PATIENCE)
    note(f"faults: {dict(Counter(nemesis.injected))}")
    return backups, exports, restores


def lose_all_disks(cluster: Nodes, follower: Process) -> float:
    """Returns the time of the loss, which falls anywhere in the follower's interval."""
    time.sleep(random.uniform(LOSS_SECONDS_MAX, LOSS_SECONDS_MAX + 10))
    follower.check()
    lost = time.time()
    for node in cluster.running():
        cluster.nodes[node].child.kill()
    for node in list(cluster.nodes):
        cluster.nodes.pop(node).kill()
        shutil.rmtree(cluster.data(node))
    return lost


def check_backups(options: Namespace, backups: list[Any], transfers: dict[Buckets, list[list[Transfer]]]) -> None:
    """Restores each backup into a new node: the odd ones whole, and the even ones bucket by bucket."""
    build = Build("restored", options.program, ("ring.partitions=16",))
    for number, (backup, began, ended) in enumerate(backups, 1):
        source = options.directory / "backups", "--backup", backup
        with running(build, options.directory, size=1) as cluster:
            if number % 2:
                cluster.run("restore", *source, limit=PATIENCE)
            for buckets, own in transfers.items():
                values = read(cluster.endpoints(), buckets) if number % 2 else restore_beside(cluster, buckets, *source)
                check(Restored(f"{buckets[0]} in the backup {backup}", values, began, ended), own)
    note(f"{len(backups)} backups are checked, with and without a history")


def check_loss(options: Namespace, lost: float, transfers: list[list[Transfer]]) -> None:
    with founded(options, 3) as cluster:
        instant = cluster.ask("restore", options.directory / "followed", limit=PATIENCE)["instant_ms"] / 1000
        values = read(cluster.endpoints(), BANK)
    note(f"after the loss of all disks: a total of {total(values)}, at {lost - instant:.1f} s before the loss")
    earliest = max(lost - LOSS_SECONDS_MAX, instant - SKEW_SECONDS)
    check(Restored("the cluster that replaces the lost one", values, earliest, lost + SKEW_SECONDS), transfers)


def arguments(add: Callable[..., object]) -> None:
    add("--backups", type=positive, default=20, help="exports and backups under kills; each backup is restored")
    add("--restores", type=positive, default=20, help="restores to random times under kills")
    add("--pause", type=positive, default=10, metavar="MS", help="mean pause of a teller; more for a slow program")
    add("--interval", default="10s", help="of `backup follow`; 1h is a planted bug, which must turn the check red")


def run(options: Namespace) -> None:
    options.directory = options.directory.resolve()
    followed = options.directory / "followed"
    with in_processes(2) as pool, founded(options, 3) as cluster:
        open_bank(cluster, BANK, "--history=1d")
        open_bank(cluster, VAULT)
        # A history begins with its first pass over the bucket, for which this command waits.
        for bucket in BANK:
            cluster.run("changes", bucket, "--once", TIMEOUT, limit=PATIENCE)
        opened = time.time()
        loads = [pool.apply_async(transfer, [cluster.endpoints(), each, options.pause]) for each in (BANK, VAULT)]
        with cluster.spawn(
            "follower", "backup", "follow", followed, f"--interval={options.interval}", TIMEOUT
        ) as follower:
            time.sleep(2 * SKEW_SECONDS)
            until(partial(followed_range, cluster, followed), PATIENCE)
            backups, exports, restores = torture(cluster, options, opened)
            lost = lose_all_disks(cluster, follower)
        stop.set()
        transfers, of_vault = (load.get(PATIENCE) for load in loads)
    acknowledged = [each.acknowledged for own in transfers for each in own if each.acknowledged]
    note(f"{len(acknowledged)} transfers are acknowledged, and {sum(map(len, transfers)) - len(acknowledged)} unknown")
    expect(max(acknowledged, default=0) > lost - 2, "the transfers had stopped before the loss of the disks")
    for restored in restores:
        check(restored, transfers)
    note(f"{len(restores)} restores to random times are checked")
    for exported in exports:
        check(exported, of_vault)
    note(f"{len(exports)} exports are checked")
    check_backups(options, backups, {BANK: transfers, VAULT: of_vault})
    # A new cluster would replace the logs of this one.
    cluster.directory.rename(options.directory / "original-nodes")
    check_loss(options, lost, transfers)
