"""A client may resume a Scan at any time, also after the activation that gives new tables another order."""

import json

from driver.cluster import Build, running
from driver.dynamodb import AccessKey, create_table, put_items, strings
from driver.processes import DYNAMODB_OFFSET
from driver.wrk import Endpoints

from node import PROGRAM, activate, founding

IDS = sorted(str(number) for number in range(100))


def test_a_scan_from_before_the_activation_goes_on_in_its_order(tmp_path):
    settings = (*founding(3), "listen.dynamodb=", "ring.partitions=16", "memory.budget=128MiB")
    with running(Build("current", PROGRAM, settings), tmp_path, size=1) as cluster:
        endpoints = Endpoints.of(cluster, DYNAMODB_OFFSET)

        def fill(table):
            create_table(endpoints, table, ("id",))
            put_items(endpoints, table, (strings(id=each) for each in IDS))

        def scan(table, **request):
            page = json.loads(endpoints.ask(AccessKey().sign("Scan", TableName=table, **request)))
            return [item["id"]["S"] for item in page["Items"]], page.get("LastEvaluatedKey")

        fill("older")
        first, last_key = scan("older", Limit=50)
        activate(cluster, 4)
        fill("newer")
        rest, _ = scan("older", ExclusiveStartKey=last_key)
        stored_order, _ = scan("newer")
        assert sorted(first + rest) == sorted(stored_order) == IDS
        assert stored_order != first + rest
