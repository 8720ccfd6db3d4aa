"""Checks a page on which the oracle is known to be wrong, by simpler requests to both servers."""

from mistakes import keep_placeholders_right
from observations import arranged
from request_parts import selected_paths
from wire import encode

SOURCE = {"TableName", "ExpressionAttributeNames", "ExpressionAttributeValues"}
RANGE = {"IndexName", "KeyConditions", "KeyConditionExpression", "ScanIndexForward"}
FILTER = {"FilterExpression", "ScanFilter", "ConditionalOperator"}


def only(request, members):
    part = {member: value for member, value in request.items() if member in members}
    keep_placeholders_right(part)
    return part


def scan_with_filter(request):
    """The Scan that has only the filter of a request. That of a local index sees whole items, as in the table."""
    scan = only(request, SOURCE | FILTER | {"IndexName"})
    if "QueryFilter" in request:
        scan["ScanFilter"] = request["QueryFilter"]
    if scan.get("IndexName") == "local":
        del scan["IndexName"]
    return scan


def projected(value, paths):
    """{} if the value has none of the paths."""
    if () in paths:
        return value
    parts = {}
    for name, inner in (value.get("M") or dict(enumerate(value.get("L", [])))).items():
        rests = [path[1:] for path in paths if path[0] == name]
        if rests and (part := projected(inner, rests)):
            parts[name] = part
    if not parts:
        return {}
    return {"M": parts} if "M" in value else {"L": list(parts.values())}


def follows_from_its_parts(case):
    """Whether our page has the selected attributes of just those items of its range that pass its filter."""
    request = case.request
    [table] = case.tables

    def key(item):
        return encode([item[name] for name in table.key_names])

    # This one has no known difference, so its items and their order are the oracle's.
    entries = case.compare(case.operation, only(request, SOURCE | RANGE))
    passed = {key(item): item for item in case.compare("Scan", scan_with_filter(request))["Items"]}
    kept = [entry for entry in entries["Items"] if key(entry) in passed]
    if "Order" in entries:
        for name in table.keys[request.get("IndexName")][1:]:
            kept.sort(key=lambda entry, name=name: entries["Order"].index(entry[name]))
    if paths := selected_paths(request):
        kept = [projected({"M": passed[key(entry)]}, paths).get("M", {}) for entry in kept]
    elif request.get("Select") == "ALL_ATTRIBUTES":
        kept = [passed[key(entry)] for entry in kept]
    page = {"Count": len(kept), "Items": None, "Order": None}
    if request.get("Select") != "COUNT":
        page |= arranged(case.operation, request, kept, table)
    return all(case.ours.get(member) == expected for member, expected in page.items())
