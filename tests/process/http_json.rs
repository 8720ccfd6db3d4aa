//! JSON in the HTTP API: values, maps, and the words of the command line.

use cartwheel_client::{Connect, TcpConnect};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

use crate::cluster::Cluster;
use crate::http::{Reply, address_of, send};

/// The HTTP address of a node.
pub struct Api(pub String);

impl Api {
    pub async fn with_bucket(cluster: &Cluster, policy: &str) -> Self {
        let api = Self(address_of(&cluster.endpoint(1)));
        api.ok("POST /api/v1/buckets", policy).await;
        api
    }

    pub async fn send(&self, line: &str, body: &str) -> Reply {
        send(&TcpConnect, &self.0, line, &["Content-Type: application/json"], body.as_bytes()).await
    }

    pub async fn ok(&self, line: &str, body: &str) -> Value {
        let reply = self.send(line, body).await;
        assert!(reply.status < 400, "{line}: {}", reply.json());
        if reply.body.is_empty() { Value::Null } else { reply.json() }
    }

    pub async fn refused(&self, line: &str, body: &str, cause: &str) {
        let reply = self.send(line, body).await;
        assert_eq!(reply.problem(), "400 BadRequest", "{line}");
        assert!(reply.json()["detail"].as_str().unwrap().contains(cause), "{line}: {}", reply.json());
    }

    /// The data of the first server-sent message with an event.
    async fn first_events(&self, path: &str) -> Value {
        let mut streams = TcpConnect.connect(&self.0).await.unwrap();
        streams.write.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).await.unwrap();
        let mut lines = BufReader::new(streams.read).lines();
        for _ in 0..100 {
            if let Some(data) = lines.next_line().await.unwrap().unwrap().strip_prefix("data: ") {
                let mut batch: Value = serde_json::from_str(data).unwrap();
                if batch["events"] != json!([]) {
                    return batch["events"].take();
                }
            }
        }
        panic!("{path} has no event");
    }
}

#[tokio::test]
async fn a_history_is_read_page_by_page_and_outlives_its_bucket() {
    let cluster = Cluster::start().await;
    let api = Api::with_bucket(&cluster, r#"{"name":"o","linearizable":true,"history":"7d","quota":"1GiB"}"#).await;
    for (key, value) in [("7", r#"{"paid": false}"#), ("8", "other"), ("7", "paid")] {
        api.ok(&format!("PUT /v1/buckets/o/keys/{key}?replace=true"), value).await;
    }
    api.ok("DELETE /v1/buckets/o/keys/7", "").await;
    let (mut changes, mut cursor) = (Vec::new(), String::new());
    let read = async {
        while changes.len() < 3 {
            let line = format!("GET /v1/buckets/o/history?key=7&since=1h&limit=1&format=json&cursor={cursor}");
            let page = api.ok(&line, "").await;
            changes.extend(page["changes"].as_array().unwrap().clone());
            cursor = page["cursor"].as_str().unwrap().to_owned();
        }
    };
    tokio::time::timeout(std::time::Duration::from_secs(60), read).await.unwrap();
    let [created, paid, deleted] = &changes[..] else { panic!("{changes:?}") };
    assert_eq!((&created["old"], &created["new"]["json"]), (&Value::Null, &json!({"paid": false})));
    assert_eq!((&paid["old"], &paid["new"]["text"]), (&created["new"], &json!("paid")));
    assert_eq!((&deleted["old"], &deleted["new"], &deleted["cause"]), (&paid["new"], &Value::Null, &json!("write")));
    assert_eq!(api.ok("GET /v1/buckets/o/history?since=2100-01-01T00:00:00Z", "").await["changes"], json!([]));
    api.refused("GET /v1/buckets/o/history?since=yesterday", "", "10m").await;

    api.ok("POST /api/v1/buckets/o/truncate", "{}").await;
    let resume = async |bucket: &str| api.send(&format!("GET /v1/buckets/{bucket}/history?cursor={cursor}"), "").await;
    assert_eq!(resume("o").await.problem(), "410 NotInHistory");
    let restorable = async || {
        let listed = api.ok("GET /api/v1/buckets", "").await;
        listed.as_array().unwrap().iter().find(|own| own["restorable_until_ms"].is_u64()).cloned()
    };
    let listed = restorable().await.unwrap();
    let deleted_ms = listed["bucket"]["deletion"]["time_ms"].as_u64().unwrap();
    assert_eq!(listed["restorable_until_ms"], deleted_ms + 7 * 86_400_000);
    let name = listed["bucket"]["name"].as_str().unwrap();
    assert_eq!(resume(name).await.status, 200);
    let metrics = String::from_utf8_lossy(&api.send("GET /metrics", "").await.body).into_owned();
    let quota = metrics.lines().find(|line| line.starts_with("cartwheel_bucket_quota_bytes") && line.contains(name));
    assert!(quota.unwrap().ends_with(" 0"), "{quota:?}");
    api.ok(&format!("POST /api/v1/buckets/{name}/delete"), "{}").await;
    assert_eq!(restorable().await, None);

    api.ok("POST /api/v1/buckets/o/update", r#"{"history":"off"}"#).await;
    assert_eq!(api.send("GET /v1/buckets/o/history", "").await.problem(), "410 NotInHistory");
}

#[tokio::test]
async fn json_goes_in_and_comes_out_as_json() {
    let cluster = Cluster::start().await;
    let api = Api::with_bucket(&cluster, r#"{"name":"o","linearizable":true,"partitioned":true,"feed":true}"#).await;
    let put = "PUT /v1/buckets/o/keys/ada/1?if-absent=true";
    api.ok(put, "{\r\n\"lines\": 2\n}").await;
    assert_eq!(api.send(put, "2").await.problem(), "412 ConditionFailed");
    api.refused(&format!("{put}&replace=true"), "2", "replace").await;

    let exact = "[12345678901234567890123456789.012345678]";
    let item = |fields: &str| format!(r#"{{"items":[{{"bucket":"o","key":"ada/2",{fields}}}]}}"#);
    let (transact, create) = ("POST /v1/transactions", item(&format!(r#""put":{exact},"if_absent":true"#)));
    api.ok(transact, &create).await;
    assert_eq!(api.send(transact, &create).await.problem(), "409 TransactionFailed");
    api.ok(transact, &item(&format!(r#""if-value":{exact}"#))).await;
    api.refused(transact, &item(r#""if_absent":true,"if_exists":true"#), "contradict").await;
    api.refused(transact, &item(r#""unless":1"#), "`if_absent`").await;
    api.refused("POST /api/v1/cluster/commit", r#"{"forced":true}"#, "`force`").await;

    let query = api.send("GET /v1/buckets/o/partitions/ada?format=json", "").await;
    let stored = format!(r#"{{"json":{exact},"content_type":"application/json""#);
    assert!(String::from_utf8_lossy(&query.body).contains(&stored), "{}", query.json());
    assert!(api.ok("GET /v1/buckets/o/partitions/ada", "").await["items"][0]["values"][0]["value"].is_string());
    let keys = r#"{"keys":[{"bucket":"o","key":"ada/1"}]}"#;
    for values in [
        &api.ok("POST /v1/snapshots?format=json", keys).await["items"][0],
        &api.ok("GET /api/v1/buckets/o/keys/ada/1?format=json", "").await,
        &api.first_events("/v1/buckets/o/events?format=json&key=ada/1").await[0],
    ] {
        assert_eq!(values["values"][0]["json"], json!({ "lines": 2 }), "{values}");
    }
}

#[tokio::test]
async fn an_update_of_a_bucket_takes_the_words_of_the_command_line() {
    let cluster = Cluster::start().await;
    let api = Api::with_bucket(&cluster, r#"{"name":"b","feed-retention":"1m"}"#).await;
    let update = "POST /api/v1/buckets/b/update";
    for (words, retention_ms) in
        [(r#"{"feed":true}"#, 60_000), (r#"{"feed":false}"#, 0), (r#"{"feed":true,"ttl":"1s","w":"all"}"#, 86_400_000)]
    {
        api.ok(update, words).await;
        let buckets = api.ok("GET /api/v1/buckets", "").await;
        let listed = buckets.as_array().unwrap().iter().find(|listed| listed["bucket"]["name"] == "b").unwrap();
        assert_eq!(
            (&listed["kind"], &listed["bucket"]["feed_retention_ms"]),
            (&json!("siblings"), &json!(retention_ms))
        );
    }
    api.refused(update, r#"{"linearizable":true}"#, "is fixed").await;
    api.refused(update, r#"{"delay":"2d"}"#, "`ttl_delay`").await;
}

#[tokio::test]
async fn a_map_is_changed_and_read_by_its_fields() {
    let cluster = Cluster::start().await;
    let api = Api::with_bucket(&cluster, r#"{"name":"carts","type":"map"}"#).await;
    let [get, post] = ["GET", "POST"].map(|method| format!("{method} /v1/buckets/carts/keys/ada"));
    let first = r#"{"set":{"note":"x","raw":{"base64":"/w=="},"to":{"zip":1}},"increment":{"eggs":6,"tea":1}}"#;
    assert_eq!(api.ok(&post, first).await, json!({ "found": 0 }));
    let second = r#"{"increment":{"milk":2},"remove":["eggs","jam"]}"#;
    assert_eq!(api.ok(&post, second).await, json!({ "found": 1, "total": 2 }));
    assert_eq!(api.ok(&post, r#"{"remove":"tea"}"#).await, json!({ "found": 1 }));

    let map = api.ok(&get, "").await;
    assert_eq!(map["values"], json!({ "note": "x", "raw": { "base64": "/w==" }, "to": r#"{"zip":1}"# }));
    assert_eq!(map["counters"], json!({ "milk": 2 }));
    let field = api.ok(&format!("{get}?element=to&format=json"), "").await;
    assert_eq!((&field["values"], &field["counters"]), (&json!({ "to": { "zip": 1 } }), &json!({})));
    assert_eq!(api.send(&format!("{get}?element=eggs"), "").await.status, 404);
    api.refused(&post, "{}", "no field").await;
    api.refused(&post, r#"{"add":"x"}"#, "`set`").await;
    let keyed = ["Content-Type: application/json", "Idempotency-Key: one"];
    assert_eq!(send(&TcpConnect, &api.0, &post, &keyed, second.as_bytes()).await.status, 400);

    api.ok("DELETE /v1/buckets/carts/keys/ada", "").await;
    assert_eq!(api.send(&get, "").await.status, 404);
}
