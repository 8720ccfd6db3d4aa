//! The disk of a node that never starts again, with writes that no other node has.

use cartwheel_client::{Bucket, Client};

use crate::cluster::Cluster;
use crate::command::run;
use crate::force_remove::run_once_down;

async fn replace(client: &Client, keys: &[(&str, &str)], value: &'static str, copies: u8) {
    for (bucket, key) in keys {
        let bucket = client.bucket(bucket);
        let context = bucket.get(*key).r(copies).await.unwrap().context;
        let put = bucket.put(*key, value).context(context).content_type("text/plain");
        put.w(copies).await.unwrap();
    }
}

async fn values(bucket: Bucket, key: &str) -> String {
    let mut found = bucket.get(key).await.unwrap().values;
    assert!(found.iter().all(|value| value.attributes.content_type == "text/plain"));
    found.sort_by_key(|value| value.bytes.clone());
    Vec::from_iter(found.iter().map(|value| String::from_utf8_lossy(&value.bytes))).join(" ")
}

/// Bucket, key, and its values after the salvage.
const KEYS: [(&str, &str, &str); 7] = [
    ("default", "same", "old"),
    ("default", "deleted", ""),
    ("default", "replaced", "new"),
    ("default", "both", "lost new"),
    ("latest", "both", "new"),
    ("latest", "alone", "lost"),
    ("default", "alone", "lost"),
];

/// All nodes write, then node 3 alone, then the others without it.
async fn diverge(cluster: &mut Cluster) -> Client {
    let keys = KEYS.map(|(bucket, key, _)| (bucket, key));
    run(&["bucket", "create", "latest", "--conflict", "lww", "--endpoint", &cluster.endpoint(3)]).await.ok();
    let third = cluster.client_of(3).await;
    replace(&third, &keys[..6], "old", 3).await;
    cluster.kill(1).await;
    cluster.kill(2).await;
    replace(&third, &keys[3..], "lost", 1).await;
    cluster.kill(3).await;
    for node in [1, 2] {
        cluster.start_node_with(node, &["--set", "gossip.round_ms=100"]);
        cluster.serves(node).await;
    }
    let client = cluster.client_of(2).await;
    replace(&client, &keys[2..5], "new", 2).await;
    let context = client.bucket("default").get("deleted").await.unwrap().context;
    client.bucket("default").delete("deleted").context(context).await.unwrap();
    client
}

#[tokio::test]
async fn a_salvage_writes_each_value_that_the_cluster_lacks_once() {
    let mut cluster = Cluster::start().await;
    let (config, endpoint) = (cluster.config(3).display().to_string(), cluster.endpoint(2));
    let salvage =
        async |more: &[&str]| run(&[&["salvage", "--config", &config, "--endpoint", &endpoint], more].concat()).await;
    assert!(salvage(&[]).await.failed(3).contains("its node is running"));
    let client = diverge(&mut cluster).await;
    assert!(salvage(&["--write"]).await.failed(3).contains("was not force-removed"));
    cluster.start_new_node(None);
    cluster.serves(4).await;
    run_once_down(&["cluster", "replace", "--lost", "3", "4", "--endpoint", &endpoint]).await.ok();
    run(&["cluster", "commit", "--wait", "--endpoint", &endpoint]).await.ok();

    assert_eq!(salvage(&["default", "--prefix", "b"]).await.ok(), "default\tboth\t1 present, 1 missing, 0 written\n");
    assert_eq!(salvage(&["--write"]).await.ok().matches("1 written").count(), 3);
    assert_eq!(salvage(&["--write"]).await.ok(), "latest\tboth\t1 present, 1 missing but older, 0 written\n");
    for (bucket, key, expected) in KEYS {
        assert_eq!(values(client.bucket(bucket), key).await, expected, "{bucket} {key}");
    }
}
