//! Expiry, conditions, ordered keys, sets, counters and changes of buckets, with real processes.

use cartwheel_client::{Client, QuorumKind, RequestError, TcpConnect};
use futures::future::join_all;
use serde_json::json;

use crate::cluster::Cluster;
use crate::command::{Ended, run, run_with_input};
use crate::http::{Reply, address_of, send};
use crate::secure::eventually;

const RACERS: u16 = 64;

/// Clients of one node each, spread over all nodes.
async fn clients(cluster: &Cluster, count: u16) -> Vec<Client> {
    join_all((0..count).map(|number| cluster.client_of(1 + number % 3))).await
}

/// Waits until every node has the same buckets as node 1.
async fn buckets_spread(cluster: &Cluster) {
    let nodes = clients(cluster, 3).await;
    let wanted = nodes[0].buckets().await.unwrap();
    for node in &nodes {
        eventually(async || (node.buckets().await.unwrap() == wanted).then_some(())).await;
    }
}

#[tokio::test]
async fn one_of_many_racing_conditional_puts_wins() {
    let keys = std::env::var("CARTWHEEL_RACED_KEYS").map_or(20, |keys| keys.parse::<u32>().unwrap());
    let cluster = Cluster::start().await;
    let clients = clients(&cluster, RACERS).await;
    for key in (0..keys).map(|number| format!("seat-{number}")) {
        let puts = clients
            .iter()
            .enumerate()
            .map(|(racer, client)| client.bucket("default").put(&key, racer.to_string()).if_absent().send());
        let mut winners = Vec::new();
        for (racer, outcome) in join_all(puts).await.into_iter().enumerate() {
            match outcome {
                Ok(_) => winners.push(racer.to_string()),
                Err(error) => {
                    assert_eq!(error.refusal(), Some(&RequestError::condition_failed(true)), "{error}")
                }
            }
        }
        assert_eq!(winners.len(), 1, "{key}: {winners:?}");
        let stored = clients[0].bucket("default").get(&key).r(QuorumKind::All).await.unwrap();
        assert_eq!(stored.value().unwrap().unwrap(), &winners[0], "{key}");
    }
}

/// The command line and the HTTP API of node 1.
struct User(Cluster);

impl User {
    async fn run(&self, line: &str) -> Ended {
        let endpoint = self.0.endpoint(1);
        let on = ["--endpoint", &endpoint, "--timeout", "20000"];
        run(&line.split(' ').chain(on).collect::<Vec<_>>()).await
    }

    async fn ok(&self, line: &str) -> String {
        self.run(line).await.ok()
    }

    async fn refused(&self, line: &str, code: i32, reason: &str) {
        let error = self.run(line).await.failed(code);
        assert!(error.contains(reason), "{line}: {error}");
    }

    async fn change_bucket(&self, words: &str) {
        self.ok(&format!("bucket {words}")).await;
        buckets_spread(&self.0).await;
    }

    async fn http(&self, line: &str, headers: &[&str], body: &str) -> Reply {
        let address = address_of(&self.0.endpoint(1));
        send(&TcpConnect, &address, line, headers, body.as_bytes()).await
    }

    async fn get(&self, path: &str) -> Reply {
        self.http(&format!("GET /v1/buckets/{path}"), &[], "").await
    }

    async fn post(&self, path: &str, body: &str) -> Reply {
        self.http(&format!("POST {path}"), &[JSON], body).await
    }

    async fn change_bucket_by_http(&self, path: &str, body: &str) {
        let reply = self.post(&format!("/api/v1/buckets{path}"), body).await;
        assert_eq!(reply.status, 200, "{}", reply.json());
        buckets_spread(&self.0).await;
    }
}

const JSON: &str = "Content-Type: application/json";

#[tokio::test]
async fn the_command_line_has_every_data_type() {
    let user = User(Cluster::start().await);
    conditions_and_expiry_by_commands(&user).await;
    ordered_keys_by_commands(&user).await;
    sets_and_counters_by_commands(&user).await;
    maps_by_commands(&user).await;

    user.refused("bucket truncate files", 2, "--yes").await;
    assert_ne!(user.ok("list files").await, "");
    user.change_bucket("truncate files --yes").await;
    assert_eq!(user.ok("list files").await, "");
    user.change_bucket("update files --ttl 30m").await;
    assert!(user.ok("bucket list").await.contains("ttl=30m ordered"));
    user.change_bucket("delete files --yes").await;
    user.refused("list files", 3, "no bucket").await;
}

async fn conditions_and_expiry_by_commands(user: &User) {
    let first = user.run("put default seat ann --if-absent -o json").await.json();
    user.refused("put default seat bob --if-absent", 3, "condition failed").await;
    let unchanged = format!("--if-unchanged --context {}", first["context"].as_str().unwrap());
    user.ok(&format!("put default seat cy {unchanged}")).await;
    user.refused(&format!("delete default seat {unchanged}"), 3, "condition failed").await;
    assert_eq!(user.ok("get default seat").await, "cy");

    user.ok("put default long 1 --ttl 1h").await;
    user.ok("put default short 1 --ttl 100ms").await;
    eventually(async || (user.run("get default short").await.code == Some(1)).then_some(())).await;
    assert_eq!(user.ok("get default long").await, "1");
}

async fn ordered_keys_by_commands(user: &User) {
    user.refused("list default --prefix s", 3, "not ordered").await;
    user.change_bucket("create files --ordered").await;
    for key in ["b/2", "c", "a", "b/1"] {
        user.ok(&format!("put files {key} x")).await;
    }
    assert_eq!(user.ok("list files --delimiter /").await, "a\nb/\nc\n");
    assert_eq!(user.ok("list files --start b --end c --reverse").await, "b/2\nb/1\n");
    assert_eq!(user.ok("list files --prefix b/ --values").await, "b/1\tx\nb/2\tx\n");
    assert_eq!(user.run("delete files --prefix b/ --yes -o json").await.json(), json!({ "deleted": 2 }));
    assert_eq!(user.ok("list files").await, "a\nc\n");
    foreign_cursors_are_refused(user).await;
}

async fn foreign_cursors_are_refused(user: &User) {
    user.change_bucket("create others --ordered").await;
    let client = user.0.client_of(1).await;
    let cursor = client.bucket("files").scan().limit(1).page().await.unwrap().next.unwrap();
    for (scan, cause) in [
        (client.bucket("others").scan(), "belongs to bucket id"),
        (client.bucket("files").scan().reverse(), "other direction"),
    ] {
        let error = scan.cursor(cursor.clone()).page().await.unwrap_err();
        std::assert_matches!(error.refusal(), Some(RequestError::BadCursor(_)), "{error}");
        assert!(error.to_string().contains(cause), "{error}");
    }
}

async fn maps_by_commands(user: &User) {
    user.change_bucket("create maps --type map --feed").await;
    user.ok("map update maps k --increment milk=2 --increment tea=1 --set note=a=b").await;
    assert_eq!(user.ok("map update maps k --remove tea --increment milk=3").await, "5\n");
    assert_eq!(user.ok("map update maps k --remove milk --increment milk=4").await, "4\n");
    user.refused("map update maps k --increment note=1 --set other=x", 3, "to increment the value").await;
    user.refused("map update maps k --set milk=1 --increment milk=1", 3, "twice").await;
    user.refused("map update default k --set note=x", 3, "type bytes").await;
    assert_eq!(user.ok("watch maps --once").await, "put\tk\tmilk=4\tnote=a=b\n");
    let fields = &user.run("get maps k -o json").await.json()["fields"];
    assert_eq!(*fields, json!([["counter", "milk"], ["value", "note"]]));
    let (exported, endpoint) = (user.ok("export maps -").await, user.0.endpoint(1));
    user.ok("map update maps k --increment milk=1 --increment jam=1 --remove note").await;
    for _ in 0..2 {
        run_with_input(&["import", "maps", "-", "--endpoint", &endpoint], exported.as_bytes()).await.ok();
        assert_eq!(user.ok("get maps k").await, "milk\t4\nnote\ta=b\n");
    }
    let client = user.0.client_of(1).await;
    let listed = client.ask(&cartwheel::message::client::BucketList { with_maps: false }).await.unwrap();
    assert!(listed.iter().any(|listed| listed.bucket.name == "maps"));
    a_full_map_of_counters_can_be_deleted(user).await;
}

/// The context of such a map is longer than that of any other key may be.
async fn a_full_map_of_counters_can_be_deleted(user: &User) {
    for (node, first) in (1..=3).flat_map(|node| [0, 250, 500, 750].map(|first| (node, first))) {
        let update = user.0.client_of(node).await.bucket("maps").map("full").update();
        (first..first + 250).fold(update, |update, field| update.increment(format!("{field:060}"), 1)).await.unwrap();
    }
    user.refused("map update maps full --increment one-more=1", 3, "1001").await;
    let context = user.0.client_of(1).await.bucket("maps").get("full").await.unwrap().context;
    assert!(context.as_bytes().len() > cartwheel::limits::CONTEXT_LEN_MAX);
    user.ok("delete maps full").await;
    user.refused("get maps full", 1, "not found").await;
}

async fn sets_and_counters_by_commands(user: &User) {
    user.change_bucket("create carts --type set").await;
    user.change_bucket("create hits --type counter").await;
    user.ok("set add carts k tea milk eggs").await;
    user.ok("set remove carts k tea").await;
    user.ok("counter add hits k 7").await;
    user.ok("counter add hits k -2").await;
    user.refused("put carts k milk", 3, "type set").await;
    let endpoint = user.0.endpoint(1);
    for (bucket, change, value) in
        [("carts", "set add carts k jam", "eggs\nmilk\n"), ("hits", "counter add hits k", "5\n")]
    {
        let exported = user.ok(&format!("export {bucket} -")).await;
        user.ok(change).await;
        // The second import must change nothing.
        for _ in 0..2 {
            run_with_input(&["import", bucket, "-", "--endpoint", &endpoint], exported.as_bytes()).await.ok();
            assert_eq!(user.ok(&format!("get {bucket} k")).await, value);
        }
    }
}

#[tokio::test]
async fn the_http_api_has_every_data_type() {
    let user = User(Cluster::start().await);
    conditions_and_expiry_by_http(&user).await;
    sets_and_counters_by_http(&user).await;

    user.change_bucket_by_http("", r#"{"name":"files","ordered":true}"#).await;
    for key in ["b/2", "c", "a", "b/1"] {
        user.http(&format!("PUT /v1/buckets/files/keys/{key}"), &[], "x").await;
    }
    let top = user.get("files/keys?delimiter=/").await.json();
    assert_eq!((&top["keys"], &top["prefixes"]), (&json!(["a", "c"]), &json!(["b/"])));
    let page = user.get("files/keys?prefix=b/&reverse=true&values=true").await.json();
    assert_eq!(page["keys"], json!(["b/2", "b/1"]));
    assert_eq!(page["values"][1]["values"][0]["value"], "eA==");
    assert_eq!(user.get("default/keys?prefix=s").await.problem(), "400 NotOrdered");

    let sizes = user.http("GET /api/v1/buckets/sizes", &[], "").await.json();
    assert_eq!(sizes.as_array().unwrap().len(), 4, "{sizes}");
    user.change_bucket_by_http("/files/update", r#"{"value_len_max":1}"#).await;
    let long = user.http("PUT /v1/buckets/files/keys/d", &[], "xx").await;
    assert_eq!(long.problem(), "413 ValueTooLarge");
    user.change_bucket_by_http("/files/truncate", "{}").await;
    assert_eq!(user.get("files/keys/a").await.problem(), "404 NotFound");
    user.change_bucket_by_http("/files/delete", "{}").await;
    assert_eq!(user.get("files/keys/a").await.problem(), "404 UnknownBucket");
}

async fn conditions_and_expiry_by_http(user: &User) {
    let [put, delete] = ["PUT", "DELETE"].map(|method| format!("{method} /v1/buckets/default/keys/seat"));
    let absent = ["If-None-Match: *"];
    assert_eq!(user.http(&put, &absent, "ann").await.status, 204);
    assert_eq!(user.http(&put, &absent, "bob").await.problem(), "412 ConditionFailed");
    let unchanged = format!("If-Match: {}", user.get("default/keys/seat").await.header("etag"));
    assert_eq!(user.http(&put, &[&unchanged], "cy").await.status, 204);
    assert_eq!(user.http(&delete, &[&unchanged], "").await.problem(), "412 ConditionFailed");
    assert_eq!(user.get("default/keys/seat").await.body, b"cy");

    let short = user.http("PUT /v1/buckets/default/keys/short?ttl=100ms", &[], "1").await;
    assert_eq!(short.status, 204);
    eventually(async || (user.get("default/keys/short").await.status == 404).then_some(())).await;
}

async fn sets_and_counters_by_http(user: &User) {
    user.change_bucket_by_http("", r#"{"name":"carts","value_type":"set"}"#).await;
    user.change_bucket_by_http("", r#"{"name":"hits","value_type":"counter"}"#).await;
    let (cart, hits) = ("/v1/buckets/carts/keys/k", "/v1/buckets/hits/keys/k");
    for (path, operation) in [
        (cart, r#"{"add":"tea"}"#),
        (cart, r#"{"add":{"base64":"/w=="}}"#),
        (cart, r#"{"add":"milk"}"#),
        (cart, r#"{"remove":"tea"}"#),
        (hits, r#"{"increment":-3}"#),
    ] {
        assert_eq!(user.post(path, operation).await.status, 200, "{operation}");
    }
    assert_eq!(user.post(cart, r#"{"increment":1}"#).await.problem(), "400 WrongType");
    let two = user.post(cart, r#"{"add":"jam","remove":"milk"}"#).await;
    assert!(two.json()["detail"].to_string().contains("exactly one"));
    let keyed = user.http(&format!("POST {hits}"), &[JSON, "Idempotency-Key: one"], r#"{"increment":1}"#).await;
    assert_eq!(keyed.problem(), "400 BadRequest");
    let set = user.get("carts/keys/k").await;
    assert_eq!((set.status, &set.json()["elements"]), (200, &json!(["milk", { "base64": "/w==" }])));
    assert_eq!(user.get("hits/keys/k").await.json(), json!(-3));
}
