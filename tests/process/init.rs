//! The files of a new cluster.

use std::fs;

use cartwheel::config::Config;
use cartwheel::message::hello::PROTOCOL_VERSIONS;

use crate::cluster::{Cluster, directory};
use crate::command::{Ended, program, run};

#[tokio::test]
async fn cluster_init_writes_working_configurations_and_overwrites_no_file() {
    let mut cluster = Cluster::planned();
    let (dir, members) = (cluster.data.path().display().to_string(), cluster.endpoints());
    let init = async |members: &str| run(&["cluster", "init", "--dir", &dir, members]).await;
    assert!(init(&members).await.failed(3).contains("it exists"));
    (1..=3).for_each(|node| fs::remove_file(cluster.config(node)).unwrap());
    for wrong in ["127.0.0.1:7400,127.0.0.1:7401", "127.0.0.1:65535", "10.0.0.1:7400"] {
        init(wrong).await.failed(2);
    }

    init(&members).await.ok();
    for node in 1..=3 {
        let data = cluster.data_dir(node).display().to_string();
        cluster.start_node_with(node, &["--data", &data]);
    }
    cluster.all_serve().await;
    run(&["repair", "now", "--wait", "--endpoint", &members]).await.ok();

    let add = async |node| {
        run(&["cluster", "add-node", &cluster.endpoint(node), "--dir", &dir, "--endpoint", &members]).await
    };
    add(2).await.failed(2);
    assert!(add(4).await.ok().contains("cluster join 4"));
    assert!(add(5).await.ok().contains("cluster join 5"));
    cluster.start_node(4);
    cluster.serves(4).await;
    run(&["put", "default", "key", "value", "--endpoint", &cluster.endpoint(4)]).await.ok();
    for node in [1, 4] {
        let status = run(&["cluster", "status", "-o", "json", "--endpoint", &cluster.endpoint(node)]).await.json();
        assert_eq!(status["version"], PROTOCOL_VERSIONS.max, "at node {node}");
    }
}

#[tokio::test]
async fn the_data_directory_of_init_does_not_depend_on_the_working_directory() {
    let place = directory();
    let mut init = program();
    init.args(["cluster", "init", "127.0.0.1:7400"]);
    init.current_dir(place.path());
    Ended::from(init.output().await.unwrap()).ok();
    let text = fs::read_to_string(place.path().join("node-1.toml")).unwrap();
    let data = Config::from_toml(&text).unwrap().node.data_dir;
    assert!(data.starts_with('/'), "{data}");
}

#[tokio::test]
async fn init_chooses_the_partitions_for_the_expected_nodes() {
    for (nodes, partitions) in [("3", 256), ("32", 256), ("33", 512), ("300", 4096)] {
        let place = directory();
        let dir = place.path().display().to_string();
        run(&["cluster", "init", "--dir", &dir, "--expected-nodes", nodes, "127.0.0.1:7400"]).await.ok();
        let text = fs::read_to_string(place.path().join("node-1.toml")).unwrap();
        assert_eq!(Config::from_toml(&text).unwrap().ring.partitions, partitions);
    }
}

#[tokio::test]
async fn a_sole_founder_needs_bootstrap_at_its_first_start_and_only_then() {
    let mut cluster = Cluster::planned();
    let dir = cluster.data.path().display().to_string();
    let config = cluster.config(1).display().to_string();
    fs::remove_file(&config).unwrap();
    let advice = run(&["cluster", "init", "--dir", &dir, &cluster.endpoint(1)]).await.ok();
    assert!(advice.contains("--bootstrap"), "{advice}");
    let refused = run(&["serve", "--config", &config]).await.failed(3);
    assert!(refused.contains("once with --bootstrap"), "{refused}");

    cluster.start_node_with(1, &["--bootstrap"]);
    cluster.serves(1).await;
    cluster.kill(1).await;
    let again = run(&["serve", "--config", &config, "--bootstrap"]).await;
    assert!(again.failed(3).contains("belongs to a cluster already"));
    cluster.start_node(1);
    cluster.serves(1).await;
}
