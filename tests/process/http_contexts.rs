//! Contexts and entity tags in HTTP headers, as proxies limit and change them.

use cartwheel_client::TcpConnect;

use crate::backup::{on, start};
use crate::cluster::Cluster;
use crate::http::{Reply, address_of, send};
use crate::secure::eventually;

const CART: &str = "/v1/buckets/default/keys/cart";

async fn request(cluster: &Cluster, method: &str, path: &str, header: &str, body: &str) -> Reply {
    let headers =
        Vec::from_iter([header, "Content-Type: application/json"].into_iter().filter(|header| !header.is_empty()));
    let reply =
        send(&TcpConnect, &address_of(&cluster.endpoint(1)), &format!("{method} {path}"), &headers, body.as_bytes())
            .await;
    assert!(reply.head.len() < 2048, "{}", reply.head);
    reply
}

#[tokio::test]
async fn conditional_requests_work_behind_a_compressing_proxy() {
    let cluster = start(1, 4).await;
    let status = async |method, header: &str| request(&cluster, method, CART, header, "").await.status;
    assert_eq!((status("PUT", "If-Match: *").await, status("PUT", "").await), (412, 204));
    for changed in [r#"W/"TAG""#, r#""TAG-gzip""#] {
        let read = request(&cluster, "GET", CART, "", "").await;
        let tag = changed.replace("TAG", read.header("etag").trim_matches('"'));
        let (if_none_match, if_match) = (format!("If-None-Match: \"x\", {tag}"), format!("If-Match: {tag}"));
        assert_eq!(status("GET", &if_none_match).await, 304);
        assert_eq!((status("PUT", &if_match).await, status("PUT", &if_match).await), (204, 412));
        assert_eq!(status("GET", &if_none_match).await, 200);
    }
    // The dedup ids of replaced values make the context long, and differ between reads.
    for _ in 0..12 {
        let read = request(&cluster, "GET", CART, "", "").await;
        assert!(!read.header("etag").contains('~'));
        assert_eq!(status("PUT", &format!("If-Match: {}", read.header("etag"))).await, 204);
    }
    assert_eq!(status("PUT", "If-Match: *\r\nIdempotency-Key: 1").await, 400);
    assert_eq!((status("PUT", "").await, status("GET", "").await), (204, 300));
    assert_eq!((status("PUT", "If-Match: *").await, status("GET", "").await), (204, 200));
    assert_eq!((status("DELETE", "If-Match: *").await, status("GET", "").await), (204, 404));
}

#[tokio::test]
async fn chained_puts_beside_a_sibling_keep_the_headers_short_and_replace_each_other() {
    let cluster = start(1, 4).await;
    request(&cluster, "PUT", CART, "", "sibling").await;
    let mut header = String::new();
    for _ in 0..300 {
        let reply = request(&cluster, "PUT", CART, &header, "chained").await;
        assert!(reply.header("etag").len() <= 130);
        header = format!("Cartwheel-Context: {}", reply.header("cartwheel-context"));
    }
    assert_eq!(request(&cluster, "GET", CART, "", "").await.json()["values"].as_array().unwrap().len(), 2);
}

#[tokio::test]
async fn a_long_context_is_a_digest_that_works_while_the_key_is_unchanged() {
    const VIEWS: &str = "/v1/buckets/views/keys/page";
    let mut cluster = start(1, 4).await;
    on(&cluster, &["bucket", "create", "views", "--type", "counter"]).await.ok();
    let mut context = String::new();
    // Each start adds an origin to the counter; without GC none is folded.
    on(&cluster, &["jobs", "pause", "gc"]).await.ok();
    while !context.starts_with('~') {
        cluster.kill(1).await;
        cluster.start_node_with(1, &["--set", "ring.partitions=4"]);
        cluster.serves(1).await;
        let increment = async || request(&cluster, "POST", VIEWS, "", r#"{"increment":1}"#).await.status;
        eventually(async || (increment().await == 200).then_some(())).await;
        context = request(&cluster, "GET", VIEWS, "", "").await.header("cartwheel-context").to_owned();
    }
    let delete =
        async |context: &str| request(&cluster, "DELETE", VIEWS, &format!("Cartwheel-Context: {context}"), "").await;
    request(&cluster, "POST", VIEWS, "", r#"{"increment":1}"#).await;
    assert_eq!(delete(&context).await.problem(), "409 ContextOutdated");
    assert_eq!(delete(request(&cluster, "GET", VIEWS, "", "").await.header("cartwheel-context")).await.status, 204);
    assert_eq!(request(&cluster, "GET", VIEWS, "", "").await.status, 404);
}
