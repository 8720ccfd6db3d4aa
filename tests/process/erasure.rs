//! `cartwheel erase`, checked by a search of the nodes' files.

use std::fs;

use cartwheel::bucket::Bucket;
use cartwheel::version::ConflictRule;
use rand::RngExt;

use crate::backup::on;
use crate::cluster::Cluster;

const FAST_GC: [&str; 6] =
    ["--set", "repair.interval_ms=200", "--set", "repair.max_write_age_ms=3000", "--set", "ring.partitions=8"];

/// Random bytes, which compression leaves as they are.
fn secret(len: usize) -> Vec<u8> {
    (0..len).map(|_| rand::rng().random()).collect()
}

/// The nodes with a file that has the first bytes of a value.
fn holders(cluster: &Cluster, value: &[u8]) -> Vec<u16> {
    let holds = |node: &u16| {
        let files = walkdir::WalkDir::new(cluster.data_dir(*node)).into_iter().flatten();
        let files = files.filter(|file| file.file_name() != "cartwheel.ballast");
        files
            .filter_map(|file| fs::read(file.path()).ok())
            .any(|bytes| bytes.windows(32).any(|own| *own == value[..32]))
    };
    (1..=3).filter(holds).collect()
}

#[tokio::test]
async fn no_file_has_a_deleted_or_replaced_value_after_an_erasure_which_waits_for_a_down_node() {
    let mut cluster = Cluster::planned();
    (1..=3).for_each(|node| cluster.start_node_with(node, &FAST_GC));
    cluster.all_serve().await;
    assert!(on(&cluster, &["erase", "--status"]).await.json()["before_ms"].is_null());
    let client = cluster.client_of(1).await;
    let policy = |name: &str| Bucket { name: name.to_owned(), ..Bucket::default_bucket(3) };
    client.create_bucket(Bucket { conflict: ConflictRule::Linearizable, ..policy("registers") }).await.unwrap();
    client.create_bucket(policy("dropped")).await.unwrap();
    let [default, registers, dropped] = ["default", "registers", "dropped"].map(|name| client.bucket(name));
    let [small, large, replaced, in_register, in_dropped, kept, kept_large] =
        [100, 20_000, 100, 100, 100, 100, 20_000].map(secret);
    for (key, value) in
        [("small", &small), ("large", &large), ("replaced", &replaced), ("kept", &kept), ("kept large", &kept_large)]
    {
        default.put(key, value.clone()).w(3).await.unwrap();
    }
    registers.put("key", in_register.clone()).await.unwrap();
    dropped.put("key", in_dropped.clone()).w(3).await.unwrap();
    // A start moves the values from the log into tables and blob files.
    cluster.kill_all().await;
    (1..=2).for_each(|node| cluster.start_node_with(node, &FAST_GC));
    for node in 1..=2 {
        cluster.serves(node).await;
    }
    for key in ["small", "large"] {
        default.delete(key).context(default.get(key).await.unwrap().context).await.unwrap();
    }
    default.put("replaced", "new").context(default.get("replaced").await.unwrap().context).await.unwrap();
    registers.delete("key").await.unwrap();
    client.force_delete_bucket("dropped").await.unwrap();
    let erased = [small, large, replaced, in_register, in_dropped];
    assert!(erased.iter().all(|value| !holders(&cluster, value).is_empty()), "the search must find a value");

    let requested = on(&cluster, &["erase"]).await.json();
    assert_eq!(requested["is_complete"], false);
    assert!(requested["nodes"][2]["waits_for"].as_str().unwrap().contains("seems to be down"), "{requested}");
    cluster.start_node_with(3, &FAST_GC);
    let ended = on(&cluster, &["erase", "--status", "--wait"]).await.json();
    assert_eq!((&ended["is_complete"], &ended["before_ms"]), (&true.into(), &requested["before_ms"]));
    for (number, value) in erased.iter().enumerate() {
        assert_eq!(holders(&cluster, value), [0; 0], "value {number}");
    }
    for (key, value) in [("kept", kept), ("kept large", kept_large)] {
        assert_eq!(holders(&cluster, &value), [1, 2, 3]);
        assert_eq!(default.get(key).r(3).await.unwrap().values[0].bytes, value);
    }
}
