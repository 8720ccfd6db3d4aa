//! Multi-gets and batches of writes in the HTTP API.

use cartwheel_client::TcpConnect;
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::http::send;
use crate::http_json::Api;

impl Api {
    async fn write(&self, bucket: &str, items: Value) -> Value {
        self.ok(&format!("POST /v1/buckets/{bucket}/writes"), &json!({ "items": items }).to_string()).await["items"]
            .take()
    }

    async fn read(&self, bucket: &str, keys: Value) -> Value {
        let line = format!("POST /v1/buckets/{bucket}/reads?format=json");
        self.ok(&line, &json!({ "keys": keys }).to_string()).await["items"].take()
    }
}

#[tokio::test]
async fn a_batch_writes_and_reads_every_kind_of_bucket() {
    let cluster = Cluster::start().await;
    let api = Api::with_bucket(&cluster, r#"{"name": "sets", "type": "set"}"#).await;
    for policy in [r#"{"name": "maps", "type": "map"}"#, r#"{"name": "counters", "type": "counter"}"#] {
        api.ok("POST /api/v1/buckets", policy).await;
    }
    let keys = Vec::from_iter((0..200).map(|number| format!("key-{number}")));
    api.write("default", keys.iter().map(|key| json!({"key": key, "put": {"own": key}, "ttl": "1h"})).collect()).await;
    let read = api.read("default", json!(keys)).await;
    for (key, item) in keys.iter().zip(read.as_array().unwrap()) {
        assert_eq!((&item["key"], &item["values"][0]["json"]), (&json!(key), &json!({"own": key})));
        assert!(item["values"][0]["expires_ms"].is_u64());
    }
    let changes = json!([
        {"key": "key-0", "put": "sibling"},
        {"key": "key-1", "put": "by context", "context": read[1]["context"]},
        {"key": "key-2", "put": "by replace", "replace": true},
        {"key": "key-3", "delete": true},
    ]);
    assert_eq!(api.write("default", changes).await[3]["found"], 1);
    let read = api.read("default", json!(["key-0", "key-1", "key-2", "key-3", {"base64": "/w=="}])).await;
    let counts = Vec::from_iter(read.as_array().unwrap().iter().map(|item| item["values"].as_array().unwrap().len()));
    assert_eq!(counts, [2, 1, 1, 0, 0]);
    assert_eq!([&read[1]["values"][0]["text"], &read[2]["values"][0]["text"]], ["by context", "by replace"]);

    api.write("sets", json!([{"key": "a", "update": {"add": ["x", "y"]}}])).await;
    assert_eq!(api.write("sets", json!([{"key": "a", "update": {"remove": "x"}}])).await[0]["found"], 1);
    let sets = api.read("sets", json!(["a", "b"])).await;
    assert_eq!([&sets[0]["set"]["elements"], &sets[1]["set"]["elements"]], [&json!(["y"]), &json!([])]);

    for first in (0..1000).step_by(250) {
        let elements = Vec::from_iter((first..first + 250).map(|number| number.to_string()));
        api.write("sets", json!([{"key": "wide", "update": {"add": elements}}])).await;
    }
    let wide = api.send("POST /v1/buckets/sets/reads", &json!({"keys": vec!["wide"; 1024]}).to_string()).await;
    assert_eq!(wide.problem(), "400 PageTooLarge");

    assert_eq!(api.write("counters", json!([{"key": "a", "update": {"increment": 5}}])).await[0]["total"], 5);
    assert_eq!(api.read("counters", json!(["a", "b"])).await, json!([{"key": "a", "total": 5}, {"key": "b"}]));

    api.write("maps", json!([{"key": "a", "update": {"set": {"note": "7"}, "increment": {"milk": 2}}}])).await;
    let map = &api.read("maps", json!(["a"])).await[0]["map"];
    assert_eq!([&map["values"], &map["counters"]], [&json!({"note": "7"}), &json!({"milk": 2})]);
}

#[tokio::test]
async fn a_failed_item_fails_the_status_and_a_malformed_one_the_whole_batch() {
    let cluster = Cluster::start().await;
    let api = Api::with_bucket(&cluster, r#"{"name": "orders", "linearizable": true}"#).await;
    let writes = "POST /v1/buckets/orders/writes";
    let version = api.write("orders", json!([{"key": "a", "put": 1, "if_absent": true}])).await[0]["version"].take();

    let both = r#"{"items": [{"key": "b", "put": 2, "if_absent": true}, {"key": "a", "put": 2, "if_absent": true}]}"#;
    let reply = api.send(writes, both).await;
    let body = reply.json();
    assert_eq!((reply.status, &body["title"], &body["items"][0]["error"]), (409, &json!("BatchFailed"), &Value::Null));
    assert_eq!((&body["items"][1]["error"]["status"], &body["items"][1]["version"]), (&json!(412), &version));

    for (item, cause) in [
        (r#"{"key": "c", "delete": true}"#, "another key"),
        (r#"{"key": "d"}"#, "exactly one action"),
        (r#"{"key": "d", "put": 1, "replace": true, "if_absent": true}"#, "exactly one action"),
        (r#"{"key": "d", "put": 1, "if_unchanged": true}"#, "with a context"),
        (r#"{"key": "d", "put": 1, "if_version": null}"#, "is null"),
        (r#"{"key": "d", "put": 1, "ttl": "soon"}"#, "see item 1"),
        (r#"{"key": "d", "update": {"expire": "soon"}}"#, "see item 1"),
        (r#"{"key": "d", "update": {"expire": "1h"}, "ttl": "2h"}"#, "take no ttl"),
        (r#"{"key": "d", "put": 1, "context": "~01"}"#, "is a digest"),
        (r#"{"key": "d", "puts": 1}"#, "unknown field"),
    ] {
        api.refused(writes, &format!(r#"{{"items": [{{"key": "c", "put": 1, "if_absent": true}}, {item}]}}"#), cause)
            .await;
    }
    api.refused(&format!("{writes}?replace=true"), r#"{"items": []}"#, "in its items").await;
    api.refused("POST /v1/buckets/orders/reads", &json!({"keys": vec!["a"; 1025]}).to_string(), "at most 1024").await;
    api.write("orders", json!([{"key": "a", "delete": true, "if_version": version}])).await;
    let read = api.read("orders", json!(["a", "b", "c"])).await;
    assert_eq!(
        [&read[0]["version"], &read[1]["values"][0]["json"], &read[2]["version"]],
        [&json!("0"), &json!(2), &json!("0")]
    );
}

#[tokio::test]
async fn a_retried_batch_with_an_idempotency_key_adds_no_sibling() {
    let cluster = Cluster::start().await;
    let api = Api::with_bucket(&cluster, r#"{"name": "profiles", "conflict": "lww"}"#).await;
    let items = r#"{"items": [{"key": "a", "put": 1}, {"key": "b", "put": 1}]}"#;
    for _ in 0..2 {
        let headers = ["Content-Type: application/json", "Idempotency-Key: one"];
        let reply = send(&TcpConnect, &api.0, "POST /v1/buckets/default/writes", &headers, items.as_bytes()).await;
        assert_eq!(reply.status, 200);
    }
    for item in api.read("default", json!(["a", "b"])).await.as_array().unwrap() {
        assert_eq!(item["values"].as_array().unwrap().len(), 1);
    }
    assert_eq!(api.send("POST /v1/buckets/profiles/writes", items).await.problem(), "428 TimeRequired");
}

#[tokio::test]
async fn every_route_that_reads_takes_a_timeout() {
    let cluster = Cluster::start().await;
    let policy = r#"{"name": "all", "linearizable": true, "partitioned": true, "feed": true, "history": "1h"}"#;
    let api = Api::with_bucket(&cluster, policy).await;
    api.write("all", json!([{"key": "a/1", "put": 1, "if_absent": true}])).await;
    for (line, body) in [
        ("GET /v1/buckets/all/keys/a/1?", ""),
        ("GET /v1/buckets/all/keys?values=true&", ""),
        ("GET /v1/buckets/all/partitions/a?", ""),
        ("GET /v1/buckets/all/changes?wait_ms=0&", ""),
        ("GET /v1/buckets/all/history?", ""),
        ("POST /v1/buckets/all/reads?", r#"{"keys": ["a/1"]}"#),
        ("POST /v1/snapshots?", r#"{"keys": [{"bucket": "all", "key": "a/1"}]}"#),
    ] {
        api.ok(&format!("{line}timeout_ms=30000"), body).await;
        api.refused(&format!("{line}timeout_ms=2s"), body, "whole number").await;
    }
}
