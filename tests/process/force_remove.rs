//! Nodes of a local cluster are lost for good, and the others go on.

use std::time::Duration;

use tokio::process::Command;
use tokio::time::sleep;

use crate::cluster::directory;
use crate::command::{Ended, run};
use crate::dev::{Dev, interrupt, wait_until_gone};
use crate::ports;

/// Repeats a command until the nodes that it gives up count as down.
pub async fn run_once_down(words: &[&str]) -> Ended {
    loop {
        let ended = run(words).await;
        if !ended.stderr.contains("try again in") {
            return ended;
        }
        sleep(Duration::from_secs(1)).await;
    }
}

#[tokio::test]
async fn the_last_survivor_serves_after_force_removing_the_majority() {
    let place = directory();
    let data = place.path().join("cluster");
    let port = ports::block(3);
    let dev = Dev::start_with(&data, port, &["--set", "gossip.round_ms=100"]).await;
    let endpoint = format!("127.0.0.1:{port}");
    let on = ["--endpoint", &endpoint];
    let words = |words: &[&'static str]| [words, &on].concat();
    run(&words(&["put", "default", "k", "v"])).await.ok();

    for id in &dev.process_ids()[1..] {
        let id = id.to_string();
        let killed = Command::new("kill").args(["-9", &id]).status().await;
        assert!(killed.unwrap().success());
    }
    let bucket = run(&words(&["bucket", "create", "carts"])).await.failed(3);
    let few = "1 of 3 members can vote, and 2 have to";
    assert!(bucket.contains(few), "{bucket}");
    let one = run_once_down(&words(&["cluster", "commit", "--without", "2"])).await;
    let one = one.failed(3);
    assert!(one.contains("node-3 did not reply either"), "{one}");
    let plan = run_once_down(&words(&["cluster", "commit", "--without", "2", "3"])).await;
    assert!(plan.ok().contains("0 of 256 partition replicas move"));
    assert_eq!(run(&words(&["get", "default", "k"])).await.ok().trim_end(), "v");

    // `dev` asks for them once a second.
    while std::fs::read_to_string(data.join("nodes")).ok().as_deref() != Some("1") {
        sleep(Duration::from_millis(100)).await;
    }
    let process_ids = dev.process_ids();
    interrupt(&dev.process).await;
    assert_eq!(dev.ended().await, Some(0));
    wait_until_gone(&process_ids).await;
    let again = Dev::start_again(&data).await;
    assert_eq!(again.process_ids().len(), 1);
    assert_eq!(run(&words(&["get", "default", "k"])).await.ok().trim_end(), "v");
    interrupt(&again.process).await;
    assert_eq!(again.ended().await, Some(0));
}

#[tokio::test]
async fn force_removing_the_last_replicas_needs_a_flag_that_accepts_the_loss() {
    let place = directory();
    let (data, port) = (place.path().join("cluster"), ports::block(4));
    let quick = ["--nodes", "4", "--set", "gossip.round_ms=100"];
    let dev = Dev::start_with(&data, port, &quick).await;
    let endpoint = format!("127.0.0.1:{port}");
    let on = ["--endpoint", &endpoint];
    let words = |words: &[&'static str]| [words, &on].concat();
    run(&words(&["bucket", "create", "once", "--n", "1"])).await.ok();
    let (process_ids, remove) = (dev.process_ids(), words(&["cluster", "remove", "4"]));
    let last = process_ids[3].to_string();
    let killed = Command::new("kill").args(["-9", &last]).status().await;
    assert!(killed.unwrap().success());

    let refused = run_once_down(&remove).await.failed(3);
    let loss = "node-4 has the last copy of 64 of 256 partitions in buckets with n = 1";
    assert!(refused.contains(loss), "{refused}");
    run_once_down(&[&remove[..], &["--accept-data-loss"]].concat()).await.ok();
    let plan = run(&words(&["cluster", "plan"])).await.ok();
    assert!(plan.contains("64 of 256 partitions have no replica left"), "{plan}");
    interrupt(&dev.process).await;
    assert_eq!(dev.ended().await, Some(0));
    wait_until_gone(&process_ids).await;
}
