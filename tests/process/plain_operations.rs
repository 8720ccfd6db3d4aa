//! The operations that need no context, and the results of writes: through the library, HTTP and the command line.

use std::time::Duration;

use cartwheel_client::RequestId;
use cartwheel_client::{BucketPolicy, Client, ConflictRule, Context, Error, RequestError, TcpConnect, ValueType};
use futures::future::try_join_all;

use crate::cluster::Cluster;
use crate::command::run;
use crate::http::{Reply, address_of, send};

const HOUR: Duration = Duration::from_secs(3600);

async fn start() -> (Cluster, Client) {
    let cluster = Cluster::start().await;
    let client = Client::from_url(&format!("cartwheel://{}?timeout=30s", cluster.endpoints())).await.unwrap();
    let named = |name: &str| BucketPolicy { name: name.to_owned(), ..BucketPolicy::default_bucket(3) };
    for policy in [
        BucketPolicy { value_type: ValueType::Set, ..named("sets") },
        BucketPolicy { value_type: ValueType::Counter, ..named("counters") },
        BucketPolicy { conflict: ConflictRule::Lww, stamp_on_arrival: true, ..named("cache") },
        BucketPolicy { strict: true, ..named("profiles") },
    ] {
        client.create_bucket(policy).await.unwrap();
    }
    (cluster, client)
}

#[tokio::test]
async fn replace_delete_and_expire_need_no_context_under_any_conflict_rule() {
    let (_cluster, client) = start().await;
    for bucket in ["default", "cache", "profiles"].map(|name| client.bucket(name)) {
        let value = async || bucket.get("key").await.unwrap().values.pop();
        for number in 0..=101 {
            bucket.replace("key", number.to_string()).content_type("text/plain").await.unwrap();
        }
        assert_eq!(bucket.get("key").await.unwrap().value().unwrap().unwrap(), "101");
        assert!(bucket.expire("key", HOUR).await.unwrap());
        let expiring = value().await.unwrap();
        assert!(expiring.expires.is_some() && expiring.attributes.content_type == "text/plain");
        bucket.update("key", |_| unreachable!(), |_| "changed".into()).await.unwrap();
        assert_eq!(value().await.unwrap().expires, expiring.expires, "an update keeps the expiry");
        assert!(bucket.persist("key").await.unwrap());
        assert_eq!(value().await.unwrap().expires, None);
        assert_eq!(bucket.delete("key").await.unwrap().found, 1);
        assert_eq!(bucket.delete("key").await.unwrap().found, 0);
        assert!(!bucket.expire("key", HOUR).await.unwrap());

        let written = bucket.put("other", "value").await.unwrap();
        assert_eq!(bucket.delete("other").context(&written.context).w(3).await.unwrap().found, 1);
        assert_eq!(bucket.delete("other").context(&written.context).await.unwrap().found, 0);
    }
    let bucket = client.bucket("default");
    try_join_all(["a", "b"].map(|value| bucket.put("siblings", value).send())).await.unwrap();
    std::assert_matches!(bucket.persist("siblings").await, Err(Error::Conflict(_)));
    let refused = bucket.delete("siblings").context(Context::default()).await.unwrap_err();
    assert_eq!(refused.refusal(), Some(&RequestError::ContextRequired));
}

#[tokio::test]
async fn conditional_updates_lose_no_change_and_no_refresh_undoes_a_conditional_delete() {
    let (_cluster, client) = start().await;
    let (bucket, stock) = (client.bucket("default"), client.bucket("default").json::<u32>().conditional());
    let twenty = async |_| {
        for _ in 0..20 {
            stock.update("stock", |_| unreachable!(), |count| count.unwrap_or(0) + 1).await?;
        }
        Ok::<_, Error>(())
    };
    try_join_all((0..6).map(twenty)).await.unwrap();
    assert_eq!(stock.get("stock").await.unwrap().values, [120]);
    for _ in 0..50 {
        bucket.replace("session", "ada").await.unwrap();
        futures::try_join!(bucket.expire("session", HOUR).send(), bucket.delete("session").if_unchanged().send())
            .unwrap();
        assert!(bucket.get("session").await.unwrap().is_absent());
    }
}

#[tokio::test]
async fn sets_and_counters_return_their_results() {
    let (_cluster, client) = start().await;
    let hits = client.bucket("counters").counter("hits");
    for total in 1..=50 {
        assert_eq!(hits.add(1).await.unwrap().total, total);
    }
    assert_eq!(client.bucket("counters").delete("hits").await.unwrap().found, 1);
    assert_eq!(hits.add(-2).await.unwrap().total, -2);

    let tags = client.bucket("sets").set("tags");
    assert_eq!(tags.add_all(["a", "b", "a"]).await.unwrap().found, 0);
    assert_eq!(tags.add_all(["b", "c"]).await.unwrap().found, 1);
    assert_eq!(tags.remove_all(["a", "c", "d"]).await.unwrap().found, 2);
    assert_eq!((tags.contains("a").await.unwrap(), tags.contains("b").await.unwrap()), (false, true));
    let numbers = |numbers: std::ops::Range<u32>| tags.add_all(numbers.map(|number| number.to_string()));
    std::assert_matches!(
        numbers(0..257).await.unwrap_err().refusal(),
        Some(RequestError::BatchTooLong { limit: 256, .. })
    );
    for first in [0, 250, 500] {
        numbers(first..first + 250).await.unwrap();
    }
    let full = numbers(750..1000).await.unwrap_err();
    std::assert_matches!(
        full.refusal(),
        Some(RequestError::SetFull { elements: 1001, elements_max: 1000, .. }),
        "{full}"
    );
    assert_eq!(client.bucket("sets").delete("tags").await.unwrap().found, 751, "a refused add adds nothing");
}

#[tokio::test]
async fn retries_are_deduplicated_after_the_removal_of_hundreds_of_elements() {
    let (cluster, _client) = start().await;
    let [first, second] =
        [cluster.client_of(1).await, cluster.client_of(2).await].map(|client| client.bucket("sets").set("key"));
    let elements = |add: u32| (200 * add..200 * (add + 1)).map(|number| number.to_string());
    let id = |number: u32| RequestId::new(number.into());
    for add in 0..2 {
        first.add_all(elements(add)).request_id(id(add)).w(3).await.unwrap();
        first.remove_all(elements(add)).w(3).await.unwrap();
    }
    first.add("x").w(3).await.unwrap();
    first.remove("x").request_id(id(2)).w(3).await.unwrap();
    first.add("x").w(3).await.unwrap();
    for add in 0..2 {
        second.add_all(elements(add)).request_id(id(add)).w(3).await.unwrap();
    }
    second.remove("x").request_id(id(2)).w(3).await.unwrap();
    assert_eq!(first.elements().await.unwrap(), ["x"]);
}

#[tokio::test]
async fn http_has_the_plain_operations() {
    let (cluster, _client) = start().await;
    let address = address_of(&cluster.endpoint(1));
    let with = async |line: &str, headers: &[&str], body: &str| -> Reply {
        send(
            &TcpConnect,
            &address,
            &line.replacen('/', "/v1/buckets/", 1).replace(':', "/keys/"),
            headers,
            body.as_bytes(),
        )
        .await
    };
    let post = async |path: &str, body: &str| {
        with(&format!("POST {path}"), &["Content-Type: application/json"], body).await.json().to_string()
    };
    for value in ["red", "blue"] {
        assert_eq!(with("PUT /default:k?replace=true", &[], value).await.status, 204);
        assert_eq!(with("PUT /cache:k", &[], value).await.status, 204);
    }
    for path in ["/default:k", "/cache:k"] {
        assert_eq!(post(path, r#"{"expire": "1h"}"#).await, r#"{"found":1}"#);
        let read = with(&format!("GET {path}"), &[], "").await;
        assert!(read.body == b"blue" && !read.header("cartwheel-expires-ms").is_empty());
        for found in ["1", "0"] {
            assert_eq!(with(&format!("DELETE {path}"), &[], "").await.header("cartwheel-found"), found);
        }
    }
    assert_eq!(with("DELETE /default:k", &["Cartwheel-Context: "], "").await.problem(), "428 ContextRequired");
    assert_eq!(with("PUT /default:k?replace=true", &["Idempotency-Key: 1"], "").await.problem(), "400 BadRequest");
    assert_eq!(with("PUT /default:k?replace=true", &["If-None-Match: *"], "").await.problem(), "400 BadRequest");
    let time = format!("Cartwheel-Time: {}", with("GET /cache:k", &[], "").await.header("cartwheel-time"));
    tokio::time::sleep(Duration::from_millis(5)).await;
    assert_eq!(with("PUT /cache:k", &[], "later").await.status, 204);
    assert_eq!(with("PUT /cache:k?replace=true", &[&time], "delayed").await.problem(), "409 Outranked");
    let json = ["Content-Type: application/json"];
    let upgrade = send(&TcpConnect, &address, "POST /api/v1/cluster/upgrade", &json, br#"{"dry_run": true}"#).await;
    assert_eq!(upgrade.problem(), "400 BadRequest");
    assert_eq!(post("/counters:k", r#"{"increment": 7}"#).await, r#"{"total":7}"#);
    assert_eq!(post("/sets:k", r#"{"add": ["a", "b"]}"#).await, r#"{"found":0}"#);
    assert_eq!(post("/sets:k", r#"{"remove": "a"}"#).await, r#"{"found":1}"#);
    assert_eq!(
        (with("GET /sets:k?element=a", &[], "").await.status, with("GET /sets:k?element=b", &[], "").await.status),
        (404, 200)
    );
}

#[tokio::test]
async fn the_command_line_has_the_plain_operations() {
    let (cluster, _client) = start().await;
    let on = async |line: &str| {
        run(&Vec::from_iter(format!("{line} --timeout 20s --endpoint {}", cluster.endpoints()).split(' '))).await
    };
    on("put default k red --replace").await.ok();
    on("put default k blue --replace").await.ok();
    on("expire default k 1h").await.ok();
    assert_eq!(on("get default k").await.ok(), "blue");
    on("expire default missing never").await.failed(1);
    assert_eq!(on("counter add counters k 7").await.ok().trim(), "7");
    assert_eq!(on("set add sets k a b -o json").await.json()["found"], 0);
    on("set contains sets k a").await.ok();
    on("set contains sets k c").await.failed(1);
    assert!(on("cluster upgrade").await.failed(2).contains("--yes"));
    on("cluster upgrade --yes").await.ok();
}
