"""Where an oracle answers differently from Cartwheel, and why Cartwheel stays as it is.

A difference is a function that returns the members of the result that it explains. Its docstring names the evidence:
[A] AWS's developer guide or API reference; [S] ScyllaDB's tests of Alternator, which are also run against DynamoDB;
[D] dynalite; [X] dynoxide. None was checked against AWS here.
"""

import re
from functools import cached_property
from itertools import zip_longest

from wire import encode

KNOWN = {"dynalite": [], "dynoxide": []}


class Case:
    def __init__(self, oracle, operation, request, tables, mistake, ours, theirs):
        self.oracle = oracle
        self.operation = operation
        self.request = request
        self.tables = tables
        self.mistake = mistake
        self.ours = ours
        self.theirs = theirs
        # Those that differ.
        self.members = {member for member in ours | theirs if ours.get(member) != theirs.get(member)}
        if oracle == "dynalite":
            # Its texts are those of DynamoDB years ago.
            self.members.discard("message")

    @cached_property
    def text(self):
        return encode(self.request)

    def asks(self, pattern):
        return re.search(pattern, self.text)

    def we_say(self, pattern):
        return re.search(pattern, messages(self.ours))

    def they_say(self, pattern):
        return re.search(pattern, messages(self.theirs))


def messages(reply):
    return " ".join([reply.get("message", ""), *(r.get("Message", "") for r in reply.get("CancellationReasons", []))])


def explain(case):
    """The names of the differences that together explain a case, or None."""
    left = set(case.members)
    names = []
    for difference in KNOWN[case.oracle]:
        if explained := left & (difference(case) or set()):
            names.append(difference.__name__)
            left -= explained
    return None if left else names


def of(*oracles):
    def register(difference):
        for oracle in oracles:
            KNOWN[oracle].append(difference)
        return difference

    return register


PAGE = {"Items", "Count", "Order"}
TEXTS = {"message", "CancellationReasons"}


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


def only_removes(update):
    if "UpdateExpression" in update:
        return not re.search("SET|ADD", update["UpdateExpression"])
    return {edit.get("Action") for edit in update.get("AttributeUpdates", {}).values()} == {"DELETE"}


@of("dynalite", "dynoxide")
def an_update_that_only_removes_creates_no_item(case):
    """[S item; A AttributeValueUpdate] The oracles store the key."""
    keys = {i: update["Key"] for i, update in updates(case).items() if only_removes(update)}
    states = differing(case, "State")
    is_it = states and all(ours is None and theirs == keys.get(i) for i, ours, theirs in states)
    return is_it and {"State", "Attributes", "ConsumedCapacity"}


@of("dynalite", "dynoxide")
def a_nested_removal_from_a_missing_item_is_ignored(case):
    """[S update_expression] The oracles miss the parent."""
    missing = [update for i, update in updates(case).items() if case.theirs["State"][i : i + 1] == [None]]
    is_it = any(re.search(r"(REMOVE|DELETE)[^A-Z]*[.\[]", update.get("UpdateExpression", "")) for update in missing)
    return is_it and case.they_say("document path provided") and case.members


@of("dynalite", "dynoxide")
def legacy_not_contains_is_false_for_a_missing_attribute(case):
    """[S expected] The oracles take it for true."""
    if case.operation in ("Query", "Scan"):
        return case.asks("NOT_CONTAINS") and case.ours.get("Count", 0) < case.theirs.get("Count", 0) and PAGE
    names = [name for name, test in case.request.get("Expected", {}).items() if "NOT_CONTAINS" in test.values()]
    is_missing = any(name not in (case.ours["State"][0] or {}) for name in names)
    return is_missing and case.we_say("conditional request failed") and case.members


@of("dynalite", "dynoxide")
def a_local_index_fetches_the_attributes_that_it_lacks(case):
    """[A local secondary indexes] The oracles do so only for some requests, and charge differently."""
    is_partial = (
        case.request.get("IndexName") == "local" and case.tables[0].projections["local"]["ProjectionType"] != "ALL"
    )
    return is_partial and case.asks("Filter|Projection|AttributesToGet|ALL_ATTR") and {*PAGE, "ConsumedCapacity"}


@of("dynoxide")
def a_new_item_has_no_old_attributes(case):
    """[A UpdateItem; D] dynoxide returns the key."""
    is_it = case.request.get("ReturnValues") == "ALL_OLD" and case.operation == "UpdateItem"
    return (
        is_it
        and "Attributes" not in case.ours
        and case.theirs.get("Attributes") == case.request["Key"]
        and {"Attributes"}
    )


@of("dynoxide")
def updated_values_have_only_the_updated_elements_of_a_list(case):
    """[S returnvalues; D] dynoxide returns the whole attribute."""
    return case.asks('"UPDATED_') and "[" in case.request.get("UpdateExpression", "") and {"Attributes"}


@of("dynoxide")
def a_projection_in_a_transaction_adds_no_key(case):
    """[A Get] dynoxide adds it."""
    if case.operation != "TransactGetItems" or "error" in case.members:
        return None
    gets = [part.get("Get") for part in case.request["TransactItems"]]
    items = differing(case, "Responses")
    return all(ours and ours["Item"] | gets[i]["Key"] == theirs.get("Item") for i, ours, theirs in items) and {
        "Responses"
    }


@of("dynoxide")
def a_transaction_with_a_wrong_key_is_not_run(case):
    """[X, as recorded for ExecuteTransaction] The other reasons are None; dynoxide tries their writes."""
    is_it = same_error(case) and case.we_say("key element|Missing the key|Type mismatch for|Size of hashkey")
    reasons = differing(case, "CancellationReasons")
    return is_it and reasons and all(ours == {"Code": "None"} for _, ours, _ in reasons) and TEXTS


@of("dynoxide")
def a_list_that_is_too_long_is_repeated_as_json(case):
    """Our choice: DynamoDB prints Java objects, in a form that differs between its hosts [X]."""
    endings = {reply.get("message", "").rpartition("' at '")[2] for reply in (case.ours, case.theirs)}
    return case.we_say(r"Value '[\[{]") and len(endings) == 1 and {"message"}


@of("dynoxide")
def dynoxide_has_a_text_of_its_own(case):
    """These come from serde or botocore, not from DynamoDB."""
    return case.they_say("^(invalid type: null|unknown variant|An error occurred)") and {"message"}


@of("dynoxide")
def a_sum_is_checked_before_the_other_edits(case):
    """Our choice, for an update with two mistakes: no source has DynamoDB's order."""
    is_it = same_error(case) and case.we_say("38 significant digits")
    return is_it and case.they_say("document path provided|does not exist in the item|incorrect data type") and TEXTS


@of("dynoxide")
def names_in_a_message_keep_their_order(case):
    """Our choice: DynamoDB lists them in the order of a Java hash table [X]."""
    ours, theirs = (sorted(re.findall(r"\w+", messages(reply))) for reply in (case.ours, case.theirs))
    return case.we_say(r"AttributeDefinitions: \[") and ours == theirs and {"message"}


@of("dynoxide")
def an_update_of_the_key_is_refused_before_it_runs(case):
    """[D] dynoxide tries the condition and other edits first, and lets a transaction change the key."""
    is_it = case.operation == "TransactWriteItems" or case.they_say("conditional request failed|attribute to update")
    return is_it and case.mistake and case.we_say("Cannot update attribute pk") and case.members


@of("dynoxide")
def a_filter_is_checked_before_it_runs(case):
    """[D] dynoxide checks no bounds, and misses a value only when an item needs it."""
    return case.mistake == "FilterExpression" and case.we_say("The BETWEEN operator|value: :missing") and case.members


@of("dynoxide")
def expressions_in_a_transaction_are_checked_like_others(case):
    """[A expressions] dynoxide has these checks only outside of transactions."""
    checks = "must not be empty|invalid key|The BETWEEN operator|distinct|operand type|UpdateExpression: An ex"
    is_it = case.operation.startswith("Transact") and "Expression" in (case.mistake or "")
    return is_it and case.we_say(checks) and case.members


@of("dynoxide")
def a_scan_of_a_local_index_is_charged_to_the_index(case):
    """[A ConsumedCapacity; D] dynoxide does so only for a Query."""
    if case.operation != "Scan" or case.request.get("IndexName") != "local":
        return None
    totals = {(reply.get("ConsumedCapacity") or {}).get("CapacityUnits") for reply in (case.ours, case.theirs)}
    return len(totals) == 1 and {"ConsumedCapacity"}


@of("dynoxide")
def a_backfill_leaves_out_items_whose_keys_do_not_fit(case):
    """[A index key violations] dynoxide takes them in."""
    if case.operation != "Scan" or case.request.get("IndexName") != "global1":
        return None
    fitting = [item for item in case.theirs.get("Items", []) if item.get("g1") != {"S": ""}]
    return fitting == case.ours.get("Items") != case.theirs.get("Items") and {*PAGE, "ScannedCount"}


@of("dynoxide")
def an_added_index_has_its_throughput(case):
    """[A CreateGlobalSecondaryIndexAction] dynoxide reports zeros."""
    indexes = differing(case, "GlobalSecondaryIndexes")
    is_it = case.operation == "UpdateTable" and all(ours | {"Units": [0, 0]} == theirs for _, ours, theirs in indexes)
    return is_it and {"GlobalSecondaryIndexes"}


def conditions(case):
    return f"{case.request.get('ConditionExpression', '')} {case.request.get('FilterExpression', '')}"


def verdict(case):
    """The members that differ if the servers disagree on whether a condition or a filter holds."""
    if case.operation in ("Query", "Scan"):
        return PAGE
    return bool(case.we_say("conditional request")) != bool(case.they_say("conditional request")) and case.members


def compares(case, operator, legacy_operator, value):
    """Whether a condition has an operator, and a value whose JSON begins so."""
    values = case.request.get("ExpressionAttributeValues", {})
    for clause in re.findall(operator, conditions(case)):
        if any(re.match(value, encode(values.get(name))) for name in re.findall(r":\w+", clause)):
            return True
    legacy = [
        test for member in ("Expected", "QueryFilter", "ScanFilter") for test in case.request.get(member, {}).values()
    ]
    return any(
        re.search(legacy_operator, test.get("ComparisonOperator", "EQ")) and re.search(value, encode(test))
        for test in legacy
    )


@of("dynalite")
def dynalite_lacks_members(case):
    """[A; X] It has no item collection metrics, and returns no item with a failed condition."""
    return ({"ItemCollectionMetrics", "Item"} if same_error(case) else {"ItemCollectionMetrics"}) - set(case.theirs)


@of("dynalite")
def dynalite_lacks_checks(case):
    """[X] dynoxide refuses the same requests as we do."""
    checks = (
        "Empty attribute name|AttributeDefinitions are not used|a secondary index key|"
        "when choosing to get|only when Querying|"
        "ReturnValues can only|returnValuesOnConditionCheckFailure|ConditionalOperator can|IN is not valid for SS"
    )
    is_unread = case.operation == "Scan" and case.we_say("to Boolean|Unexpected token|Consistent reads|is required")
    return case.mistake and (is_unread or case.we_say(checks)) and case.members


@of("dynalite")
def capacity_counts_indexes_and_empty_pages(case):
    """[A read and write capacity; X] dynalite counts neither, nor a Scan's ConsistentRead."""
    if case.operation in ("Query", "Scan"):
        is_it = case.ours.get("ScannedCount") == 0 or (case.operation == "Scan" and case.request.get("ConsistentRead"))
    else:
        is_it = "State" in case.ours and any(len(table.keys) > 1 for table in case.tables)
    return is_it and {"ConsumedCapacity"}


@of("dynalite")
def sizes_count_bytes(case):
    """[A item sizes; X] dynalite counts characters and sizes sets differently, so a page may round to another unit."""
    if case.operation not in ("Query", "Scan") or not all(r.get("ConsumedCapacity") for r in (case.ours, case.theirs)):
        return None
    ours, theirs = (reply["ConsumedCapacity"]["CapacityUnits"] for reply in (case.ours, case.theirs))
    return abs(ours - theirs) == (1 if case.request.get("ConsistentRead") else 0.5) and {"ConsumedCapacity"}


@of("dynalite")
def empty_attributes_are_left_out(case):
    """[S returnvalues; X] dynalite returns an empty object."""
    return "Attributes" not in case.ours and case.theirs.get("Attributes") == {} and {"Attributes"}


@of("dynalite")
def a_sum_has_at_most_38_digits(case):
    """[S number; X] dynalite stores more."""
    return case.operation == "UpdateItem" and case.we_say("^Attempting to store more than 38") and case.members


@of("dynalite")
def legacy_filters_compare_all_types(case):
    """[X] dynalite refuses the types that are newer than these parameters."""
    return case.they_say("ComparisonOperator (EQ|NE) is not valid for (BOOL|L|M) ") and case.members


@of("dynalite")
def legacy_or_looks_at_all_conditions(case):
    """[A ConditionalOperator; X] dynalite looks only at the first."""
    return case.request.get("ConditionalOperator") == "OR" and verdict(case)


@of("dynalite")
def two_missing_attributes_are_not_equal(case):
    """[S condition_expression; X] To dynalite they are."""
    return re.search(r" [<=>]+ [#a-z]", conditions(case)) and verdict(case)


@of("dynalite")
def lists_and_maps_are_equal_by_content(case):
    """[S condition_expression; X] dynalite compares their identities."""
    return compares(case, r"(?:=|<>) :\w+|IN \(.*?\)", "EQ|NE", '{"[LM]"') and verdict(case)


@of("dynalite")
def binaries_are_searched_as_bytes(case):
    """[A functions; X] dynalite decodes them as UTF-8, in which all invalid bytes are alike."""
    return compares(case, r"(?:contains|begins_with)\(.*?\)", "CONTAINS|BEGINS", '{"B":"[/g]') and verdict(case)


@of("dynalite")
def false_and_empty_values_are_values(case):
    """[A data types; X] dynalite takes them for missing in IN, attribute_type, contains and size."""
    is_it = compares(case, r"(?:IN |contains)\(.*?\)", "^$", '{"(BOOL":false|[SB]":"")')
    is_it = is_it or compares(case, r"attribute_type\(.*?\)", "^$", '{"S":"(BOOL|S|B)"')
    return (is_it or "size(" in conditions(case)) and verdict(case)


@of("dynalite")
def list_indexes_mean_the_old_list(case):
    """[S update_expression; X] dynalite shifts the elements after each removal, and appends in the written order."""
    text = case.request.get("UpdateExpression", "")
    if text.count("[") > 1 and ("REMOVE" in text or "DELETE" in text or "error" not in case.members):
        return case.members
    return case.asks("UPDATED_NEW") and re.search(r"REMOVE[^A-Z]*\[", text) and {"Attributes"}
