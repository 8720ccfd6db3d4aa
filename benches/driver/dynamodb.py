"""Requests of the DynamoDB API, signed with Signature Version 4."""

import hmac
import json
import time
from collections.abc import Iterator
from dataclasses import dataclass
from hashlib import sha256
from itertools import islice
from typing import Any

from .cluster import START_SECONDS
from .processes import require
from .wrk import HOST, Endpoints, Request

INDEX = "by-tag"
BATCH_ITEMS = 25
# The batches that are signed at once, so that none waits until its signature has expired.
SIGNED_BATCHES = 400


@dataclass(frozen=True)
class AccessKey:
    """The default is for a port without TLS, which takes any key."""

    id: str = "any"
    secret: str = "any"

    def sign(self, operation: str, **parameters: Any) -> Request:
        """A request that is valid for 15 minutes, at any node."""
        body = json.dumps(parameters, separators=(",", ":"))
        date = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        scope = f"{date[:8]}/us-east-1/dynamodb/aws4_request"
        headers = {
            "content-type": "application/x-amz-json-1.0",
            "host": HOST,
            "x-amz-date": date,
            "x-amz-target": f"DynamoDB_20120810.{operation}",
        }
        names = ";".join(headers)
        lines = [f"{name}:{value}" for name, value in headers.items()]
        canonical = "\n".join(["POST", "/", "", *lines, "", names, sha256(body.encode()).hexdigest()])
        signed = "\n".join(["AWS4-HMAC-SHA256", date, scope, sha256(canonical.encode()).hexdigest()])
        digest = f"AWS4{self.secret}".encode()
        for part in [*scope.split("/"), signed]:
            digest = hmac.digest(digest, part.encode(), "sha256")
        fields = f"Credential={self.id}/{scope}, SignedHeaders={names}, Signature={digest.hex()}"
        return Request("POST", "/", headers | {"authorization": f"AWS4-HMAC-SHA256 {fields}"}, body)


def definition(table: str, key: tuple[str, ...], index_key: tuple[str, ...] = ()) -> dict[str, Any]:
    """The parameters of CreateTable. A key names one or two strings; `index_key` is that of the index INDEX.

    The index is local if it has the table's partition key.
    """

    def schema(names: tuple[str, ...]) -> list[dict[str, str]]:
        return [{"AttributeName": name, "KeyType": kind} for name, kind in zip(names, ("HASH", "RANGE"), strict=False)]

    parameters: dict[str, Any] = {
        "TableName": table,
        "BillingMode": "PAY_PER_REQUEST",
        "KeySchema": schema(key),
        "AttributeDefinitions": [{"AttributeName": name, "AttributeType": "S"} for name in sorted({*key, *index_key})],
    }
    if index_key:
        index = {"IndexName": INDEX, "KeySchema": schema(index_key), "Projection": {"ProjectionType": "ALL"}}
        parameters["LocalSecondaryIndexes" if index_key[0] == key[0] else "GlobalSecondaryIndexes"] = [index]
    return parameters


def create_table(endpoints: Endpoints, table: str, *keys: tuple[str, ...]) -> None:
    """Takes the keys of `definition`, and waits until the table is active."""
    endpoints.ask(AccessKey().sign("CreateTable", **definition(table, *keys)))
    describe = AccessKey().sign("DescribeTable", TableName=table)
    require("the table is active", lambda: b'"CREATING"' not in endpoints.ask(describe), START_SECONDS)


def put_items(endpoints: Endpoints, table: str, items: Iterator[dict[str, Any]]) -> None:
    def batches() -> Iterator[Request]:
        while batch := [{"PutRequest": {"Item": item}} for item in islice(items, BATCH_ITEMS)]:
            yield AccessKey().sign("BatchWriteItem", RequestItems={table: batch})

    while requests := list(islice(batches(), SIGNED_BATCHES)):
        endpoints.send_all(requests)


def strings(**attributes: object) -> dict[str, dict[str, str]]:
    """An item or a key whose attributes are all strings."""
    return {name: {"S": str(value)} for name, value in attributes.items()}
