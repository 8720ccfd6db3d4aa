//! Export, import and salvage keep every attribute of a value, in every type of bucket.

use std::time::Duration;

use cartwheel_client::Client;
use tokio::time::sleep;

use crate::cluster::{Cluster, directory};
use crate::command::run;
use crate::force_remove::run_once_down;

const TYPES: [&str; 4] = ["bytes", "set", "counter", "map"];
const HOUR: Duration = Duration::from_secs(3600);

/// The time to live of the values that expire during a test.
const BRIEF: Duration = Duration::from_secs(3);

async fn on(endpoint: &str, words: &[&str]) -> String {
    run(&[words, &["--endpoint", endpoint]].concat()).await.ok()
}

/// Creates a bucket of each type, whose name ends with the type.
async fn create(endpoint: &str, prefix: &str, ttl: &str) {
    for kind in TYPES {
        on(endpoint, &["bucket", "create", &format!("{prefix}{kind}"), "--type", kind, "--ttl", ttl]).await;
    }
}

/// Writes a key of each type, to one owner at least.
async fn write(client: &Client, key: &str, ttl: Option<Duration>) {
    let put = client.bucket("bytes").put(key, "value").content_type("text/plain").metadata("by", "ann");
    ttl.map_or(put.clone().no_expiry(), |ttl| put.ttl(ttl)).w(1).await.unwrap();
    let add = client.bucket("set").set(key).add("milk");
    ttl.map_or(add.clone().no_expiry(), |ttl| add.ttl(ttl)).w(1).await.unwrap();
    let increment = client.bucket("counter").counter(key).add(7);
    ttl.map_or(increment.clone().no_expiry(), |ttl| increment.ttl(ttl)).w(1).await.unwrap();
    let update = client.bucket("map").map(key).update().increment("milk", 2).set("note", "fragile");
    ttl.map_or(update.clone().no_expiry(), |ttl| update.ttl(ttl)).w(1).await.unwrap();
}

async fn write_all(client: &Client) {
    write(client, "hour", Some(HOUR)).await;
    write(client, "never", None).await;
    write(client, "brief", Some(BRIEF)).await;
}

/// The values of a key in each type of bucket, with all that a read returns about them.
async fn read(client: &Client, prefix: &str, key: &str) -> Vec<cartwheel_client::Value> {
    let mut values = Vec::new();
    for kind in TYPES {
        values.extend(client.bucket(&format!("{prefix}{kind}")).get(key).r(1).await.unwrap().values);
    }
    values
}

#[tokio::test]
async fn an_export_and_an_import_keep_the_expiry_of_every_type() {
    let (cluster, place) = (Cluster::start().await, directory());
    let (client, endpoint) = (cluster.client_of(1).await, cluster.endpoint(1));
    create(&endpoint, "", "10m").await;
    write_all(&client).await;
    let path = |kind: &str, shape: &str| {
        let name = if shape == "tree" { kind.to_owned() } else { format!("{kind}.{shape}") };
        place.path().join(name).display().to_string()
    };
    for (kind, shape) in TYPES.into_iter().flat_map(|kind| [(kind, "jsonl"), (kind, "tree")]) {
        on(&endpoint, &["export", kind, &path(kind, shape)]).await;
    }
    sleep(BRIEF).await;
    for shape in ["jsonl", "tree"] {
        create(&endpoint, shape, "20m").await;
        for kind in TYPES {
            let words = ["import", &format!("{shape}{kind}"), &path(kind, shape), "-o", "json"];
            on(&endpoint, &words).await;
            assert!(on(&endpoint, &words).await.contains("\"unchanged\":2"));
        }
        assert_eq!(read(&client, shape, "brief").await, []);
        for key in ["hour", "never"] {
            let copies = read(&client, shape, key).await;
            assert_eq!(copies, read(&client, "", key).await);
            assert!(copies.len() == 5 && copies.iter().all(|copy| copy.expires.is_some() == (key == "hour")));
        }
    }
}

/// Starts the nodes 1 and 2, and replaces node 3 as lost.
async fn replace_node_3(cluster: &mut Cluster) {
    let endpoint = cluster.endpoint(2);
    for node in [1, 2] {
        cluster.start_node_with(node, &["--set", "gossip.round_ms=100"]);
        cluster.serves(node).await;
    }
    cluster.start_new_node(None);
    cluster.serves(4).await;
    run_once_down(&["cluster", "replace", "--lost", "3", "4", "--endpoint", &endpoint]).await.ok();
    on(&endpoint, &["cluster", "commit", "--wait"]).await;
}

#[tokio::test]
async fn a_salvage_keeps_the_expiry_of_every_type_and_skips_what_has_expired_or_was_truncated() {
    let mut cluster = Cluster::start().await;
    let (config, endpoint, lost) =
        (cluster.config(3).display().to_string(), cluster.endpoint(2), cluster.client_of(3).await);
    create(&cluster.endpoint(3), "", "10m").await;
    lost.bucket("counter").counter("shared").add(100).w(3).await.unwrap();
    cluster.kill(1).await;
    cluster.kill(2).await;
    write_all(&lost).await;
    lost.bucket("counter").counter("shared").add(20).w(1).await.unwrap();
    lost.bucket("default").put("truncated", "value").w(1).await.unwrap();
    let wanted = (read(&lost, "", "hour").await, read(&lost, "", "never").await);
    cluster.kill(3).await;
    replace_node_3(&mut cluster).await;
    let client = cluster.client_of(2).await;
    on(&endpoint, &["bucket", "truncate", "default", "--yes"]).await;
    client.bucket("counter").counter("shared").add(3).await.unwrap();
    sleep(BRIEF).await;

    let words = ["salvage", "--config", &config, "--write"];
    let report = on(&endpoint, &words).await;
    assert_eq!((report.matches("1 written").count(), report.matches("2 written").count()), (7, 2), "{report}");
    assert_eq!(on(&endpoint, &words).await, "");
    assert_eq!((read(&client, "", "hour").await, read(&client, "", "never").await), wanted);
    assert_eq!(read(&client, "", "brief").await, []);
    assert_eq!(client.bucket("counter").counter("shared").get().await.unwrap(), 123);
    assert!(client.bucket("default").get("truncated").await.unwrap().is_absent());
}
