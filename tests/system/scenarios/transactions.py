"""A bank whose total holds in every snapshot, under kills, pauses, partitions, wiped disks, wrong clocks and a join.

All nodes crash during the last transfers, and must then resolve the intents although no client reads their keys.
A new cluster that is restored from a backup of the idle cluster has the same balances.
"""

import random
import time
from argparse import Namespace
from collections import Counter
from collections.abc import Callable
from functools import partial
from typing import Any

from cartwheel_client import JSON, BoundExceeded, Client, Error, Item, TransactionFailed, Unavailable
from driver.cluster import positive
from driver.processes import Failure, require
from driver.results import note

from background import in_processes, in_threads
from faults.schedules import inject_around_join
from nodes import Nodes, founded
from traffic.register_calls import stop
from validation.violations import ensure, expect, until

PATIENCE = 120
BUCKET = "bank"
ACCOUNTS = [f"account-{number}" for number in range(20)]
BALANCE, AMOUNT_MAX = 100, 60
TOTAL = BALANCE * len(ACCOUNTS)
# Each transfer also increments the key of its teller, which shows a transaction that is lost or applied twice.
TELLERS = [f"teller-{number}" for number in range(6)]
# Longer than the age at which the job `gc` looks at an intent, plus the pauses between its first tries.
REST_SECONDS = 10


def items(client: Client, keys: list[str]) -> list[Item[Any]]:
    return [client.bucket(BUCKET, JSON).item(key) for key in keys]


def mixed_clients(endpoints: list[str]) -> list[Client]:
    """Clients that stay on either side of a cut, and clients whose retries race with their earlier attempts."""
    loyal = [Client(endpoint, timeout=1) for endpoint in endpoints]
    return loyal + [Client(endpoints, timeout=3, attempt_timeout=seconds) for seconds in (0.02, 0.1, 0.5)]


def by_update(client: Client, keys: list[str], amount: int) -> bool:
    """Whether the source had the amount. The keys are those of the source, the target and the teller."""

    def move(values: list[int]) -> list[int]:
        nonlocal is_covered
        source, target, count = values
        is_covered = source >= amount
        return [source - amount, target + amount, count + 1] if is_covered else values

    is_covered = False
    client.update_all(items(client, keys), move)
    return is_covered


def by_increments(client: Client, keys: list[str], amount: int, is_split: bool) -> bool:
    source, target, teller = items(client, keys)
    actions = [source.add(-amount, bound=0), target.add(amount), teller.add()]
    try:
        for part in [actions[:1], actions[1:]] if is_split else [actions]:
            client.transact(part)
    except TransactionFailed as error:
        if error.item == 0 and isinstance(error.failure, BoundExceeded):
            return False
        raise
    return True


def outcome_of(error: Error) -> str:
    if error.outcome_is_unknown:
        return "unknown"
    return "unavailable" if isinstance(error, Unavailable) else f"unexpected {type(error).__name__}: {error}"


def transfer(endpoints: list[str], is_split: bool) -> list[Counter[str]]:
    """The outcomes of each teller's transfers."""

    def work(desk: tuple[str, Client]) -> Counter[str]:
        (teller, client), outcomes = desk, Counter()
        while not stop.wait(random.uniform(0, 0.01)):
            send = random.choice([by_update, partial(by_increments, is_split=is_split)])
            try:
                is_covered = send(client, [*random.sample(ACCOUNTS, 2), teller], random.randint(1, AMOUNT_MAX))
                outcomes["committed" if is_covered else "not covered"] += 1
            except Error as error:
                has_lost_races = send is by_update and isinstance(error, TransactionFailed)
                outcomes["lost races" if has_lost_races else outcome_of(error)] += 1
        return outcomes

    return in_threads(work, list(zip(TELLERS, mixed_clients(endpoints), strict=True)))


def read(client: Client, keys: list[str]) -> list[int | None]:
    return [found.value() for found in client.snapshot(items(client, keys))]


def is_balanced(balances: list[int | None]) -> bool:
    return None not in balances and sum(balances) == TOTAL and min(balances) >= 0


def audit(endpoints: list[str]) -> tuple[Counter[str], list[Any]]:
    """The outcomes of snapshot reads through each node, and the snapshots that are wrong."""

    def work(endpoint: str) -> Counter[str]:
        client, outcomes = Client(endpoint, timeout=2), Counter()
        while not stop.wait(random.uniform(0, 0.4)):
            try:
                balances = read(client, ACCOUNTS)
            except Error as error:
                outcomes[outcome_of(error)] += 1
                continue
            outcomes["read"] += 1
            if not is_balanced(balances):
                wrong.append(balances)
        return outcomes

    wrong = []
    return sum(in_threads(work, endpoints), Counter()), wrong


def check_outcomes(what: str, outcomes: Counter[str], success: str) -> None:
    note(f"{what}: {dict(outcomes)}")
    expect(outcomes[success], f"all {what} have failed, so the run proves too little")
    expect(not any(name.startswith("unexpected") for name in outcomes), f"some {what} have had unexpected errors")


def counts(cluster: Nodes, name: str) -> list[int]:
    return [cluster.request(node, "Status").get("transactions", {}).get(name, 0) for node in cluster.running()]


def wait_for_rest(cluster: Nodes) -> None:
    """Waits until the nodes send no more steps of transactions."""

    def attempt() -> None:
        before = counts(cluster, "steps")
        time.sleep(REST_SECONDS)
        ensure(counts(cluster, "steps") == before, "the nodes keep sending steps of transactions")

    until(attempt, PATIENCE)


def check_no_intent(when: str, cluster: Nodes) -> None:
    """Must precede any read of the keys, since a read has the intent that it meets resolved."""
    for name in ("stuck", "steps_in_flight"):
        expect(not any(found := counts(cluster, name)), f"{when}, the nodes report transactions.{name} = {found}")
    before = counts(cluster, "steps")
    with Client(cluster.running_endpoints()) as client:
        for key in ACCOUNTS + TELLERS:
            until(partial(client.bucket(BUCKET, JSON).get, key), PATIENCE)
    expect(counts(cluster, "steps") == before, f"{when}, a get has met an intent")


def check_bank(when: str, cluster: Nodes, tellers: list[Counter[str]]) -> list[int | None]:
    """Returns the values of all keys."""
    with Client(cluster.running_endpoints()) as client:
        values = until(partial(read, client, ACCOUNTS + TELLERS), PATIENCE)
    balances, transfers = values[: len(ACCOUNTS)], values[len(ACCOUNTS) :]
    expect(is_balanced(balances), f"{when}, the balances are negative or don't add up to {TOTAL}: {balances}")
    for teller, count, outcomes in zip(TELLERS, transfers, tellers, strict=True):
        is_possible = count in range(outcomes["committed"], outcomes["committed"] + outcomes["unknown"] + 1)
        expect(is_possible, f"{when}, {teller} has {count} transfers, but its outcomes were {dict(outcomes)}")
    note(f"{when}: a total of {sum(filter(None, balances))} after {sum(filter(None, transfers))} transfers")
    return values


def open_bank(cluster: Nodes) -> None:
    cluster.run("bucket", "create", BUCKET, "--linearizable")
    with Client(cluster.running_endpoints()) as client:
        actions = [item.put(BALANCE) for item in items(client, ACCOUNTS)]
        actions += [item.put(0) for item in items(client, TELLERS)]
        until(partial(client.transact, actions, request_id="opening"), PATIENCE)
    for node in cluster.running():
        with cluster.client_of(node) as client:
            until(partial(read, client, ACCOUNTS), PATIENCE)


def torture(cluster: Nodes, options: Namespace) -> list[Counter[str]]:
    """Returns the outcomes of each teller, once the nodes serve again after the last crash."""
    with in_processes(2) as pool:
        transfers = pool.apply_async(transfer, [cluster.running_endpoints(), options.split_transfers])
        audits = pool.apply_async(audit, [cluster.running_endpoints()])
        try:
            inject_around_join(cluster, options.seconds)
        except Failure as failure:
            expect(False, str(failure))
        nodes = cluster.running()
        for node in nodes:
            cluster.kill(node)
        stop.set()
        tellers, (snapshots, wrong) = transfers.get(PATIENCE), audits.get(PATIENCE)
    check_outcomes("transfers", sum(tellers, Counter()), "committed")
    check_outcomes("snapshots", snapshots, "read")
    expect(not wrong, f"{len(wrong)} snapshots are negative or don't add up to {TOTAL}, such as {wrong[:1]}")
    for node in nodes:
        cluster.start(node)
    require("the cluster serves again", cluster.is_serving, PATIENCE)
    return tellers


def arguments(add: Callable[..., object]) -> None:
    add("--seconds", type=positive, default=90, help="least length of the load")
    add("--split-transfers", action="store_true", help="a planted bug in the tellers, which must turn the check red")


def run(options: Namespace) -> None:
    backup = options.directory / "backup-idle"
    with founded(options, 3) as cluster:
        open_bank(cluster)
        tellers = torture(cluster, options)
        wait_for_rest(cluster)
        note(f"after the last crash, the nodes have resolved {counts(cluster, 'abandoned')} abandoned transactions")
        check_no_intent("after the transfers", cluster)
        cluster.run("backup", "create", backup.resolve(), limit=PATIENCE)
        values = check_bank("after the transfers", cluster, tellers)
    # A new cluster would replace the logs and the stores of this one.
    cluster.directory.rename(options.directory / "original-nodes")
    with founded(options, 3) as cluster:
        cluster.run("restore", backup.resolve(), limit=PATIENCE)
        check_no_intent("after the restore", cluster)
        restored = check_bank("after the restore", cluster, tellers)
        expect(restored == values, f"the restored cluster has {restored} in place of {values}")
