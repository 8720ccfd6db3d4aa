//! Typed values, updates and streams of keys, through the Rust client.

use cartwheel_client::{BucketPolicy, Bytes, Conflict, Context, Error};
use futures::TryStreamExt;

use crate::cluster::Cluster;

#[tokio::test]
async fn an_update_merges_siblings_and_a_conflict_is_no_missing_key() {
    let cluster = Cluster::start().await;
    let client = cluster.client().await;
    let policy = BucketPolicy { name: "few".to_owned(), siblings_max: 2, ..BucketPolicy::default_bucket(3) };
    client.create_bucket(policy).await.unwrap();
    let (bytes, sums) = (client.bucket("few"), client.bucket("few").json::<u32>());
    let add =
        async |key: &'static str| sums.update(key, |all| all.into_iter().sum(), |sum| sum.unwrap_or(0) + 100).await;

    assert_eq!(sums.get("sum").await.unwrap().value(), Ok(None));
    for value in [1, 2] {
        sums.put("sum", &value, Context::default()).await.unwrap();
    }
    assert_eq!(sums.get("sum").await.unwrap().value(), Err(Conflict { siblings: 2 }));
    assert_eq!(add("sum").await.unwrap().value, 103);
    let stored = bytes.get("sum").await.unwrap();
    assert_eq!(stored.value().unwrap().unwrap(), "103");
    assert_eq!(stored.values[0].attributes.content_type, "application/json");

    bytes.put("text", "not a number").await.unwrap();
    std::assert_matches!(add("text").await, Err(Error::Codec { .. }));

    // Eight updates of one key at once exceed its limit of two siblings, and none is lost.
    let concat =
        |all: Vec<Bytes>| Bytes::from_iter(all.concat().into_iter().collect::<std::collections::BTreeSet<u8>>());
    let updates = (0..8)
        .map(|own| bytes.update("set", concat, move |set| [&set.unwrap_or_default()[..], &[own]].concat().into()));
    futures::future::try_join_all(updates).await.unwrap();
    let all = bytes.get("set").await.unwrap().values.into_iter().map(|value| value.bytes);
    assert_eq!(concat(all.collect()), [0, 1, 2, 3, 4, 5, 6, 7][..]);

    let mut keys: Vec<Bytes> = bytes.list().limit(1).keys().try_collect().await.unwrap();
    keys.sort();
    assert_eq!(keys, ["set", "sum", "text"]);
}
