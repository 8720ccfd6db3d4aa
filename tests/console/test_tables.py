"""DynamoDB tables: keys as attributes, items as plain JSON, and the editor."""

import json
import re
import urllib.request

import pytest
from browsing import press, query, read_key, section
from nodes import Cluster
from playwright.sync_api import expect

LONG = "12345678901234567890123456789012345678"


def dynamodb(cluster, operation, **body):
    host, _, port = cluster.endpoints[0].rpartition(":")
    headers = {"X-Amz-Target": f"DynamoDB_20120810.{operation}", "Content-Type": "application/x-amz-json-1.0"}
    request = urllib.request.Request(f"http://{host}:{int(port) + 4}/", json.dumps(body).encode(), headers)
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=60) as reply:
        return json.load(reply)


def key_schema(*names):
    return [{"AttributeName": name, "KeyType": role} for name, role in zip(names, ["HASH", "RANGE"])]


class Table:
    """A table of orders, as a client of the DynamoDB API sees it."""

    def __init__(self, cluster, name):
        self.cluster, self.name, self.url = cluster, name, f"{cluster.url()}/#keys/{name}"
        types = {"customer": "S", "order": "N", "state": "S"}
        index = {"IndexName": "by-state", "KeySchema": key_schema("state"), "Projection": {"ProjectionType": "ALL"}}
        self.ask(
            "CreateTable",
            KeySchema=key_schema("customer", "order"),
            AttributeDefinitions=[{"AttributeName": name, "AttributeType": kind} for name, kind in types.items()],
            GlobalSecondaryIndexes=[index],
            BillingMode="PAY_PER_REQUEST",
        )

    def ask(self, operation, **body):
        return dynamodb(self.cluster, operation, TableName=self.name, **body)

    def put(self, customer, order, **attributes):
        item = {"customer": {"S": customer}, "order": {"N": str(order)}, **attributes}
        self.ask("PutItem", Item=item)
        return item

    def get(self, customer, order):
        key = {"customer": {"S": customer}, "order": {"N": str(order)}}
        return self.ask("GetItem", Key=key, ConsistentRead=True).get("Item")


@pytest.fixture
def table(open_cluster, request):
    return Table(open_cluster, f"shop-{request.function.__code__.co_firstlineno}")


def edit(page, old, new):
    press(page, "Edit")
    item = page.get_by_label("Item", exact=True)
    assert old in item.input_value()
    item.fill(item.input_value().replace(old, new))
    press(page, "Save")


def test_a_table_shows_its_schema_its_key_attributes_and_its_items_with_all_digits(table, page):
    table.put("ada", LONG, total={"N": f"0.{LONG}"})
    page.goto(table.url)
    schema = section(page, "Table")
    expect(schema).to_contain_text("Partition keycustomer stringSort keyorder number")
    expect(schema.get_by_role("row").last).to_contain_text("by-stateglobalstate string")

    key = f'{{"customer":"ada","order":{LONG}}}'
    section(page, "Keys").get_by_role("button", name=key).click()
    item = f'{{ "customer": "ada", "order": {LONG}, "total": 0.{LONG} }}'
    expect(page.locator("pre")).to_have_text(item)
    expect(page.get_by_label("Key", exact=True)).to_have_value(key)
    expect(section(page, "Explain")).to_contain_text("Ownersnode-1")
    expect(page.locator("main")).not_to_contain_text("hex", use_inner_text=True)
    for typed in [key, f"ada/{LONG}"]:
        read_key(page, "ada/0")
        expect(section(page, "Values")).to_contain_text("not found")
        read_key(page, typed)
        expect(page.locator("pre")).to_have_text(item)


def test_a_key_that_does_not_fit_names_the_key_attributes(table, page, expected_logs):
    expected_logs.append("status of 400")
    page.goto(table.url)
    read_key(page, "ada")
    expect(page.locator("main").get_by_role("alert")).to_contain_text("the sort key order (a number)")


def test_an_item_is_created_edited_and_deleted(table, page):
    page.goto(table.url)
    read_key(page, "ada/1")
    press(page, "Create item")
    page.get_by_label("Item", exact=True).fill(f'{{"state": "open", "total": {LONG}}}')
    press(page, "Save")
    expect(section(page, "Keys").get_by_role("listitem")).to_have_text(['{"customer":"ada","order":1}'])
    edit(page, '"state": "open"', '"state": "paid"')
    expect(page.locator("pre")).to_contain_text("paid")
    key = {"customer": {"S": "ada"}, "order": {"N": "1"}}
    assert table.get("ada", 1) == key | {"state": {"S": "paid"}, "total": {"N": LONG}}

    press(page, "Delete")
    press(page, "Delete this item")
    expect(section(page, "Values")).to_contain_text("not found")
    assert table.get("ada", 1) is None


def test_an_edit_keeps_the_types_that_plain_json_lacks(table, page):
    page.goto(table.url)
    others = [
        {"SS": ["a"]},
        {"B": "AQID"},
        {"L": [{"M": {"deep": {"NS": [LONG]}}}]},
        {"BS": ["/w=="]},
        # In plain JSON, this map looks like a string of DynamoDB JSON.
        {"M": {"S": {"S": "text"}}},
    ]
    for order, other in enumerate(others):
        item = table.put("ada", order, state={"S": "open"}, other=other)
        read_key(page, f"ada/{order}")
        edit(page, "open", "paid")
        expect(page.locator("pre")).to_contain_text("paid")
        assert table.get("ada", order) == item | {"state": {"S": "paid"}}


def test_a_write_fails_if_the_item_has_changed_since_it_was_read(table, page, expected_logs, answers):
    expected_logs.append("status of 412")
    page.goto(table.url)
    refusal = section(page, "Values").get_by_role("alert")
    read_key(page, "ada/1")
    press(page, "Create item")
    item = table.put("ada", 1, state={"S": "open"})
    press(page, "Save")
    expect(refusal).to_contain_text("the item has changed")
    assert table.get("ada", 1) == item

    read_key(page, "ada/1")
    expect(page.locator("pre")).to_contain_text("open")
    item = table.put("ada", 1, state={"S": "sent"})
    edit(page, "open", "paid")
    expect(refusal).to_contain_text("the item has changed")
    answers.append(True)
    for name in ["Cancel", "Delete", "Delete this item"]:
        press(page, name)
    expect(refusal).to_contain_text("the item has changed")
    assert table.get("ada", 1) == item


def test_a_query_pages_through_one_partition_key_in_the_order_of_numbers(table, page):
    for order in range(25):
        table.put("ada", order)
    table.put("..", 1, state={"S": "open"})
    page.goto(table.url)
    results = section(page, "Query")
    keys = results.locator("tbody button")

    def of_ada(orders):
        return [f'{{"customer":"ada","order":{order}}}' for order in orders]

    query(page, "ada")
    expect(keys).to_have_text(of_ada(range(20)))
    keys.first.click()
    expect(page.locator("pre")).to_be_in_viewport()
    results.get_by_role("button", name="Next page").click()
    expect(keys).to_have_text(of_ada(range(20, 25)))
    page.get_by_label("From sort key").fill("9")
    page.get_by_label("Before sort key").fill("12")
    page.get_by_label("reverse").check()
    query(page, "ada")
    expect(keys).to_have_text(of_ada([11, 10, 9]))
    keys.first.click()
    expect(page.locator("pre")).to_contain_text('"order": 11')

    page.get_by_label("From sort key").clear()
    query(page, "..")
    expect(results.get_by_role("cell").last).to_have_text('{"customer":"..","order":1,"state":"open"}')


def test_the_changes_of_a_table_have_key_attributes_and_plain_items(table, page):
    page.goto(table.url.replace("#keys", "#buckets"))
    changes = section(page, "Changes")
    expect(changes).to_contain_text("Waiting for changes.")
    table.put("ada", 1, total={"N": LONG})
    expect(changes).to_contain_text(f'put{{"customer":"ada","order":1}}{{"customer":"ada","order":1,"total":{LONG}}}')


def test_the_buckets_of_the_nodes_are_hidden_unless_asked_for(table, page):
    page.goto(f"{table.cluster.url()}/#buckets")
    expect(section(page, "Buckets")).to_contain_text(f"{table.name}table")
    # Deleted buckets have the data of users, and are shown.
    expect(page.locator("main")).not_to_contain_text(re.compile(r"@(?!deleted\.)"))
    page.get_by_role("button", name="buckets of the nodes").click()
    page.get_by_role("link", name="@tables").click()
    expect(page.get_by_role("combobox", name="Bucket")).to_have_value("@tables")


def test_slow_requests_have_key_attributes(tmp_path, page):
    keys = [("a/d%a", "0"), ('é\\"\n', "-0.05"), ("ada", "1200"), ("ada", "1.5"), ("ada", LONG)]
    with Cluster(tmp_path, nodes=1, settings={"repair.slow_request_ms": 1}) as cluster:
        cluster.wait_until_healthy()
        table = Table(cluster, "shop")
        for customer, order in keys:
            # A large item takes more than a millisecond.
            table.put(customer, order, padding={"L": [{"N": "1"}] * 20_000})
        page.goto(f"{cluster.url()}/#slow")
        for customer, order in keys:
            shown = f'{{"customer":{json.dumps(customer, ensure_ascii=False)},"order":{order}}}'
            expect(section(page, "Slow requests")).to_contain_text(shown)
