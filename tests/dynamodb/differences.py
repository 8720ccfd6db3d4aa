"""Where an oracle answers differently from Cartwheel, and why Cartwheel stays as it is.

A difference is a function that returns the members of the result that it explains. Its docstring names the evidence:
[R] AWS's API reference, as botocore's model has it; [G] a page of awsdocs/amazon-dynamodb-developer-guide;
[S] ScyllaDB's test/alternator and [C] paritysuite/dynamodb-conformance, whose authors run them against DynamoDB;
[D] dynalite; [X] dynoxide. "AWS is silent" means that the pages of [R] and [G] on the subject don't settle it.
No request was sent to DynamoDB itself.
"""

import re
from functools import wraps

from cases import CONDITION_FAILED, PAGE, are_pages, capacities, differing, messages, same_error, updates, within
from pages import follows_from_its_parts, scan_with_filter
from random_values import ATTRIBUTES
from request_parts import edits, selected_names, tested_names, tests_on
from wire import encode

TEXTS = {"message", "CancellationReasons"}
KNOWN = {"dynalite": [], "dynoxide": []}
MISJUDGED = {"dynalite": [], "dynoxide": []}


def explain(case):
    """The names of the differences that together explain a case, or None."""
    left = set(case.members)
    names = []
    for difference in KNOWN[case.oracle]:
        if explained := left & (difference(case) or set()):
            names.append(difference.__name__)
            left -= explained
        if not left:
            return names
    return None


def of(*oracles):
    def register(difference):
        for oracle in oracles:
            KNOWN[oracle].append(difference)
        return difference

    return register


def only_removes(update):
    if "UpdateExpression" in update:
        return not re.search("SET|ADD", update["UpdateExpression"])
    return {edit.get("Action") for edit in update.get("AttributeUpdates", {}).values()} == {"DELETE"}


@of("dynalite", "dynoxide")
def an_update_that_only_removes_creates_no_item(case):
    """[R AttributeValueUpdate.Action] On expressions AWS is silent: [S test_update_item_returnvalues_all_new]. The
    oracles store the key.
    """
    keys = {i: update["Key"] for i, update in updates(case).items() if only_removes(update)}
    states = differing(case, "State")
    is_it = states and all(ours is None and theirs == keys.get(i) for i, ours, theirs in states)
    return is_it and "Attributes" not in case.ours and {"State", "Attributes", "ConsumedCapacity"}


@of("dynalite", "dynoxide")
def a_nested_removal_from_a_missing_item_is_ignored(case):
    """AWS is silent. [S test_nested_attribute_remove_from_missing_item] has a lone REMOVE; for DELETE, and beside other
    edits, it is our choice. The oracles miss the parent.
    """
    missing = [update for i, update in updates(case).items() if case.theirs["State"][i : i + 1] == [None]]
    is_it = any(re.search(r"(REMOVE|DELETE)[^A-Z]*[.\[]", update.get("UpdateExpression", "")) for update in missing)
    return is_it and case.they_say("document path provided") and case.members


@of("dynalite", "dynoxide")
def a_local_index_fetches_the_attributes_that_it_lacks(case):
    """[R Query.Select; G LSI] Each fetched item is charged. The oracles fetch for some requests, and charge less.
    Fetching for a filter is our choice: AWS is silent, and refuses it in PartiQL [C partiqlIndexQualifier].
    """
    if not are_pages(case) or case.request.get("IndexName") != "local":
        return None
    [table] = case.tables
    selected = ATTRIBUTES if case.request.get("Select") == "ALL_ATTRIBUTES" else selected_names(case.request)
    if not table.unprojected("local", {*selected, *tested_names(case.request)}):
        return None
    is_charged = all(ours["CapacityUnits"] > case.ours["ScannedCount"] / 2 for ours, _ in capacities(case))
    return is_charged and follows_from_its_parts(case) and {*PAGE, "ConsumedCapacity"}


@of("dynalite", "dynoxide")
def a_global_index_refuses_to_select_what_it_lacks(case):
    """[R Query.Select] The text is DynamoDB's in issue 478 of localstack/localstack, and in PartiQL [C
    partiqlIndexQualifier]; the order of the names is our choice. The oracles leave the attributes out.
    """
    if not case.we_say("does not project") or "error" in case.theirs or case.request["IndexName"] == "local":
        return None
    index = case.request["IndexName"]
    names = sorted(case.tables[0].unprojected(index, selected_names(case.request)))
    return names and case.ours["message"].endswith(f"{index} does not project [{', '.join(names)}]") and case.members


@of("dynoxide")
def a_new_item_has_no_old_attributes(case):
    """AWS is silent. [C updateItem/basic; S test_update_item_returnvalues_all_old; D] dynoxide 1.5 returns the key."""
    is_it = case.request.get("ReturnValues") == "ALL_OLD" and case.operation == "UpdateItem"
    return (
        is_it
        and "Attributes" not in case.ours
        and case.theirs.get("Attributes") == case.request["Key"]
        and {"Attributes"}
    )


@of("dynoxide")
def updated_values_have_only_the_updated_elements_of_a_list(case):
    """AWS is silent. [S test_update_item_returnvalues_nested; D] dynoxide returns the whole attribute, and not
    the successor of a removed element.
    """
    names = {path[0] for _, path, _ in edits(case.request) if int in map(type, path)}
    return case.asks('"UPDATED_') and within(case, names) & {"Attributes"}


@of("dynoxide")
def a_projection_in_a_transaction_adds_no_key(case):
    """[R Get.ProjectionExpression] It names the attributes to retrieve; dynoxide adds the key."""
    if case.operation != "TransactGetItems" or "error" in case.members:
        return None
    gets = [part.get("Get") for part in case.request["TransactItems"]]
    for i, ours, theirs in differing(case, "Responses"):
        selected = selected_names(gets[i])
        added = {name: value for name, value in gets[i]["Key"].items() if name not in selected}
        if not (selected and ours) or ours["Item"].keys() & added or ours["Item"] | added != theirs.get("Item"):
            return None
    return {"Responses"}


@of("dynoxide")
def a_transaction_with_a_wrong_key_is_not_run(case):
    """AWS is silent. The other reasons are None, as [X] has recorded for ExecuteTransaction; it tries their writes."""
    is_it = same_error(case) and case.we_say("key element|Missing the key|Type mismatch for|Size of hashkey")
    reasons = differing(case, "CancellationReasons")
    return is_it and reasons and all(ours == {"Code": "None"} for _, ours, _ in reasons) and TEXTS


@of("dynoxide")
def a_transaction_that_is_too_long_is_not_repeated(case):
    """DynamoDB prints Java objects or nothing, by region [C error-messages/transactWriteItems]. We print nothing."""
    rule = "ransactItems' failed to satisfy constraint: Member must have length less than or equal to 100$"
    return case.we_say(f"Value at 'T{rule}") and case.they_say(f"' at 't{rule}") and {"message"}


@of("dynoxide")
def a_list_that_is_too_long_is_repeated_as_json(case):
    """Our choice: DynamoDB prints Java objects [C error-messages/createTable]."""
    endings = {reply.get("message", "").rpartition("' at '")[2] for reply in (case.ours, case.theirs)}
    return case.we_say(r"Value '[\[{]") and len(endings) == 1 and {"message"}


@of("dynoxide")
def dynoxide_has_a_text_of_its_own(case):
    """AWS is silent on these texts. Those of dynoxide come from serde or botocore, not from DynamoDB."""
    return case.they_say("^(invalid type: null|unknown variant|An error occurred)") and {"message"}


@of("dynoxide")
def a_sum_is_checked_before_the_other_edits(case):
    """Our choice, for an update with two mistakes: AWS is silent on their order."""
    is_it = same_error(case) and case.we_say("38 significant digits")
    return is_it and case.they_say("document path provided|does not exist in the item|incorrect data type") and TEXTS


@of("dynoxide")
def names_in_a_message_keep_their_order(case):
    """Our choice: AWS is silent, and dynoxide lists them in another order."""
    ours, theirs = (sorted(re.findall(r"\w+", messages(reply))) for reply in (case.ours, case.theirs))
    return case.we_say(r"AttributeDefinitions: \[") and ours == theirs and {"message"}


@of("dynoxide")
def an_update_of_the_key_is_refused_before_it_runs(case):
    """[R AttributeValueUpdate] forbids it. On the order of the checks AWS is silent, and we follow [D]. dynoxide tries
    the condition and other edits first, and lets a transaction change the key.
    """
    is_it = case.operation == "TransactWriteItems" or case.they_say("conditional request failed|attribute to update")
    return is_it and case.mistake and case.we_say("Cannot update attribute pk") and case.members


@of("dynoxide")
def a_filter_is_checked_before_it_runs(case):
    """AWS is silent. [D] dynoxide checks no bounds, and misses a value only when an item needs it."""
    return case.mistake == "FilterExpression" and case.we_say("The BETWEEN operator|value: :missing") and case.members


@of("dynoxide")
def expressions_in_a_transaction_are_checked_like_others(case):
    """AWS is silent. [C validation-ordering/transactions] shows it for syntax and unused values, and we infer the rest.
    dynoxide has these checks only outside of transactions.
    """
    checks = "must not be empty|invalid key|The BETWEEN operator|distinct|operand type|UpdateExpression: An ex"
    is_it = case.operation.startswith("Transact") and "Expression" in (case.mistake or "")
    return is_it and case.we_say(checks) and case.members


@of("dynoxide")
def a_scan_of_a_local_index_is_charged_to_the_index(case):
    """[R ConsumedCapacity.LocalSecondaryIndexes; D] dynoxide does so only for a Query."""
    if case.operation != "Scan" or case.request.get("IndexName") != "local":
        return None
    totals = {(reply.get("ConsumedCapacity") or {}).get("CapacityUnits") for reply in (case.ours, case.theirs)}
    return (
        len(totals) == 1
        and all("LocalSecondaryIndexes" in ours for ours, _ in capacities(case))
        and {"ConsumedCapacity"}
    )


@of("dynoxide")
def a_backfill_leaves_out_items_whose_keys_do_not_fit(case):
    """[G GSI.OnlineOps.ViolationDetection] says so of wrong types and long keys. We infer it for empty ones, which [R
    PutItem.Item] forbids in an index. dynoxide takes them in.
    """
    if case.operation != "Scan" or case.request.get("IndexName") != "global1":
        return None
    fitting = [item for item in case.theirs.get("Items", []) if item.get("g1") != {"S": ""}]
    are_counted = len(fitting) == case.ours.get("Count") == case.ours.get("ScannedCount")
    return are_counted and fitting == case.ours.get("Items") != case.theirs.get("Items") and {*PAGE, "ScannedCount"}


@of("dynoxide")
def an_added_index_has_its_throughput(case):
    """[R GlobalSecondaryIndexDescription.ProvisionedThroughput] dynoxide reports zeros."""
    indexes = differing(case, "GlobalSecondaryIndexes")
    is_it = case.operation == "UpdateTable" and all(ours | {"Units": [0, 0]} == theirs for _, ours, theirs in indexes)
    return is_it and {"GlobalSecondaryIndexes"}


@of("dynalite")
def dynalite_lacks_members(case):
    """[R PutItem; X] It has no item collection metrics, and returns no item with a failed condition."""
    members = {"ItemCollectionMetrics"} if case.request.get("ReturnItemCollectionMetrics") == "SIZE" else set()
    if case.request.get("ReturnValuesOnConditionCheckFailure") == "ALL_OLD" and same_error(case):
        members |= {"Item"} if [case.ours.get("Item")] == case.theirs["State"] else set()
    return members - set(case.theirs)


@of("dynalite")
def dynalite_lacks_checks(case):
    """[R PutItem.Item, PutItem.ReturnValues, Query.Select, Scan.ConsistentRead, Scan.Segment, Condition] have most of
    these rules. The others rest on [X], which refuses the same requests as we do.
    """
    checks = (
        "Empty attribute name|AttributeDefinitions are not used|a secondary index key|"
        "when choosing to get|only when Querying|TotalSegments.*less than or equal to 1000000|"
        "ReturnValues can only|returnValuesOnConditionCheckFailure|ConditionalOperator can|IN is not valid for SS"
    )
    is_unread = case.operation == "Scan" and case.we_say("to Boolean|Unexpected token|Consistent reads|is required")
    return case.mistake and (is_unread or case.we_say(checks)) and case.members


@of("dynalite")
def capacity_counts_indexes_and_empty_pages(case):
    """[R PutItem.ConsumedCapacity, Query; G CapacityUnitCalculations; X] dynalite counts neither, nor a Scan's
    ConsistentRead. On an empty Scan AWS is silent.
    """

    def is_it(ours, theirs):
        units = ours["CapacityUnits"]
        is_consistent = case.request.get("ConsistentRead")
        if case.ours.get("ScannedCount") == 0:
            return units == (1 if is_consistent else 0.5) and theirs["CapacityUnits"] == 0
        if case.operation == "Scan":
            # One unit is left for sizes_count_bytes.
            return is_consistent and units - 2 * theirs["CapacityUnits"] in (0, 1)
        has_index = any(len(table.keys) > 1 for table in case.tables if table.name == ours["TableName"])
        is_more = units > theirs["CapacityUnits"] and ours.get("Table") == theirs.get("Table")
        return "State" in case.ours and has_index and is_more

    pairs = capacities(case)
    others = [pair for pair in pairs if not is_it(*pair)]
    return others != pairs and all(rounds_apart(case, *pair) for pair in others) and {"ConsumedCapacity"}


def rounds_apart(case, ours, theirs):
    if are_pages(case):
        return ours["CapacityUnits"] - theirs["CapacityUnits"] == (1 if case.request.get("ConsistentRead") else 0.5)
    # Only the rare long strings bring an item near the border of a unit.
    has_large_item = theirs["CapacityUnits"] > sum(table.name == ours["TableName"] for table in case.tables)
    gap = ours.get("Table", ours)["CapacityUnits"] - theirs["CapacityUnits"]
    return "State" in case.ours and has_large_item and gap == 1


@of("dynalite")
def sizes_count_bytes(case):
    """[G CapacityUnitCalculations; X] dynalite counts characters, so a size may round to another unit."""
    pairs = capacities(case)
    return pairs and all(rounds_apart(case, *pair) for pair in pairs) and {"ConsumedCapacity"}


@of("dynalite")
def empty_attributes_are_left_out(case):
    """AWS is silent. [S test_update_item_returnvalues_updated_old; X] dynalite returns an empty object."""
    return "Attributes" not in case.ours and case.theirs.get("Attributes") == {} and {"Attributes"}


@of("dynalite")
def a_sum_has_at_most_38_digits(case):
    """AWS is silent on sums. [S test_update_expression_plus_imprecise; X] dynalite stores more. Our text is that of
    [X]; [S] has seen "Number overflow".
    """
    return case.operation == "UpdateItem" and case.we_say("^Attempting to store more than 38") and case.members


@of("dynalite")
def legacy_filters_compare_all_types(case):
    """[R Condition.ComparisonOperator] gives EQ and NE all types, but then lists only the older ones as operands. We
    follow the former, as [X] does; dynalite follows the latter.
    """
    return case.they_say("ComparisonOperator (EQ|NE) is not valid for (BOOL|L|M) ") and case.members


@of("dynalite")
def list_indexes_mean_the_old_list(case):
    """[G Expressions.UpdateExpressions; X] dynalite shifts the elements after each removal."""
    if not case.asks("REMOVE|DELETE"):
        return None
    lists = [path[:i] for _, path, _ in edits(case.request) for i, part in enumerate(path) if isinstance(part, int)]
    names = {path[0] for path in lists if lists.count(path) > 1}
    if names and "error" in case.members:
        misfit = "document path provided|incorrect data type"
        return (case.we_say(misfit) or case.they_say(misfit)) and case.members
    return within(case, names)


@of("dynalite")
def a_copy_has_the_old_value(case):
    """[C updateItem/basic, for two SETs; X] In dynalite, ADD and DELETE also change what the same update copies."""
    changed = {path for section, path, _ in edits(case.request) if section in ("ADD", "DELETE")}
    return within(case, {path[0] for _, path, sources in edits(case.request) if changed & set(sources)})


def suspects(case, faults):
    """The items for which the oracle gets a test of the condition wrong, by one of these faults."""
    items = case.judged_items
    return [item for item in items if any(fault(*test) for test in tests_on(case.request, item) for fault in faults)]


def verdict(case):
    """The members that follow from a condition or a filter, if the servers disagree only on suspects."""
    items = suspects(case, MISJUDGED[case.oracle])
    we_may_accept_more = case.oracle == "dynalite" and case.request.get("ConditionalOperator") == "OR"
    if not are_pages(case):
        return (items or (we_may_accept_more and case.theirs.get("error") == CONDITION_FAILED)) and case.members
    if case.request != scan_with_filter(case.request):
        return follows_from_its_parts(case) and PAGE
    ours, theirs = ({encode(item) for item in reply["Items"]} for reply in (case.ours, case.theirs))
    disputed = theirs - ours if we_may_accept_more else theirs ^ ours
    are_stored = ours | theirs <= set(map(encode, case.judged_items))
    are_counted = len(ours) == len(case.ours["Items"]) == case.ours["Count"]
    return ours != theirs and are_stored and are_counted and disputed <= set(map(encode, items)) and PAGE


def misjudged_by(*oracles):
    """Makes a difference of a function that says whether the oracles may get one of `tests_on` an item wrong."""

    def register(fault):
        for oracle in oracles:
            MISJUDGED[oracle].append(fault)
        return of(*oracles)(wraps(fault)(lambda case: suspects(case, [fault]) and verdict(case)))

    return register


@of("dynalite")
def legacy_or_looks_at_all_conditions(case):
    """[G LegacyConditionalParameters.ConditionalOperator; S test_query_filter_or; X] dynalite 4.0 reads the first."""
    return case.request.get("ConditionalOperator") == "OR" and case.judged_items and verdict(case)


@misjudged_by("dynalite", "dynoxide")
def legacy_not_contains_is_false_for_a_missing_attribute(operator, first, others):
    """AWS is silent. [S test_update_expected_1_not_contains]; we infer it for filters. To the oracles it is true."""
    return operator == "NOT_CONTAINS" and not first


@misjudged_by("dynalite")
def two_missing_attributes_are_not_equal(operator, first, others):
    """AWS is silent. [S test_update_condition_eq_two_unset; X] To dynalite they are."""
    return operator in ("=", "<>", "<=", ">=") and not first and not others[0]


@misjudged_by("dynalite")
def only_strings_numbers_and_binaries_have_an_order(operator, first, others):
    """[R Condition.ComparisonOperator; X] On expressions AWS is silent. dynalite orders any values of one type."""
    return operator in ("<", "<=", ">", ">=") and (first.keys() & others[0].keys()) - {"S", "N", "B"}


@misjudged_by("dynalite")
def lists_and_maps_are_equal_by_content(operator, first, others):
    """[R Condition.ComparisonOperator; X] dynalite compares their identities."""
    pairs = [(first[tag], other[tag]) for other in others for tag in "LM" if tag in first and tag in other]
    return operator in ("=", "<>", "IN", "EQ", "NE") and any(len(left) == len(right) for left, right in pairs)


@misjudged_by("dynalite")
def binaries_are_searched_as_bytes(operator, first, others):
    """[R Condition.ComparisonOperator; X] dynalite decodes them as UTF-8, in which all invalid bytes are alike."""
    is_search = operator.lower() in ("contains", "not_contains", "begins_with")
    # In base64, these begin the bytes 0xff and 0x80.
    return is_search and all(re.search('"BS?":.*"[/g]', encode(side)) for side in (first, others))


@misjudged_by("dynalite")
def false_and_empty_values_are_values(operator, first, others):
    """[R PutItem.Item; G Expressions.OperatorsAndFunctions; X] Some tests of dynalite take them for missing."""
    empty = [{"S": ""}, {"B": ""}]
    if operator == "contains":
        return others[0] in empty and others[0] in first.get("L", [])
    return operator in ("IN", "attribute_type", "size") and first in [*empty, {"BOOL": False}]
