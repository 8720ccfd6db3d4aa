"""What a server answers to a request, without what DynamoDB leaves open: orders, page borders, estimates."""

from random_requests import MAX_SEGMENTS
from wire import encode, eventually

WRITES = {"PutItem", "UpdateItem", "DeleteItem", "BatchWriteItem", "TransactWriteItems"}


def observe(server, operation, request, targets):
    """The reply. That of a write has the items of its `targets` as "State", as they are read back."""
    reply = server(operation, request)
    if operation in WRITES:
        reads = [
            server("GetItem", {"TableName": table.name, "Key": key, "ConsistentRead": True}) for table, key in targets
        ]
        assert not any("error" in read for read in reads), reads
        reply["State"] = [read.get("Item") for read in reads]
    if "error" in reply:
        return reply
    if operation in ("Query", "Scan"):
        return all_pages(server, operation, request, reply, targets[0][0])
    if operation.endswith("Table"):
        return settled(server, request["TableName"])
    for member in ("Tags", "ConsumedCapacity"):
        if isinstance(reply.get(member), list):
            reply[member].sort(key=encode)
    if operation.startswith("Batch"):
        for of_table in reply.get("Responses", reply.get("ItemCollectionMetrics", {})).values():
            of_table.sort(key=encode)
    return reply


def all_pages(server, operation, request, first, table):
    pages = [first]
    # Only a mistake has more segments, and an oracle may overlook it.
    for segment in range(min(request.get("TotalSegments") or 1, MAX_SEGMENTS)):
        if segment:
            request = request | {"Segment": segment}
            pages.append(server(operation, request))
        while start := pages[-1].get("LastEvaluatedKey"):
            assert pages[-1]["ScannedCount"] == request["Limit"] and len(pages) < 1000, (request, pages[-1])
            pages.append(server(operation, request | {"ExclusiveStartKey": start}))
        if "error" in pages[-1]:
            return pages[-1]
    result = {member: sum(page[member] for page in pages) for member in ("Count", "ScannedCount")}
    if "Limit" not in request and len(pages) == 1:
        result["ConsumedCapacity"] = first.get("ConsumedCapacity")
    if "Items" in first:
        result |= arranged(operation, request, [item for page in pages for item in page["Items"]], table)
    return result


def arranged(operation, request, items, table):
    """The items, sorted unless their order is defined, and the sort keys of a Query as "Order"."""
    is_ordered = operation == "Query" and "IndexName" not in request
    result = {"Items": items if is_ordered else sorted(items, key=encode)}
    if operation == "Query":
        names = table.keys[request.get("IndexName")][1:]
        result["Order"] = [item[name] for name in names for item in items if name in item]
    return result


def settled(server, name):
    """The description of a table once no change is under way, or the error if it is gone."""

    def attempt():
        reply = server("DescribeTable", {"TableName": name})
        if "error" in reply:
            return reply
        table = reply["Table"]
        states = {table["TableStatus"], *(index["IndexStatus"] for index in table.get("GlobalSecondaryIndexes", []))}
        return states == {"ACTIVE"} and definition(table)

    return eventually(attempt)


def definition(described):
    """Of a table or an index."""
    result = {member: described.get(member) for member in ("TableName", "IndexName", "KeySchema", "Projection")}
    result["Units"] = [
        described.get("ProvisionedThroughput", {}).get(f"{side}CapacityUnits") for side in ("Read", "Write")
    ]
    result["BillingMode"] = described.get("BillingModeSummary", {}).get("BillingMode", "PROVISIONED")
    result["AttributeDefinitions"] = sorted(described.get("AttributeDefinitions", []), key=encode)
    for member in ("GlobalSecondaryIndexes", "LocalSecondaryIndexes"):
        result[member] = sorted(map(definition, described.get(member, [])), key=encode)
    return result
