//! A client that follows the layout of its cluster.

use std::time::{Duration, Instant};

use cartwheel_client::{Bucket, Client, Object};
use tokio::time::sleep;

use crate::cluster::directory;
use crate::dev::{Dev, interrupt};
use crate::ports;

const PATIENCE: Duration = Duration::from_secs(30);

/// Reads some keys, and returns how many of the requests a node has passed on.
async fn passed_on(bucket: &Bucket) -> usize {
    let mut count = 0;
    for key in 0..30 {
        let got: Object = bucket.get(format!("key-{key}")).explain().await.unwrap();
        count += usize::from(got.explain.unwrap().forwarded_by.is_some());
    }
    count
}

#[tokio::test]
async fn a_client_routes_to_owners_and_survives_the_loss_of_its_only_endpoint() {
    let place = directory();
    let data = place.path().join("cluster");
    let dev = Dev::start_with(&data, ports::block(5), &["--nodes", "5"]).await;
    let endpoints = dev.endpoints();
    let first = endpoints.split(',').next().unwrap();

    let plain = Client::builder().endpoints([first]).build().await.unwrap();
    assert_ne!(passed_on(&plain.bucket("default")).await, 0);

    let client = Client::builder().endpoints([first]).follow_layout();
    let client = client.build().await.unwrap().bucket("default");
    let began = Instant::now();
    while passed_on(&client).await > 0 {
        assert!(began.elapsed() < PATIENCE);
        sleep(Duration::from_millis(50)).await;
    }
    let given = dev.process_ids()[0].to_string();
    let mut kill = std::process::Command::new("kill");
    assert!(kill.args(["-9", &given]).status().unwrap().success());
    client.put("after", "the end").await.unwrap();
    interrupt(&dev.process).await;
    assert_eq!(dev.ended().await, Some(0));
}
