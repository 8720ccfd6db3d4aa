//! A cluster that `dev` runs, and that `dev add` and `dev remove` change.

use crate::cluster::directory;
use crate::command::run;
use crate::dev::{Dev, interrupt, wait_until_gone};
use crate::ports;

#[tokio::test]
async fn a_one_node_dev_cluster_grows_and_restarts_with_its_added_nodes() {
    let place = directory();
    let data = place.path().join("cluster");
    let port = ports::block(5);
    let quick = ["--nodes", "1", "--set", "gossip.round_ms=100"];
    let dev = Dev::start_with(&data, port, &quick).await;
    let (first, second) = (dev.endpoints(), format!("127.0.0.1:{}", port + 10));
    let put = ["put", "default", "k", "v", "--endpoint", &first];
    run(&put).await.ok();

    let data_dir = data.to_str().unwrap();
    run(&["dev", "add", "--data", data_dir]).await.ok();
    let get = ["get", "default", "k", "-r", "2", "--endpoint", &second];
    assert_eq!(run(&get).await.ok().trim_end(), "v");
    let refused = run(&["dev", "remove", "1", "--data", data_dir]).await;
    let refused = refused.failed(3);
    assert!(refused.contains("the bucket default needs 3"), "{refused}");

    let process_ids = dev.process_ids();
    interrupt(&dev.process).await;
    assert_eq!(dev.ended().await, Some(0));
    wait_until_gone(&process_ids).await;
    let refused = run(&["dev", "add", "--data", data_dir]).await;
    let refused = refused.failed(3);
    assert!(refused.contains("no `cartwheel dev` runs on"), "{refused}");
    let again = Dev::start_with(&data, port, &["--set", "gossip.round_ms=100"]).await;
    assert_eq!(again.process_ids().len(), 2);
    assert_eq!(run(&get).await.ok().trim_end(), "v");

    for change in [&["add"][..], &["add"], &["remove", "node-1"], &["add"]] {
        run(&[&["dev"], change, &["--data", data_dir]].concat()).await.ok();
    }
    assert_eq!(run(&get).await.ok().trim_end(), "v");
    interrupt(&again.process).await;
    assert_eq!(again.ended().await, Some(0));
}
