//! The rules of expressions where a good guess is wrong.

use serde_json::{Value, json};

use super::fixture::*;

const FAILED: &str = "ConditionalCheckFailed";

#[test]
fn an_empty_update_creates_the_item_and_a_removal_does_not() {
    let table = Fixture::new();
    table.update("REMOVE a, b.c", Value::Null).unwrap();
    table.call("UpdateItem", json!({"AttributeUpdates": {"a": {"Action": "DELETE"}}})).unwrap();
    assert_eq!(table.get(), Value::Null);
    assert_eq!(table.call("UpdateItem", json!({"ReturnValues": "ALL_OLD"})), Ok(json!({})));
    assert_eq!(table.get(), item(json!({})));
}

#[test]
fn every_clause_reads_the_old_item() {
    let table = Fixture::with(json!({"a": 1, "b": 2, "l": [0, 1, [5, 6], 3]}));
    table.update("REMOVE l[0], l[1], l[2][0], l[4] SET a = b, b = a, l[9] = a, l[8] = b", Value::Null).unwrap();
    assert_eq!(table.get(), item(json!({"a": 2, "b": 1, "l": [[6], 3, 2, 1]})));
    assert_refused(table.update("SET l[0] = a REMOVE l", Value::Null), "overlap");
    assert_refused(table.update("REMOVE l[0], l.a", Value::Null), "conflict");
}

#[test]
fn an_edit_needs_its_parent() {
    for text in ["SET a.b = :v", "REMOVE a.b"] {
        assert_refused(Fixture::with(json!({})).update(text, json!(1)), "document path");
    }
    assert_refused(Fixture::new().update("SET a.b = :v", json!(1)), "document path");
}

#[test]
fn only_the_legacy_add_appends_to_a_list() {
    let table = Fixture::with(json!({"l": [1]}));
    assert_refused(table.update("ADD l :v", json!([2])), "operand type: LIST");
    let add = json!({"Action": "ADD", "Value": typed(&json!([2]))});
    table.call("UpdateItem", json!({"AttributeUpdates": {"l": add}})).unwrap();
    assert_eq!(table.get(), item(json!({"l": [1, 2]})));
}

#[test]
fn updated_values_are_the_paths_that_were_set_whether_changed_or_not() {
    for (which, element) in [("UPDATED_OLD", 6), ("UPDATED_NEW", 1)] {
        let table = Fixture::with(json!({"m": {"a": 1, "b": 2}, "l": [5, 6]}));
        let update = with_expression("UpdateExpression", "SET m.a = :v, l[1] = :v, l[9] = :v", json!(1));
        let reply = table.call("UpdateItem", merged(update, json!({"ReturnValues": which}))).unwrap();
        assert_eq!(reply["Attributes"], attributes(json!({"m": {"a": 1}, "l": [element]})));
    }
}

#[test]
fn a_missing_attribute_is_only_unequal() {
    let table = Fixture::new();
    assert_refused(table.check("a = b OR a <= b OR a < :v OR a IN (b)", json!(1)), FAILED);
    table.check("a <> b AND a <> :v", json!(1)).unwrap();
}

#[test]
fn legacy_operators_tell_missing_from_null() {
    let table = Fixture::with(json!({"null": null, "text": "abc"}));
    let expect = |name: &str, test: &Value| table.call("UpdateItem", json!({"Expected": {name: test}}));
    let lacks = json!({"ComparisonOperator": "NOT_CONTAINS", "Value": {"S": "x"}});
    let is_absent = json!({"ComparisonOperator": "NULL"});
    expect("text", &lacks).unwrap();
    assert_refused(expect("missing", &lacks), FAILED);
    expect("missing", &is_absent).unwrap();
    assert_refused(expect("null", &is_absent), FAILED);
    assert_refused(expect("text", &json!({"Exists": true})), "Value must be provided");
}

#[test]
fn only_key_conditions_may_stand_beside_expressions() {
    let table = Fixture::with(json!({"a": 1}));
    let keys = json!({"KeyConditions": {"p": {"ComparisonOperator": "EQ", "AttributeValueList": [{"S": "p"}]}}});
    let query = merged(keys.clone(), json!({"ProjectionExpression": "a", "FilterExpression": "attribute_exists(a)"}));
    assert_eq!(table.call("Query", query).unwrap()["Items"], json!([{"a": {"N": "1"}}]));
    assert_refused(table.query(keys), "Can not use both");
    assert_refused(table.query(json!({"AttributesToGet": ["a"]})), "Can not use both");
}

#[test]
fn size_counts_utf16_units_and_takes_a_value() {
    let table = Fixture::with(json!({"a": "é😀", "three": 3}));
    table.check("size(a) = three AND (three) = size(:v)", json!([1, 2, 3])).unwrap();
}

#[test]
fn some_conditions_that_have_a_meaning_are_refused() {
    for (text, words) in [
        ("contains(a, a)", "distinct"),
        ("((a = :v))", "redundant"),
        ("a < :v", "type: BOOL"),
        ("_a = :v", "Syntax"),
        ("SIZE(a) = :v", "function name"),
    ] {
        assert_refused(Fixture::new().check(text, json!(true)), words);
    }
}

#[test]
fn a_key_condition_may_be_mirrored_and_a_filter_names_no_key() {
    let table = Fixture::with(json!({}));
    assert_eq!(table.query(json!({"KeyConditionExpression": ":v > k AND :v = p"})).unwrap()["Count"], 1);
    assert_refused(table.query(json!({"FilterExpression": "k = :v"})), "Primary key attribute: k");
    assert_refused(table.query(json!({"KeyConditionExpression": "p = :v OR k = :v"})), "Invalid operator");
}

#[test]
fn a_projection_compacts_lists_in_the_order_of_their_indexes() {
    let table = Fixture::with(json!({"l": [{"a": 1, "b": 2, "c": 3}, 4, 5]}));
    let reply = table.call("GetItem", json!({"ProjectionExpression": "l[2], l[0].a, l[7], l[0].b"})).unwrap();
    assert_eq!(reply["Item"], attributes(json!({"l": [{"a": 1, "b": 2}, 5]})));
}
