"""The tokens and the size of transactions."""

import uuid

import pytest
from cartwheel_client.testing import LocalCluster

from sdk import (
    ONE_ATTEMPT,
    SMALL_CLUSTER,
    connect,
    create_table,
    error_of,
    get,
    increment,
    item,
    put,
    refused,
    scan,
    url_of,
)


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with LocalCluster(tmp_path_factory.mktemp("node"), nodes=1, settings=SMALL_CLUSTER) as node:
        yield node


@pytest.fixture(scope="module")
def client(node):
    return connect(url_of(node), config=ONE_ATTEMPT)


@pytest.fixture
def tables(client):
    return [create_table(client), create_table(client)]


def commit_increments(client, tables):
    """Returns the request, with its token."""
    updates = [{"Update": increment(table, "a")} for table in tables]
    request = {"TransactItems": updates, "ClientRequestToken": str(uuid.uuid4())}
    client.transact_write_items(**request)
    return request


def check_retry_fails(client, request, items_by_table):
    # The error must not remove the record of the token.
    for _ in range(2):
        with refused("InternalServerError", "truncated"):
            client.transact_write_items(**request)
    assert {table: scan(client, table) for table in items_by_table} == items_by_table


@pytest.mark.parametrize("position", [0, 1])
def test_the_retry_of_a_transaction_fails_after_the_truncation_of_one_of_its_tables(node, client, tables, position):
    request = commit_increments(client, tables)
    node.run("bucket", "truncate", tables[position], "--yes")
    check_retry_fails(client, request, {tables[position]: [], tables[1 - position]: [item("a", hits=1)]})


def test_the_retry_of_a_transaction_fails_after_one_of_its_tables_was_created_again(client, tables):
    request = commit_increments(client, tables)
    client.delete_table(TableName=tables[1])
    create_table(client, tables[1])
    check_retry_fails(client, request, {tables[0]: [item("a", hits=1)], tables[1]: []})


def test_the_retry_of_a_transaction_fails_after_the_restore_of_its_table(node, client, table, tmp_path):
    in_the_backup = commit_increments(client, [table])
    node.run("backup", "create", str(tmp_path))
    after_the_backup = commit_increments(client, [table])
    node.run("bucket", "truncate", table, "--yes")
    node.run("restore", str(tmp_path), f"--bucket={table}")
    for request in (after_the_backup, in_the_backup):
        check_retry_fails(client, request, {table: [item("a", hits=1)]})


def test_the_retry_of_a_transaction_fails_after_the_restore_of_a_whole_backup(node, client, table, tmp_path):
    request = commit_increments(client, [table])
    node.run("backup", "create", str(tmp_path / "backup"))
    with LocalCluster(tmp_path / "empty", nodes=1, settings=SMALL_CLUSTER) as empty:
        empty.run("restore", str(tmp_path / "backup"))
        check_retry_fails(connect(url_of(empty), config=ONE_ATTEMPT), request, {table: [item("a", hits=1)]})


def test_the_retry_of_a_transaction_succeeds_after_changes_of_other_tables(node, client, tables):
    request = commit_increments(client, tables[:1])
    node.run("bucket", "truncate", tables[1], "--yes")
    client.transact_write_items(**request)
    client.delete_table(TableName=create_table(client))
    client.transact_write_items(**request)
    assert get(client, tables[0], "a") == item("a", hits=1)


def mirrored(value):
    """The same JSON with the members of its objects and the elements of its sets in reverse order."""
    if isinstance(value, list):
        return [mirrored(element) for element in value]
    if not isinstance(value, dict):
        return value
    return {name: one[::-1] if name in ("SS", "NS", "BS") else mirrored(one) for name, one in reversed(value.items())}


def payment(table, amount=5, tags=("x", "y"), steps=("one", "two")):
    details = {
        "sets": {"M": {"tags": {"SS": list(tags)}, "sizes": {"NS": ["1", "2"]}, "keys": {"BS": [b"1", b"2"]}}},
        "steps": {"L": [{"S": step} for step in steps]},
    }
    update = {
        "TableName": table,
        "Key": item("account"),
        "UpdateExpression": "ADD #balance :amount SET #details = :details",
        "ExpressionAttributeNames": {"#balance": "balance", "#details": "details"},
        "ExpressionAttributeValues": {":amount": {"N": str(amount)}, ":details": {"M": details}},
    }
    receipt = {"TableName": table, "Item": item("receipt") | details, "ConditionExpression": "attribute_not_exists(id)"}
    return {"TransactItems": [{"Update": update}, {"Put": receipt}], "ClientRequestToken": table}


def test_a_retry_may_have_its_members_and_set_elements_in_another_order(cluster):
    clients = [connect(url_of(cluster, node)) for node in (1, 2, 3)]
    table = create_table(clients[0])
    clients[0].transact_write_items(**payment(table))
    for client in clients:
        client.transact_write_items(**mirrored(payment(table)))
        for other in (payment(table, amount=6), payment(table, tags="xz"), payment(table, steps=("two", "one"))):
            with refused("IdempotentParameterMismatchException"):
                client.transact_write_items(**other)
    assert get(clients[0], table, "account")["balance"] == {"N": "5"}
    clients[0].delete_table(TableName=table)


def test_a_transaction_on_stored_items_of_over_8_mib_is_refused_and_changes_nothing(client, table):
    items = [item(f"{number:02}", text="x" * 300_000) for number in range(30)]
    put(client, table, *items)
    keys = [{"TableName": table, "Key": {"id": one["id"]}} for one in items]
    forms = {
        "Update": [increment(table, one["id"]["S"]) for one in items],
        "ConditionCheck": [key | {"ConditionExpression": "attribute_exists(id)"} for key in keys],
        "Delete": keys,
    }

    def transact(verb, actions):
        return error_of(lambda: client.transact_write_items(TransactItems=[{verb: action} for action in actions]))

    errors = {verb: transact(verb, actions) for verb, actions in forms.items()}
    assert errors == dict.fromkeys(forms, "ValidationException")
    assert scan(client, table) == items
    assert transact("Update", forms["Update"][:10]) is None
