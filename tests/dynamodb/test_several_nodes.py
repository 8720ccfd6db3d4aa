"""What a client of one node sees of the others."""

import threading
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor

from cartwheel_client.testing import LocalCluster

from sdk import (
    ONE_ATTEMPT,
    SMALL_CLUSTER,
    by_id,
    connect,
    create_table,
    get,
    increment,
    item,
    new_name,
    put,
    query_index,
    scan,
    url_of,
)
from wire import eventually


class Writer:
    """Has its own items and colors, so it knows the result of each read."""

    def __init__(self, client, table, name):
        self.client = client
        self.table = table
        self.name = name
        self.items = {}
        self.rounds = 0

    def run(self, stop):
        while not stop.is_set():
            self.move_an_item()
            self.count()
            self.rounds += 1

    def move_an_item(self):
        key = f"{self.name}-{self.rounds % 7}"
        color = f"{self.name}-{self.rounds % 3}"
        self.items[key] = item(key, color=color, round=self.rounds)
        put(self.client, self.table, self.items[key])
        assert get(self.client, self.table, key) == self.items[key]
        expected = by_id(one for one in self.items.values() if one["color"]["S"] == color)
        assert query_index(self.client, self.table, color) == expected

    def count(self):
        keys = [f"{self.name}-{counter}" for counter in ("alone", "left", "right")]
        self.client.update_item(**increment(self.table, keys[0]))
        self.client.transact_write_items(TransactItems=[{"Update": increment(self.table, key)} for key in keys[1:]])
        gets = [{"Get": {"TableName": self.table, "Key": item(key)}} for key in keys]
        found = self.client.transact_get_items(TransactItems=gets)["Responses"]
        assert found == [{"Item": item(key, hits=self.rounds + 1)} for key in keys]


def wait_for_rounds(runs, count):
    goals = {writer: writer.rounds + count for writer in runs}
    eventually(lambda: all(run.done() or writer.rounds >= goals[writer] for writer, run in runs.items()), 120)


def test_the_crash_of_a_node_causes_no_error_at_the_others(tmp_path):
    with LocalCluster(tmp_path, settings=SMALL_CLUSTER) as cluster, ThreadPoolExecutor(4) as threads:
        clients = [connect(url_of(cluster, node)) for node in (1, 2, 3)]
        table = create_table(clients[0])
        writers = [Writer(clients[1 + number % 2], table, f"writer{number}") for number in range(4)]
        stop = threading.Event()
        runs = {writer: threads.submit(writer.run, stop) for writer in writers}
        try:
            wait_for_rounds(runs, 7)
            cluster.kill(1)
            wait_for_rounds(runs, 10)
            cluster.restart(1)
            wait_for_rounds(runs, 3)
        finally:
            stop.set()
        for run in runs.values():
            run.result()

        expected = by_id(one for writer in writers for one in writer.items.values())
        for client in clients:
            assert scan(client, table, FilterExpression="attribute_exists(color)") == expected
            assert scan(client, table, IndexName="by-color") == expected


def probe(cluster, node):
    try:
        with urllib.request.urlopen(url_of(cluster, node), timeout=30) as response:
            return response.status
    except urllib.error.HTTPError as error:
        with error:
            return error.code


def test_a_node_that_is_cut_off_fails_the_probe_of_a_load_balancer(tmp_path):
    with LocalCluster(tmp_path, cuttable=True, settings=SMALL_CLUSTER) as cluster:
        create_table(connect(url_of(cluster, 1)))
        with cluster.cut(1):
            eventually(lambda: [probe(cluster, node) for node in (1, 2, 3)] == [503, 200, 200], 60)
        eventually(lambda: probe(cluster, 1) == 200, 60)


def test_a_table_takes_writes_at_another_node_as_soon_as_it_is_created(cluster):
    clients = [connect(url_of(cluster, node), config=ONE_ATTEMPT) for node in (1, 2, 3)]
    # Test suites create the same table again and again.
    for number, name in enumerate([new_name(), new_name(), *[new_name()] * 4]):
        creator, writer, reader = (clients[(number + offset) % 3] for offset in range(3))
        create_table(creator, name)
        put(writer, name, item(number, color="red"))
        assert query_index(reader, name, "red") == [item(number, color="red")]
        creator.delete_table(TableName=name)
