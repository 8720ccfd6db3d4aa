"""Sends the same random requests to Cartwheel and to an oracle, and compares the replies and the state.

DYNAMODB_REQUESTS is their number for each oracle, not counting further pages and the reads of the state.
DYNAMODB_SEED is the seed of the first round. A failure names the seed of its round, which repeats it at once.
The run goes on after a failure, and fails at its end.
"""

import os
import traceback
import uuid
from collections import Counter
from contextlib import closing
from random import Random

import pytest

import oracles
from cases import Case
from differences import explain
from mistakes import TABLE_CHANGES, with_mistake
from observations import observe
from random_requests import Requests, Table
from wire import Connection, encode

REQUESTS = int(os.environ.get("DYNAMODB_REQUESTS", 2000))
SEED = int(os.environ.get("DYNAMODB_SEED", 1))
ROUND_REQUESTS = 500
MAX_FAILURES = 1000


class Comparison:
    def __init__(self, oracle, ours, theirs):
        self.oracle = oracle
        self.ours = ours
        self.theirs = theirs
        self.seed = SEED
        self.sent = Counter()
        # Requests that have succeeded at both servers, with equal results.
        self.agreed = Counter()
        self.differences = Counter()
        self.read_back = 0
        # The seed of each.
        self.failures = []
        # Our items of this round as they were last read back, by table and key.
        self.items = {}

    def compare(self, operation, request, targets=(), mistake=None):
        case, differences = self.judge(operation, request, targets, mistake)
        self.sent[operation] += 1
        self.differences.update(differences)
        if not case.members and "error" not in case.ours:
            self.agreed[operation] += 1
        if "State" in case.ours:
            self.read_back += len(targets)
            self.check_that_a_refusal_changes_nothing(case, targets)
        if "State" in case.members:
            self.repair(targets, case.ours["State"])
        return case.ours

    def judge(self, operation, request, targets, mistake=None):
        """Asks both servers. Returns the case, and the names of its known differences."""

        def compare_read(operation, request):
            return self.judge(operation, request, targets)[0].ours

        ours, theirs = (observe(server, operation, request, targets) for server in (self.ours, self.theirs))
        assert ours.get("status", 400) == 400, f"{operation} {encode(request)}: {ours}"
        tables = [table for table, _ in targets]
        case = Case(self.oracle, operation, request, tables, mistake, ours, theirs, compare_read)
        differences = explain(case) if case.members else []
        if differences is None:
            self.fail(str(case))
        return case, differences or []

    def check_that_a_refusal_changes_nothing(self, case, targets):
        """The oracle's state can't show this where it is known to accept the write."""
        for (table, key), item in zip(targets, case.ours["State"], strict=True):
            place = (table.name, str(key))
            if "error" in case.ours and item != self.items.get(place):
                self.fail(f"a refused write has changed {key}: {case}")
            self.items[place] = item

    def fail(self, text):
        self.failures.append(self.seed)
        print(f"\nFAILED with {self.oracle}, seed {self.seed}: {text}", flush=True)

    def run(self):
        while self.sent.total() < REQUESTS and len(self.failures) < MAX_FAILURES:
            try:
                self.run_round()
            except Exception as error:
                self.fail(traceback.format_exc())
                # The next round has tables of its own, but the same connections.
                if isinstance(error, OSError):
                    return
            self.seed += 1

    def repair(self, targets, items):
        """After a difference, gives the oracle our items."""
        for (table, key), item in zip(targets, items, strict=True):
            if item:
                assert self.theirs("PutItem", {"TableName": table.name, "Item": item}) == {}
            else:
                assert self.theirs("DeleteItem", {"TableName": table.name, "Key": key}) == {}

    def run_round(self):
        self.items.clear()
        random = Random(self.seed)
        prefix = uuid.uuid4().hex[:8]
        tables = [Table(random, f"{prefix}-{number}") for number in range(2)]
        for table in tables:
            self.create(random, table)
        requests = Requests(random, tables, has_transactions=self.oracle == "dynoxide")
        for _ in range(ROUND_REQUESTS):
            self.send_one(random, requests)
        # dynalite has neither backfills nor a time to live.
        if self.oracle == "dynoxide":
            self.compare("UpdateTable", tables[0].index_change())
            self.switch_time_to_live(tables[1])
        for table in tables:
            for index in table.keys:
                self.compare("Scan", table.scan(index), [(table, None)])
            self.compare("DeleteTable", {"TableName": table.name})

    def create(self, random, table):
        creation = table.creation()
        for _ in range(4):
            request, mistake = with_mistake(random, creation, TABLE_CHANGES)
            self.compare("CreateTable", request, mistake=mistake)
            # The oracle may be known to overlook the mistake.
            observe(self.theirs, "DeleteTable", {"TableName": table.name}, ())
        assert "error" not in self.compare("CreateTable", creation)
        self.compare("CreateTable", creation)
        resource = {"ResourceArn": f"arn:aws:dynamodb:us-east-1:000000000000:table/{table.name}"}
        self.compare(
            "TagResource", resource | {"Tags": [{"Key": key, "Value": "v"} for key in random.sample("abcd", 3)]}
        )
        self.compare("UntagResource", resource | {"TagKeys": random.sample("abcd", 2)})
        self.compare("ListTagsOfResource", resource)

    def switch_time_to_live(self, table):
        for is_enabled in (True, False):
            specification = {"AttributeName": "expires", "Enabled": is_enabled}
            self.compare("UpdateTimeToLive", {"TableName": table.name, "TimeToLiveSpecification": specification})
            self.compare("DescribeTimeToLive", {"TableName": table.name})

    def send_one(self, random, requests):
        operation, request = requests.next()
        if random.random() < 0.2:
            request, mistake = with_mistake(random, request)
            self.compare(operation, request, requests.targets, mistake)
        elif operation == "TransactWriteItems" and random.random() < 0.3:
            request = {"TransactItems": request["TransactItems"], "ClientRequestToken": str(uuid.uuid4())}
            agreed = self.agreed[operation]
            self.compare(operation, request, requests.targets)
            if self.agreed[operation] > agreed:
                self.compare(operation, request, requests.targets)
                if others := request["TransactItems"][1:]:
                    self.compare(operation, request | {"TransactItems": others}, requests.targets)
        else:
            self.compare(operation, request, requests.targets)


@pytest.mark.parametrize("oracle", ["dynalite", "dynoxide"])
def test_random_requests_have_the_results_of_the_oracle(endpoint, oracle):
    with getattr(oracles, oracle)() as url, closing(Connection(url)) as theirs, closing(Connection(endpoint)) as ours:
        comparison = Comparison(oracle, ours, theirs)
        comparison.run()
    sent = comparison.sent
    print(f"\n{oracle}: {sent.total()} requests, of which {comparison.agreed.total()} have succeeded alike")
    print(f"not counted: {comparison.read_back} compared reads of the state, and all further pages")
    for name, count in comparison.differences.most_common():
        print(f"{count:8} {name}")
    assert not comparison.failures, f"the output has the failures of the seeds {sorted(set(comparison.failures))}"
    assert comparison.agreed.total() > 0.45 * sent.total()
    assert comparison.differences.total() < 0.2 * sent.total()
    for operation, count in sent.items():
        if operation.endswith(("Item", "Items", "Query", "Scan")):
            assert comparison.agreed[operation] > 0.15 * count, operation
