//! The key-value API and the probes, on a cluster without TLS.

use cartwheel_client::TcpConnect;
use serde_json::json;

use crate::cluster::Cluster;
use crate::command::run;
use crate::http::{Reply, address_of, send};
use crate::secure::eventually;

const KEY: &str = "/v1/buckets/default/keys/a/%FF%00";

fn context_of(reply: &Reply) -> String {
    format!("Cartwheel-Context: {}", reply.header("cartwheel-context"))
}

#[tokio::test]
async fn the_http_api_serves_values_and_siblings_and_deduplicates_retries() {
    let cluster = Cluster::start().await;
    let address = address_of(&cluster.endpoint(1));
    let http = async |line: &str, headers: &[&str], body: &str| {
        send(&TcpConnect, &address, line, headers, body.as_bytes()).await
    };
    let [get, put, delete] = ["GET", "PUT", "DELETE"].map(|method| format!("{method} {KEY}"));
    assert_eq!(http(&get, &[], "").await.problem(), "404 NotFound");

    let html = ["Content-Type: text/html", "Idempotency-Key: one"];
    for _ in 0..2 {
        assert_eq!(http(&format!("{put}?w=all"), &html, "<b>").await.status, 204);
    }
    let one = http(&get, &[], "").await;
    assert_eq!((one.status, one.header("content-type"), &one.body[..]), (200, "text/html", &b"<b>"[..]));
    assert!(one.header("content-security-policy").starts_with("sandbox;"));
    let head = http("HEAD /v1/buckets/default/keys/YS__AA?encoding=base64url&r=2", &[], "").await;
    assert_eq!((head.status, head.header("content-length"), head.body.len()), (200, "3", 0));
    let native = cluster.client().await.bucket("default").get(b"a/\xff\0").await.unwrap();
    assert_eq!(native.value().unwrap().unwrap(), "<b>");

    // The same idempotency key with another value is another write.
    http(&put, &html, "<i>").await;
    let two = http(&get, &[], "").await;
    assert_eq!((two.status, two.json()["values"].as_array().unwrap().len()), (300, 2));
    let merged = http(&put, &[&context_of(&two)], "both").await;
    assert_eq!(http(&get, &[], "").await.body, b"both");
    assert_eq!(http("GET /v1/buckets/default/keys", &[], "").await.json()["keys"], json!([{ "base64": "YS//AA==" }]));
    assert_eq!(http(&delete, &["Cartwheel-Context: "], "").await.problem(), "428 ContextRequired");
    http(&delete, &[&context_of(&merged)], "").await;
    assert_eq!(http(&get, &[], "").await.status, 404);
}

#[tokio::test]
async fn errors_are_problem_documents_and_the_last_writer_wins() {
    let cluster = Cluster::start().await;
    let address = address_of(&cluster.endpoint(1));
    let http = async |line: &str, headers: &[&str], body: &str| {
        send(&TcpConnect, &address, line, headers, body.as_bytes()).await
    };
    let [get, put] = ["GET", "PUT"].map(|method| format!("{method} {KEY}"));
    for (line, header, problem) in [
        (&*format!("{get}?r=4"), "Accept: */*", "400 BadQuorum"),
        (&format!("{get}?quorum=1"), "Accept: */*", "400 BadRequest"),
        (&put, "Cartwheel-Context: AAAA", "400 BadContext"),
        (&put, "Content-Length: 99999999", "413 BodyTooLarge"),
        (&put, "If-Match: unquoted", "400 BadRequest"),
        (&put, "Origin: http://other.test", "403 ForeignOrigin"),
        (&get, "Sec-Fetch-Site: same-site", "403 ForeignOrigin"),
        (&get, "Host: other.test", "403 ForeignHost"),
        ("GET /v1/buckets/none/keys/a", "Accept: */*", "404 UnknownBucket"),
        ("POST /api/v1/cluster/cancel", "Content-Type: text/plain", "415 NotJson"),
        ("PATCH /metrics", "Accept: */*", "405 WrongMethod"),
    ] {
        let reply = http(line, &[header], "").await;
        assert!(reply.status >= 400, "{line} with {header} was served");
        assert_eq!(reply.problem(), problem, "{line}");
    }

    let json = ["Content-Type: application/json"];
    for dots in [r#"{"name":"."}"#, r#"{"name":".."}"#] {
        assert_eq!(http("POST /api/v1/buckets", &json, dots).await.status, 400);
    }
    let created = http("POST /api/v1/buckets", &json, r#"{"name":"cache","w":"all","conflict":"lww"}"#).await;
    assert_eq!(created.json()["bucket"]["w"], 3);
    let fixed = http("POST /api/v1/buckets/cache/update", &json, r#"{"n":2}"#).await;
    assert_eq!(fixed.problem(), "400 BadRequest");
    assert!(String::from_utf8_lossy(&fixed.body).contains("`n` follows the replication"));
    for value in ["z", "a", "m", "b"] {
        http("PUT /v1/buckets/cache/keys/k", &["Cartwheel-Time: arrival"], value).await;
        assert_eq!(http("GET /v1/buckets/cache/keys/k", &[], "").await.body, value.as_bytes());
    }
}

#[tokio::test]
async fn a_stop_is_safe_only_while_the_other_nodes_are_up() {
    let mut cluster = Cluster::start().await;
    let (endpoint, address) = (cluster.endpoint(1), address_of(&cluster.endpoint(1)));
    let get = async |path: &str| send(&TcpConnect, &address, &format!("GET {path}"), &[], b"").await;
    let check = ["health", "--safe-to-stop", "1", "--endpoint", &endpoint];
    eventually(async || (get("/health/safe-to-stop").await.status == 200).then_some(())).await;

    cluster.kill(3).await;
    assert_eq!(get("/health/safe-to-stop").await.status, 503);
    assert_eq!(get("/health/cluster").await.json()["verdict"], "degraded");
    let refused = run(&check).await;
    assert!(refused.code == Some(3) && refused.stdout.contains("node-3"), "{refused:?}");
    let unavailable = get("/v1/buckets/default/keys/k?r=all&strict=true").await;
    assert_eq!((unavailable.status, unavailable.header("retry-after")), (503, "1"));

    cluster.start_node(3);
    assert_eq!(run(&[&check[..], &["--wait"]].concat()).await.ok(), "node-1 is safe to stop\n");
}

#[tokio::test]
async fn no_stop_is_safe_before_the_stores_of_a_new_cluster_are_known_to_be_complete() {
    let mut cluster = Cluster::planned();
    for node in 1..=2 {
        cluster.start_node(node);
        cluster.serves(node).await;
    }
    let (endpoint, client) = (cluster.endpoint(1), cluster.client_of(1).await);
    let health = async || run(&["health", "--endpoint", &endpoint]).await.stdout;
    eventually(async || {
        let health = health().await;
        (health.starts_with("degraded") && !health.contains("rebuilt")).then_some(())
    })
    .await;
    // Node 3 could connect with records and stop at once, and the others would refuse reads until its return.
    let check = ["health", "--safe-to-stop", "3", "--endpoint", &endpoint];
    assert_eq!(run(&check).await.code, Some(3));

    cluster.start_node(3);
    eventually(async || health().await.starts_with("healthy").then_some(())).await;
    assert!(!client.repair().await.unwrap().is_rebuilding);
    run(&check).await.ok();
}

#[tokio::test]
async fn a_write_to_an_unknown_bucket_waits_for_the_peers_only_until_its_timeout() {
    let cluster = Cluster::start().await;
    let address = address_of(&cluster.endpoint(1));
    cluster.freeze(2).await;
    cluster.freeze(3).await;
    let put = "PUT /v1/buckets/none/keys/a?timeout_ms=50";
    let reply = send(&TcpConnect, &address, put, &[], b"").await;
    assert_eq!(reply.problem(), "503 NotServing");
    assert!(reply.json()["detail"].to_string().contains("could not check"));
}
