"""Checked workloads on DynamoDB tables, and their client."""

import http.client
import json
import random
import time
from collections import Counter
from typing import Any
from uuid import uuid4

from driver.dynamodb import INDEX, AccessKey, definition, strings
from driver.processes import Failure, poll

from traffic.protocols import ERRORS, TIMEOUT, ErrorReply, Port
from traffic.workloads import PATIENCE, Values, Workload

ATTEMPTS = 4
LOST_SHARE = 0.1
# An item's index key is the first character of its value, so most writes move its entry.
TAGS = "0123456789abcdef"


class Refusal(Failure):
    """An error that no SDK retries, and that no fault excuses."""


class Table(Port):
    """Retries as an SDK does, at a random node. Unless nodes may crash, an error is no reason for a retry."""

    def __init__(self, name: str, endpoints: list[str], may_crash: bool) -> None:
        super().__init__(endpoints, may_crash)
        self.name, self.may_crash = name, may_crash

    def connect(self, host: str, port: int) -> Any:
        return http.client.HTTPConnection(host, port + 4, timeout=2 * TIMEOUT)

    def exchange(self, connection: Any, body: str, headers: dict[str, str]) -> Any:
        connection.request("POST", "/", body.encode(), headers)
        response = connection.getresponse()
        reply = response.read()
        if response.status >= 500 or b"ThrottlingException" in reply:
            raise ErrorReply(response.status, reply)
        if response.status != 200:
            raise Refusal(f"{headers['x-amz-target']} of {self.name} has got {response.status}: {reply.decode()}")
        return json.loads(reply)

    def call(self, operation: str, **parameters: Any) -> Any:
        request = AccessKey().sign(operation, **{"TableName": self.name, **parameters})
        headers = request.headers | {"amz-sdk-invocation-id": str(uuid4())}

        def attempt(number: int) -> Any:
            return self.ask(request.body, headers | {"amz-sdk-request": f"attempt={number}; max={ATTEMPTS}"})

        for number in range(1, ATTEMPTS):
            try:
                reply = attempt(number)
                # Faults alone seldom lose the reply to a write that was applied.
                if random.random() >= LOST_SHARE:
                    return reply
            except ERRORS:
                if not self.may_crash:
                    raise
                time.sleep(random.uniform(0, 0.025 * 2**number))
        return attempt(ATTEMPTS)

    def create(self, *index_key: str) -> "Table":
        self.call("CreateTable", **definition(self.name, ("id",), index_key))
        return self

    def item(self, key: str) -> Any:
        return self.call("GetItem", Key=strings(id=key), ConsistentRead=True).get("Item")

    def get(self, key: str) -> set[bytes]:
        item = self.item(key)
        return {item["data"]["S"].encode()} if item else set()

    def put(self, key: str, value: bytes | None) -> None:
        if value is None:
            self.call("DeleteItem", Key=strings(id=key))
        else:
            self.call("PutItem", Item=strings(id=key, tag=value.decode()[0], data=value.decode()))

    def tagged(self, tag: str) -> list[Any]:
        query = {"KeyConditionExpression": "tag = :tag", "ExpressionAttributeValues": {":tag": {"S": tag}}}
        items = []
        while True:
            page = self.call("Query", IndexName=INDEX, Limit=10, **query)
            items += page["Items"]
            if "LastEvaluatedKey" not in page:
                return items
            query["ExclusiveStartKey"] = page["LastEvaluatedKey"]


class IndexedItems(Values):
    """Once the writes pause, the global index must come to equal the table."""

    def check_all(self) -> None:
        super().check_all()
        if not poll(lambda: not self.differences(), PATIENCE, pause=1):
            raise Failure(f"the index of {self.name} differs from its table at {self.differences()[:5]}")

    def differences(self) -> list[tuple[str, str]]:
        """The index keys and the keys of the items that the index lacks or has in excess."""
        excess = Counter()
        for key in {*self.acknowledged, *self.in_doubt}:
            if item := self.store.item(key):
                excess[item["tag"]["S"], key, item["data"]["S"]] -= 1
        for tag in TAGS:
            for item in self.store.tagged(tag):
                excess[tag, item["id"]["S"], item["data"]["S"]] += 1
        return [(tag, key) for (tag, key, _), count in excess.items() if count]


class Invocations(Workload):
    """Counters to which a call adds once, however many attempts it has; a failed call adds at most once."""

    def __init__(self, name: str, store: Table, keys: int) -> None:
        super().__init__(name, store, keys)
        self.acknowledged, self.sent = Counter(), Counter()

    def check(self, key: str) -> None:
        self.judge(key, self.store.item(key), self.acknowledged[key])

    def write(self, key: str) -> None:
        self.sent[key] += 1
        update = {"UpdateExpression": "ADD calls :one", "ExpressionAttributeValues": {":one": {"N": "1"}}}
        reply = self.store.call("UpdateItem", Key=strings(id=key), ReturnValues="UPDATED_NEW", **update)
        self.judge(key, reply["Attributes"], self.acknowledged[key] + 1)

    def judge(self, key: str, item: Any, least: int) -> None:
        total = int(item["calls"]["N"]) if item else 0
        if not least <= total <= self.sent[key]:
            raise Failure(f"{key} is {total} after {self.sent[key]} calls, of which at least {least} were applied")
        self.acknowledged[key] = total
