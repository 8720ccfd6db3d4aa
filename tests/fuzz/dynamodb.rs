//! Any bytes as DynamoDB requests, one `Operation body` on each line, and as an item, a write and an outcome.

#![no_main]

use cartwheel_dynamodb_api::memory::MemoryStore;
use cartwheel_items::{Effect, ItemWrite, WriteOutcome, check_item, decode_item, encode_item};
use cartwheel_wire::table::{KeyAttribute, KeySchema, KeyType, TableSchema};

const TABLE: &str = r#"{"TableName":"ttt","BillingMode":"PAY_PER_REQUEST",
    "AttributeDefinitions":[{"AttributeName":"p","AttributeType":"S"},{"AttributeName":"n","AttributeType":"N"}],
    "KeySchema":[{"AttributeName":"p","KeyType":"HASH"}],
    "GlobalSecondaryIndexes":[{"IndexName":"iii","Projection":{"ProjectionType":"ALL"},
        "KeySchema":[{"AttributeName":"p","KeyType":"HASH"},{"AttributeName":"n","KeyType":"RANGE"}]}]}"#;
const ITEM: &str = r#"{"p":{"S":"a"},"n":{"N":"1"},"s":{"SS":["a","b"]},"l":{"L":[{"M":{}},{"B":"AA=="}]}}"#;

fn run_requests(input: &[u8]) {
    let store = MemoryStore::default();
    store.run("CreateTable", TABLE.as_bytes()).unwrap();
    store.run("PutItem", format!(r#"{{"TableName":"ttt","Item":{ITEM}}}"#).as_bytes()).unwrap();
    for line in String::from_utf8_lossy(input).lines() {
        let (operation, body) = line.split_once(' ').unwrap_or((line, "{}"));
        // The store fails with 500 if a key doesn't fit, or if something doesn't survive its encoding.
        if let Err(error) = store.run(operation, body.as_bytes()) {
            assert_eq!(error.status(), 400, "{error}");
        }
    }
}

fn run_decoders(input: &[u8]) {
    if let Ok(item) = decode_item(input) {
        assert_eq!(decode_item(&encode_item(&item)), Ok(item));
    }
    if let Some(outcome) = WriteOutcome::decode(input) {
        assert_eq!(WriteOutcome::decode(&outcome.encode()), Some(outcome));
    }
    let Some(write) = ItemWrite::decode(input) else { return };
    let key = KeySchema { partition: KeyAttribute { name: "p".into(), key_type: KeyType::String }, sort: None };
    let schema = TableSchema {
        key,
        indexes: Vec::new(),
        ttl: None,
        created_ms: 0,
        revision: 0,
        is_protected: false,
        ttl_delay_ms: 0,
        stream: None,
        is_history_for_stream: false,
        former_streams: Vec::new(),
        settings: String::new(),
    };
    for old in [None, decode_item(ITEM.as_bytes()).ok()] {
        if let (Effect::Store(item), _) = write.apply(old.as_ref(), &schema) {
            check_item(&item, &schema).unwrap();
            assert_eq!(decode_item(&encode_item(&item)), Ok(item));
        }
    }
}

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    run_requests(input);
    run_decoders(input);
});
