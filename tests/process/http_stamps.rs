//! HTTP writes to a last-writer-wins bucket: a delayed write must not replace a later write.

use std::time::Duration;

use cartwheel_client::{Connect, TcpConnect, Tls};
use tokio::io::AsyncWriteExt;

use crate::cluster::Cluster;
use crate::http::{Reply, address_of, send};
use crate::secure::{Secure, eventually};

const KEY: &str = "/v1/buckets/cache/keys/k";
const ARRIVAL: &str = "Cartwheel-Time: arrival";

/// A cluster with the last-writer-wins bucket `cache`.
struct Cache<'a, C>(&'a Cluster, C);

impl<'a, C: Connect> Cache<'a, C> {
    async fn create(cluster: &'a Cluster, connect: C) -> Self {
        let cache = Self(cluster, connect);
        let (json, policy) = (["Content-Type: application/json"], r#"{"name":"cache","conflict":"lww"}"#);
        cache.send(1, "POST /api/v1/buckets", &json, policy).await;
        for node in 1..=3 {
            eventually(async || (cache.put(node, &[ARRIVAL], "first").await.status == 204).then_some(())).await;
        }
        cache
    }

    async fn send(&self, node: u16, line: &str, headers: &[&str], body: &str) -> Reply {
        let address = address_of(&self.0.endpoint(node));
        send(&self.1, &address, line, headers, body.as_bytes()).await
    }

    async fn put(&self, node: u16, headers: &[&str], value: &str) -> Reply {
        self.send(node, &format!("PUT {KEY}"), headers, value).await
    }

    async fn get(&self) -> Reply {
        self.send(1, &format!("GET {KEY}"), &[], "").await
    }

    /// The header of a timestamp that is this far from the cluster time.
    async fn stamp(&self, offset_ms: i64) -> String {
        let now: i64 = self.get().await.header("cartwheel-time").parse().unwrap();
        format!("Cartwheel-Time: {}", now + offset_ms)
    }

    /// A client gives up on a put to a frozen node, and writes a later value at another node.
    async fn check_abandoned_write(&self) {
        let mut streams = self.1.connect(&address_of(&self.0.endpoint(3))).await.unwrap();
        self.0.freeze(3).await;
        let put = format!("PUT {KEY} HTTP/1.1\r\nHost: localhost\r\n{ARRIVAL}\r\nContent-Length: 9\r\n\r\nabandoned");
        // hyper often notices the close by itself, but never behind the bytes of a second request.
        streams.write.write_all(put.repeat(2).as_bytes()).await.unwrap();
        streams.write.flush().await.unwrap();
        // Like most clients after a timeout, this one sends no closing alert of TLS.
        drop(streams);
        eventually(async || (self.put(1, &[ARRIVAL], "later").await.status == 204).then_some(())).await;
        self.0.signal(3, "CONT").await;
        self.send(3, "GET /health/live", &[], "").await;
        // No event shows that a write is not applied, so watch for a while.
        for _ in 0..20 {
            assert_eq!(String::from_utf8_lossy(&self.get().await.body), "later");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

#[tokio::test]
async fn an_abandoned_write_does_not_replace_a_later_one() {
    let cluster = Cluster::start().await;
    let cache = Cache::create(&cluster, TcpConnect).await;
    cache.check_abandoned_write().await;
}

#[tokio::test]
async fn an_abandoned_write_over_tls_does_not_replace_a_later_one() {
    let secure = Secure::start().await;
    let admin = Tls::from_directory(secure.path("admin")).unwrap();
    let cache = Cache::create(&secure.cluster, admin).await;
    cache.check_abandoned_write().await;
}

#[tokio::test]
async fn a_write_keeps_the_timestamp_of_its_client() {
    let cluster = Cluster::start().await;
    let cache = Cache::create(&cluster, TcpConnect).await;
    let (early, id) = (cache.stamp(-100).await, "Idempotency-Key: one");
    cache.put(1, &[ARRIVAL], "later").await;
    let delayed = cache.put(2, &[&early, id], "delayed").await;
    assert_eq!(delayed.problem(), "409 Outranked");
    assert_eq!(cache.get().await.body, b"later");

    let again = cache.put(2, &[&cache.stamp(100).await, id], "delayed").await;
    assert_eq!(again.status, 204);
    assert_eq!(cache.get().await.body, b"delayed");
    for offset_ms in [-600_000, 600_000] {
        let wrong = cache.put(1, &[&cache.stamp(offset_ms).await], "x").await;
        assert_eq!(wrong.problem(), "400 WrongStamp");
        assert!(wrong.header("cartwheel-time").parse::<u64>().is_ok());
    }
    let garbled = cache.put(1, &["Cartwheel-Time: noon"], "x").await;
    assert_eq!(garbled.problem(), "400 BadRequest");
}

#[tokio::test]
async fn a_put_with_an_idempotency_key_wins_over_an_earlier_put_by_a_fast_clock() {
    let cluster = Cluster::start().await;
    let cache = Cache::create(&cluster, TcpConnect).await;
    let fast = cache.put(1, &[&cache.stamp(400).await], "earlier").await;
    let keyed = cache.put(1, &[ARRIVAL, "Idempotency-Key: one"], "later").await;
    assert_eq!((fast.status, keyed.status), (204, 204));
    assert_eq!(cache.get().await.body, b"later");
}

#[tokio::test]
async fn a_write_without_a_time_is_refused_unless_it_has_if_match() {
    let cluster = Cluster::start().await;
    let cache = Cache::create(&cluster, TcpConnect).await;
    let put = cache.put(1, &[], "delayed").await;
    let delete = cache.send(1, &format!("DELETE {KEY}"), &[], "").await;
    let create = cache.put(1, &["If-None-Match: *"], "delayed").await;
    assert_eq!([put.problem(), delete.problem(), create.problem()], ["428 TimeRequired"; 3]);
    let read = cache.get().await;
    assert_eq!(read.body, b"first");

    let condition = format!("If-Match: {}", read.header("etag"));
    assert_eq!(cache.put(1, &[&condition], "second").await.status, 204);
    assert_eq!(cache.put(1, &[&condition], "delayed").await.status, 412);
}

#[tokio::test]
async fn a_truncation_is_no_client_error_for_a_write_that_the_node_stamps() {
    let cluster = Cluster::start().await;
    let cache = Cache::create(&cluster, TcpConnect).await;
    let (client, truncations) = (cluster.client().await, std::cell::Cell::new(0));
    let truncate = async {
        while truncations.get() < 20 {
            client.truncate_bucket("cache").await.unwrap();
            truncations.set(truncations.get() + 1);
        }
    };
    let write = async |node| {
        while truncations.get() < 20 {
            let put = cache.put(node, &[ARRIVAL], "value").await;
            let body = String::from_utf8_lossy(&put.body);
            std::assert_matches!(put.status, 204 | 503, "{body}");
        }
    };
    let writers = futures::future::join_all((0..24).map(|writer| write(1 + writer % 3)));
    futures::join!(truncate, writers);
}
