//! Settings that are fixed when a cluster is created, given another value afterwards.

use std::fs;
use std::time::{Duration, Instant};

use tokio::time::sleep;

use crate::cluster::{Cluster, directory};
use crate::command::{Ended, run};
use crate::dev::{Dev, interrupt, wait_until_gone};
use crate::ports;

const PATIENCE: Duration = Duration::from_secs(60);

async fn stop(dev: Dev) {
    let process_ids = dev.process_ids();
    interrupt(&dev.process).await;
    assert_eq!(dev.ended().await, Some(0));
    wait_until_gone(&process_ids).await;
}

/// With 128 partitions the nodes would look for the key in the wrong place and not find it.
#[tokio::test]
async fn a_dev_cluster_does_not_start_with_another_number_of_partitions() {
    let data = directory();
    let port = ports::block(3);
    let dev = Dev::start(data.path(), port).await;
    let endpoints = dev.endpoints();
    let put = ["put", "default", "k", "v", "--endpoint", &endpoints];
    run(&put).await.ok();
    stop(dev).await;

    let (data_dir, port_number) = (data.path().to_str().unwrap(), port.to_string());
    let dev = ["dev", "--data", data_dir, "--port", &port_number];
    let other = ["--set", "ring.partitions=128"];
    let error = run(&[&dev[..], &other].concat()).await.failed(3);
    assert!(error.contains("was created with ring.partitions = 256, not 128"), "{error}");

    let dev = Dev::start(data.path(), port).await;
    let get = ["get", "default", "k", "--endpoint", &endpoints];
    assert_eq!(run(&get).await.ok().trim_end(), "v");
    stop(dev).await;
}

#[tokio::test]
async fn a_store_is_not_opened_with_other_members_another_secret_or_in_memory() {
    let mut cluster = Cluster::planned();
    cluster.start_node(1);
    cluster.serves(1).await;
    cluster.kill(1).await;
    let config = cluster.config(1);
    let config = config.to_str().unwrap();
    let serve = async |more: &[&str]| -> Ended {
        let words = ["serve", "--config", config];
        run(&[&words[..], more].concat()).await
    };

    let secret = "cluster.secret=000102030405060708090a0b0c0d0e0f";
    let error = serve(&["--set", secret]).await.failed(3);
    assert!(error.contains("a cluster.secret with the digest"), "{error}");
    let error = serve(&["--set", "storage.kind=memory"]).await.failed(3);
    assert!(error.contains("holds a store on disk"), "{error}");

    let text = fs::read_to_string(config).unwrap();
    fs::write(config, text.replace("{ id = 3,", "{ id = 4,")).unwrap();
    let error = serve(&[]).await.failed(3);
    assert!(error.contains("the ids 1, 2, 3, not 1, 2, 4"), "{error}");
}

#[tokio::test]
async fn a_node_with_another_number_of_partitions_is_refused_by_its_peers() {
    let mut cluster = Cluster::start().await;
    cluster.kill(3).await;
    let other = ["env", "CARTWHEEL_RING__PARTITIONS=128"].map(str::to_owned);
    let empty = directory();
    cluster.start_node_behind(3, &other, empty.path());
    let refusal = "the peer has ring.partitions = 256, not 128";
    let began = Instant::now();
    while !cluster.logged(3).contains(refusal) {
        assert!(began.elapsed() < PATIENCE, "{}", cluster.logged(3));
        sleep(Duration::from_millis(50)).await;
    }
    cluster.serves(3).await;
    let refused = cluster.client_of(3).await.bucket("default");
    let refused = refused.put("k", "through the refused node").send().await;
    assert!(refused.is_err(), "{refused:?}");
    let others = cluster.client_of(1).await.bucket("default");
    others.put("k", "v").send().await.unwrap();
}
