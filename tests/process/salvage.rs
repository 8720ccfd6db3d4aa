//! The disk of a node that never starts again, with writes that no other node has.

use std::fs;

use cartwheel::config::Config;
use cartwheel::message::hello::{Hello, PROTOCOL_VERSIONS, PeerKind, RebuildState};
use cartwheel::message::{Message, encode};
use cartwheel::node::{IncarnationId, NodeId, StoreId};
use cartwheel::store::StoreAge;
use cartwheel::version::Generation;
use cartwheel_client::{Bucket, Client, TcpConnect};

use crate::cluster::Cluster;
use crate::command::run;
use crate::force_remove::run_once_down;
use crate::secure::Raw;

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
    run(&["bucket", "create", "truncated", "--linearizable", "--history", "1h", "--endpoint", &endpoint]).await.ok();
    cluster.client_of(3).await.bucket("truncated").put("key", "must not return").await.unwrap();
    let client = diverge(&mut cluster).await;
    assert!(salvage(&["--write"]).await.failed(3).contains("was not force-removed"));
    cluster.start_new_node(None);
    cluster.serves(4).await;
    run_once_down(&["cluster", "replace", "--lost", "3", "4", "--endpoint", &endpoint]).await.ok();
    run(&["cluster", "commit", "--wait", "--endpoint", &endpoint]).await.ok();
    client.truncate_bucket("truncated").await.unwrap();

    assert_eq!(salvage(&["default", "--prefix", "b"]).await.ok(), "default\tboth\t1 present, 1 missing, 0 written\n");
    assert_eq!(salvage(&["--write"]).await.ok().matches("1 written").count(), 3);
    assert_eq!(salvage(&["--write"]).await.ok(), "latest\tboth\t1 present, 1 missing but older, 0 written\n");
    for (bucket, key, expected) in KEYS {
        assert_eq!(values(client.bucket(bucket), key).await, expected, "{bucket} {key}");
    }
}

/// Greets node 3 as a node 1 that knows a later store of node 3. Real nodes take 360 restarts for ten generations.
async fn greet_from_generation_10(cluster: &Cluster) -> Raw {
    let config = Config::from_toml(&fs::read_to_string(cluster.config(1)).unwrap()).unwrap();
    let (store, incarnation) = (StoreId(1), IncarnationId(1));
    let peer_kind = PeerKind::Node {
        node: NodeId(1),
        store,
        incarnation,
        address: cluster.bridge(1),
        lane: 0,
        settings: config.fixed_settings(),
        state: RebuildState::Complete,
        remembered: Some(StoreAge { store, start: 1, incarnation, exchanges: 1 }),
        growth: None,
        generation: Generation(10),
    };
    let id = Some(config.cluster.id.0.to_be_bytes().to_vec());
    let hello = Hello { versions: PROTOCOL_VERSIONS, cluster: id, peer_kind, login: None };
    let mut raw = Raw::open(&TcpConnect, &cluster.bridge(3)).await;
    raw.send(Hello::KIND, encode(&hello)).await;
    raw
}

#[tokio::test]
async fn an_outdated_copy_is_refused_and_can_be_salvaged_after_the_rebuild() {
    let mut cluster = Cluster::start().await;
    cluster.kill_all().await;
    cluster.start_node(3);
    cluster.serves(3).await;
    replace(&cluster.client_of(3).await, &[("default", "alone")], "lost", 1).await;
    let _connection = greet_from_generation_10(&cluster).await;
    assert_ne!(cluster.ends(3).await, Some(0));
    assert!(cluster.logged(3).contains("an outdated copy: it has generation 0, and a peer has generation 10"));
    cluster.start_node(3);
    assert!(!cluster.serves_or_ends(3).await);

    let copy = cluster.data.path().join("copy");
    fs::rename(cluster.data_dir(3), &copy).unwrap();
    (1..=3).for_each(|node| cluster.start_node(node));
    cluster.all_serve().await;
    cluster.all_marked().await;
    let (config, copy, endpoint) = (cluster.config(3), copy.to_str().unwrap(), cluster.endpoint(2));
    let salvage = ["salvage", "--config", config.to_str().unwrap(), "--data", copy, "--write", "--endpoint", &endpoint];
    assert_eq!(run(&salvage).await.ok(), "default\talone\t0 present, 1 missing, 1 written\n");
    assert_eq!(values(cluster.client().await.bucket("default"), "alone").await, "lost");

    let mut own = Cluster::planned();
    fs::create_dir_all(own.data_dir(3)).unwrap();
    fs::rename(copy, own.data_dir(3)).unwrap();
    run(&["cluster", "reidentify", "--config", own.config(3).to_str().unwrap()]).await.ok();
    own.start_node(3);
    own.serves(3).await;
}
