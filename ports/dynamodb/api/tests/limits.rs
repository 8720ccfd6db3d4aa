//! DynamoDB's limits, and our bounds on work and memory.

use cartwheel_items::MAX_ITEM_BYTES;
use serde_json::{Value, json};

use super::fixture::*;

fn text(bytes: usize) -> Value {
    json!("x".repeat(bytes))
}

fn keys(count: usize) -> impl Iterator<Item = Value> {
    (0..count).map(|sort| item(json!({"k": sort.to_string()})))
}

fn transact(table: &Fixture, items: impl IntoIterator<Item = Value>) -> Reply {
    let puts = items.into_iter().map(|item| json!({"Put": {"TableName": "things", "Item": item}}));
    table.call("TransactWriteItems", json!({"TransactItems": Value::from_iter(puts)}))
}

#[test]
fn items_and_keys_may_reach_their_limits() {
    let table = Fixture::new();
    for (name, most, words) in
        [("a", MAX_ITEM_BYTES - 5, "Item size"), ("p", 2048, "hashkey"), ("k", 1024, "range keys")]
    {
        table.put(json!({name: text(most)})).unwrap();
        assert_refused(table.put(json!({name: text(most + 1)})), words);
    }
    assert_refused(table.update("SET b = :v", text(0)), "Item size to update");
}

#[test]
fn the_operands_of_an_update_count_at_each_use_even_if_they_are_not_stored() {
    let table = Fixture::with(json!({"a": 1, "b": 1}));
    let update = |bytes| table.update("SET a = if_not_exists(a, :v), b = if_not_exists(b, :v)", text(bytes));
    update(MAX_ITEM_BYTES / 2 - 1).unwrap();
    assert_refused(update(MAX_ITEM_BYTES / 2), "Item size to update");
}

#[test]
fn the_length_of_a_name_is_not_counted_in_bytes() {
    let table = Fixture::new();
    assert_refused(table.call("Scan", json!({"TableName": "éé"})), "greater than or equal to 3");
    assert_refused(table.call("Scan", json!({"IndexName": "é".repeat(200)})), "1 validation error");
    assert_refused(table.call("DescribeTable", json!({"TableName": "é".repeat(200)})), "pattern");
    assert_refused(table.call("DescribeTable", json!({"TableName": "😀😀"})), "1 validation error");
}

#[test]
fn a_value_of_any_depth_is_refused_in_the_turn_of_its_item() {
    let deep = (0..60).fold(json!(1), |inner, _| json!([inner]));
    let items = [item(json!({"k": "1", "": 1})), item(json!({"k": "2", "a": deep}))];
    assert_refused(transact(&Fixture::new(), items.clone()), "Empty attribute name");
    assert_refused(transact(&Fixture::new(), items.into_iter().rev()), "Nesting");
}

#[test]
fn an_oversized_put_fails_a_transaction_and_an_oversized_update_cancels_it() {
    let table = Fixture::new();
    assert_refused(transact(&table, [item(json!({"a": text(MAX_ITEM_BYTES)}))]), "ValidationException");
    let update = with_expression("UpdateExpression", "SET a = :v", text(MAX_ITEM_BYTES));
    assert_refused(
        table.call("TransactWriteItems", json!({"TransactItems": [{"Update": update}]})),
        "[ValidationError]",
    );
}

#[test]
fn batches_and_transactions_may_reach_their_limits() {
    let table = Fixture::new();
    let write = |count| {
        let puts = Value::from_iter(keys(count).map(|key| json!({"PutRequest": {"Item": key}})));
        table.call("BatchWriteItem", json!({"RequestItems": {"things": puts}}))
    };
    let too_long = |path, most| {
        format!("Value at '{path}' failed to satisfy constraint: Member must have length less than or equal to {most}")
    };
    assert_refused(write(26), &too_long("RequestItems.things.member", 25));
    assert_refused(transact(&table, keys(101)), &too_long("TransactItems", 100));
    assert_refused(transact(&table, keys(11).map(|key| merged(key, json!({"a": {"S": text(400_000)}})))), "4MB");
    assert_eq!(table.call("Scan", json!({})).unwrap()["Count"], 0);
    write(25).unwrap();
    transact(&table, keys(100)).unwrap();
}

#[test]
fn a_page_ends_at_a_megabyte_before_its_filter_and_a_batch_at_sixteen() {
    let table = Fixture::new();
    for sort in 0..42 {
        table.put(json!({"k": sort.to_string(), "a": text(400_000)})).unwrap();
    }
    let page = table.query(json!({"FilterExpression": "attribute_exists(b)"})).unwrap();
    assert_eq!(page, json!({"Items": [], "Count": 0, "ScannedCount": 3, "LastEvaluatedKey": item(json!({"k": "10"}))}));
    let request = json!({"RequestItems": {"things": {"Keys": Value::from_iter(keys(42))}}});
    let batch = table.call("BatchGetItem", request).unwrap();
    assert_eq!(batch["Responses"]["things"].as_array().unwrap().len(), 39);
    assert_eq!(batch["UnprocessedKeys"]["things"]["Keys"], Value::from_iter(keys(42).skip(39)));
}

#[test]
fn expressions_may_reach_their_limits() {
    let table = Fixture::with(json!({"a": 1}));
    let padded: fn(usize) -> String = |bytes| format!("{:bytes$}", "a = :v");
    let negated = |operators| format!("{}a <> :v", "NOT ".repeat(operators - 1));
    let listed = |operands| format!("a IN ({})", vec![":v"; operands].join(","));
    for (make, most, words) in [(padded, 4096, "size"), (negated, 300, "operators"), (listed, 100, "operands")] {
        table.check(&make(most), json!(1)).unwrap();
        assert_refused(table.check(&make(most + 1), json!(1)), words);
    }
}

#[test]
fn the_deepest_expressions_and_items_fit_a_stack_of_one_megabyte() {
    let run = || {
        let table = Fixture::with(json!({"a": 1, "l": [1], "m": {}}));
        table.check(&format!("{}a <> :v{}", "NOT(".repeat(299), ")".repeat(299)), json!(1)).unwrap();
        table.update(&format!("SET l = {}l{}", "list_append(l,".repeat(270), ")".repeat(270)), Value::Null).unwrap();
        for opening in ["(", "size("] {
            assert_refused(table.check(&opening.repeat(301), Value::Null), "nested parentheses");
        }
        let deep = (1..32).fold(json!(1), |inner, _| json!({"a": inner}));
        table.update("SET a = :v", deep).unwrap();
        assert_refused(table.update("SET m.a = a", Value::Null), "Nesting");
    };
    std::thread::Builder::new().stack_size(1 << 20).spawn(run).unwrap().join().unwrap();
}

#[test]
fn an_update_stops_as_soon_as_its_copies_outgrow_an_item() {
    let table = Fixture::with(json!({"l": [text(300_000)]}));
    // It would report the missing attribute if it got that far.
    assert_refused(table.update("SET a = l, b = l, c = absent", Value::Null), "Item size");
    assert_refused(table.update("SET a = list_append(l, l), c = absent", Value::Null), "Item size");
}

#[test]
fn a_condition_looks_at_no_more_than_sixteen_megabytes() {
    let table = Fixture::with(json!({"a": text(200_000), "b": text(200_000)}));
    table.check(&["a = b"; 41].join(" AND "), Value::Null).unwrap();
    assert_refused(table.check(&["a = b"; 42].join(" AND "), Value::Null), "16 MiB");
}

#[test]
fn an_error_repeats_little_of_its_request() {
    let long = "é".repeat(20_000);
    for request in
        [json!({"TableName": long}), json!({"Key": {"p": {"N": long}}}), json!({"AttributesToGet": [long, long]})]
    {
        assert!(Fixture::new().call("GetItem", request).unwrap_err().to_string().len() < 3000);
    }
}
