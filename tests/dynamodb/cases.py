"""A request with the results of both servers, and where these differ."""

import re
from functools import cached_property
from itertools import zip_longest

from request_parts import tested_names
from wire import encode

PAGE = {"Items", "Count", "Order"}
CONDITION_FAILED = "ConditionalCheckFailedException"


class Case:
    def __init__(self, oracle, operation, request, tables, mistake, ours, theirs, compare):
        self.oracle = oracle
        self.operation = operation
        self.request = request
        self.tables = tables
        self.mistake = mistake
        self.ours = ours
        self.theirs = theirs
        # Compares a further read of the same table, and returns our result.
        self.compare = compare
        # Those that differ.
        self.members = {member for member in ours | theirs if ours.get(member) != theirs.get(member)}
        if oracle == "dynalite":
            # Its texts are those of DynamoDB years ago.
            self.members.discard("message")

    def __str__(self):
        lines = [f"{self.operation} {self.text}"]
        for name, reply in (("Cartwheel", self.ours), (self.oracle, self.theirs)):
            lines.append(f"{name}: {encode({member: reply.get(member) for member in {'message', *self.members}})}")
        return "\n".join(lines)

    @cached_property
    def text(self):
        return encode(self.request)

    @cached_property
    def judged_items(self):
        """The items on which the servers may disagree whether a condition or a filter holds."""
        if are_pages(self) and self.members & PAGE and tested_names(self.request):
            return self.compare("Scan", self.tables[0].scan(self.request.get("IndexName")))["Items"]
        failed = [reply for reply in (self.ours, self.theirs) if reply.get("error") == CONDITION_FAILED]
        return [failed[0]["State"][0] or {}] if len(failed) == 1 else []

    def asks(self, pattern):
        return re.search(pattern, self.text)

    def we_say(self, pattern):
        return re.search(pattern, messages(self.ours))

    def they_say(self, pattern):
        return re.search(pattern, messages(self.theirs))


def messages(reply):
    return " ".join([reply.get("message", ""), *(r.get("Message", "") for r in reply.get("CancellationReasons", []))])


def updates(case):
    """The updates of a request, by the position of their target."""
    if case.operation == "UpdateItem":
        return {0: case.request}
    return {i: part["Update"] for i, part in enumerate(case.request.get("TransactItems", [])) if "Update" in part}


def differing(case, member):
    """The position and both versions of each element of a list that differs."""
    ours, theirs = case.ours.get(member, []), case.theirs.get(member, [])
    return [(i, *pair) for i, pair in enumerate(zip_longest(ours, theirs, fillvalue={})) if pair[0] != pair[1]]


def same_error(case):
    return "error" in case.ours and "error" not in case.members


def are_pages(case):
    return "Count" in case.ours and "Count" in case.theirs


def within(case, names):
    """Those of an UpdateItem's members that differ in no other attributes than these."""

    def rest(reply, member):
        item = reply["State"][0] if member == "State" else reply.get(member)
        return {name: value for name, value in (item or {}).items() if name not in names}

    if case.operation != "UpdateItem" or not names:
        return set()
    return {member for member in ("State", "Attributes") if rest(case.ours, member) == rest(case.theirs, member)}


def capacities(case):
    """Both versions of each table's consumed capacity that differs."""
    ours, theirs = case.ours.get("ConsumedCapacity"), case.theirs.get("ConsumedCapacity")
    if not ours or not theirs:
        return []
    if isinstance(ours, dict):
        return [(ours, theirs)]
    ours, theirs = (sorted(side, key=lambda usage: usage["TableName"]) for side in (ours, theirs))
    return [pair for pair in zip(ours, theirs, strict=True) if pair[0] != pair[1]]
