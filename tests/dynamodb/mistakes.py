"""Turns a valid request into one with a single mistake, of the kind that a programmer makes."""

import copy
import re

from random_expressions import comparison

ONE = {"N": "1"}
TEXT = {"S": "a"}
BAD_VALUES = [
    {},
    {"S": "a", "N": "1"},
    {"NULL": False},
    {"SS": []},
    {"NS": []},
    {"BS": []},
    {"SS": ["b", "a", "b"]},
    {"NS": ["1", "1.0"]},
    {"BS": ["YQ==", "YQ=="]},
    {"N": "one"},
    {"N": ""},
    {"N": " 1"},
    {"N": "1e126"},
    {"N": "1e-131"},
    {"N": "1" * 39},
]
# Each with the values that it names.
CONSTANTS = {":one": ONE, ":two": {"N": "2"}, ":text": TEXT}
BAD_CONDITIONS = [
    "n =",
    "n = = :one",
    "n",
    "n != :one",
    "(n = :one",
    "n = :one)",
    "n IN ()",
    "n BETWEEN :one",
    "((n = :one))",
    "n = 1",
    "status = :one",
    "#missing = :one",
    "n = :missing",
    "exists(n)",
    "contains(s, s)",
    "begins_with(s, :one)",
    "n BETWEEN :two AND :one",
    "n BETWEEN :one AND :text",
    "l[x] = :one",
    "m. = :one",
]
BAD_UPDATES = [
    "SET",
    "n = :one",
    "SET n :one",
    "SET n = :one,",
    "SET n = :one SET s = :text",
    "SET n = :one REMOVE n",
    "REMOVE m, m.s",
    "SET n = n + :text",
    "SET l = list_append(l, :one)",
    "SET l = list_append(l)",
    "ADD s :text",
    "DELETE n :one",
    "ADD n n",
    "SET n = if_not_exists(:one, :two)",
    "SET n = twice(n)",
    "SET status = :one",
    "REMOVE pk",
    "SET n = :one + :two + :one",
    "SET #missing = :one",
    "SET n = :missing",
]
BAD_COMPARISONS = [
    comparison("EQ"),
    comparison("EQ", ONE, ONE),
    comparison("NULL", ONE),
    comparison("BETWEEN", ONE),
    comparison("LIKE", ONE),
    comparison("IN", {"SS": ["a"]}),
    {"AttributeValueList": [ONE]},
]
BAD_EXPECTATIONS = [
    {},
    {"Exists": True},
    {"Exists": False, "Value": ONE},
    {"ComparisonOperator": "LT"},
    comparison("IN", ONE, TEXT),
    comparison("BETWEEN", {"N": "2"}, ONE),
    comparison("EQ", ONE) | {"Value": ONE},
    comparison("EQ", ONE) | {"Exists": True},
]
BAD_ACTIONS = [{"Action": "PUT"}, {"Action": "ADD", "Value": TEXT}, {"Action": "DELETE", "Value": ONE}]


def becomes(*choices):
    return lambda random, old: random.choice(choices)


def gains(name, *choices):
    return lambda random, old: old | {name: random.choice(choices)}


def followed_by(*choices):
    return lambda random, old: f"{old} AND {random.choice(choices)}"


def repeats(times):
    return lambda random, old: old + old[:1] * times


def bad_key(random, old):
    [tag] = old["pk"]
    choices = [{"BOOL": True}, TEXT if tag == "N" else ONE, {tag: ""}, {tag: "abcd" * 700 if tag != "N" else "x"}]
    return old | {"pk": random.choice(choices)}


def without_key(random, old):
    return {name: value for name, value in old.items() if name != "pk"}


CONDITION = [becomes("", " ", 5), *6 * [followed_by(*BAD_CONDITIONS)]]
FILTER = [
    gains("n", *BAD_COMPARISONS, comparison("BEGINS_WITH", ONE)),
    gains("n", *(comparison("EQ", bad) for bad in BAD_VALUES)),
]
# By member: functions that make a wrong value of a right one.
CHANGES = {
    "TableName": [becomes("ab", "", "no spaces", "x" * 256, 5), becomes("no-such-table")],
    "IndexName": [becomes("no-such-index")],
    "Item": [bad_key, without_key, gains("x", *BAD_VALUES), gains("g1", {"NULL": True}, {"S": ""}), gains("", ONE)],
    "Key": [bad_key, without_key, gains("x", ONE)],
    "Keys": [becomes([]), repeats(1), repeats(100)],
    "RequestItems": [becomes({})],
    "TransactItems": [becomes([], [{}]), repeats(1), repeats(100)],
    "ConditionExpression": CONDITION,
    "FilterExpression": [*CONDITION, followed_by("pk.x = :one")],
    "KeyConditionExpression": [becomes("", "n = :one", "pk > :one"), followed_by("n = :one", "n =", "m.n = :one")],
    "UpdateExpression": [becomes("", " "), *8 * [becomes(*BAD_UPDATES)]],
    "ProjectionExpression": [becomes("", "n, n", "m, m.s", "status", "#missing", "n; s", "!")],
    "ExpressionAttributeNames": [becomes({}), gains("#unused", "n", ""), gains("bare", "n")],
    "ExpressionAttributeValues": [becomes({}), gains(":unused", ONE), gains("bare", ONE), gains(":v0", *BAD_VALUES)],
    "AttributesToGet": [repeats(1)],
    "AttributeUpdates": [gains("n", *BAD_ACTIONS), gains("pk", {"Value": ONE})],
    "Expected": 3 * [gains("n", *BAD_COMPARISONS, *BAD_EXPECTATIONS)],
    "QueryFilter": FILTER,
    "ScanFilter": FILTER,
    "KeyConditions": [gains("n", comparison("EQ", ONE), comparison("EQ"))],
    "ConditionalOperator": [becomes("XOR")],
    "ConsistentRead": [becomes(1, "perhaps")],
    "Limit": [becomes(0, -1, "1")],
    "Segment": [becomes(-1, 5, None)],
    "TotalSegments": [becomes(0, 1_000_001, None)],
    "Select": [becomes("ALL", "SPECIFIC_ATTRIBUTES", "ALL_ATTRIBUTES", "ALL_PROJECTED_ATTRIBUTES")],
    "ReturnValues": [becomes("ALL", "ALL_NEW")],
    "ReturnConsumedCapacity": [becomes("ALL")],
    "ReturnItemCollectionMetrics": [becomes("ALL")],
    "ReturnValuesOnConditionCheckFailure": [becomes("ALL_NEW")],
}
# By member: what doesn't go with it.
ADDITIONS = {
    "Expected": [{"ConditionExpression": "attribute_exists(n)"}, {"ExpressionAttributeValues": {":v": ONE}}],
    "AttributesToGet": [{"ProjectionExpression": "n"}, {"ExpressionAttributeNames": {"#n": "n"}}],
    "IndexName": [{"ConsistentRead": True}],
    "Limit": [{"ExclusiveStartKey": {"x": ONE}}, {"Select": "COUNT"}],
}
TABLE_CHANGES = {
    "TableName": [becomes("ab", "no spaces", None)],
    "IndexName": [becomes("ab", "no spaces", None)],
    "KeySchema": [becomes([], None), lambda random, old: [old[0] | {"KeyType": "RANGE"}, *old[1:]]],
    "KeyType": [becomes("SORT", None)],
    "AttributeType": [becomes("BOOL", None)],
    "AttributeDefinitions": [
        becomes([], None),
        lambda random, old: [*old, {"AttributeName": "x", "AttributeType": "S"}],
    ],
    "GlobalSecondaryIndexes": [becomes([]), repeats(1)],
    "LocalSecondaryIndexes": [becomes([]), repeats(1)],
    "Projection": [becomes(None, {}, {"ProjectionType": "SOME"}, {"ProjectionType": "ALL", "NonKeyAttributes": ["n"]})],
    "BillingMode": [becomes("FREE", "PROVISIONED")],
    "ReadCapacityUnits": [becomes(0, None)],
}


def places(value, members):
    if isinstance(value, list):
        for element in value:
            yield from places(element, members)
    elif isinstance(value, dict):
        for member, inner in value.items():
            if member in members:
                yield value, member
            if member not in ("Item", "ExpressionAttributeValues"):
                yield from places(inner, members)


def keep_placeholders_right(owner):
    texts = " ".join(str(text) for member, text in owner.items() if member.endswith("Expression"))
    used = re.findall(r"[#:]\w+", texts)
    for member, more in (("ExpressionAttributeNames", {}), ("ExpressionAttributeValues", CONSTANTS)):
        if kept := {name: meaning for name, meaning in (owner.pop(member, {}) | more).items() if name in used}:
            owner[member] = kept


def with_mistake(random, request, changes=CHANGES):
    """A changed copy of the request, and the member that has the mistake."""
    request = copy.deepcopy(request)
    choices = [(owner, member, change) for owner, member in places(request, changes) for change in changes[member]]
    owner, member, change = random.choice(choices)
    if changes is CHANGES and member in ADDITIONS and random.random() < 0.3:
        owner |= random.choice(ADDITIONS[member])
    else:
        owner[member] = change(random, owner[member])
    if member.endswith("Expression"):
        keep_placeholders_right(owner)
    return request, member
