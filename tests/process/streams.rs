//! A join whose streams meet a flipped byte, kills of both ends, a full disk and a cancel.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use cartwheel::layout::Phase;
use cartwheel::message::client::JobDescription;
use cartwheel_client::{Client, JobChange, JobKind};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;

use crate::cluster::Cluster;
use crate::command::run;

const PATIENCE: Duration = Duration::from_secs(120);

/// Each value alone is large enough for a table file.
const FILES: u64 = 120;
const FILE_BYTES: usize = cartwheel_storage::STAGED_BYTES_MIN;

fn content(file: u64) -> Vec<u8> {
    let mut block = [0; FILE_BYTES / 32];
    StdRng::seed_from_u64(file).fill_bytes(&mut block);
    block.repeat(32)
}

async fn until(what: &str, holds: impl AsyncFn() -> bool) {
    let began = Instant::now();
    while !holds().await {
        assert!(began.elapsed() < PATIENCE, "never: {what}");
        sleep(Duration::from_millis(50)).await;
    }
}

async fn rebalance(joiner: &Client) -> Option<JobDescription> {
    joiner
        .jobs()
        .await
        .ok()?
        .jobs
        .into_iter()
        .find(|job| job.kind == JobKind::Rebalance)
}

async fn until_streaming(cluster: &Cluster) {
    let joiner = cluster.client_of(4).await;
    let done = async || rebalance(&joiner).await.map_or(0, |job| job.done);
    until("the stream begins", async || done().await > 0).await;
    let first = done().await;
    until("the stream goes on", async || done().await > first + 2).await;
}

/// Passes connections on, and flips one byte of the first large reply.
async fn relay(listener: TcpListener, to: String, has_flipped: Arc<AtomicBool>) {
    while let Ok((caller, _)) = listener.accept().await {
        let Ok(node) = TcpStream::connect(&to).await else {
            continue;
        };
        let ((mut requests, mut to_caller), (mut replies, mut to_node)) =
            (caller.into_split(), node.into_split());
        tokio::spawn(async move { tokio::io::copy(&mut requests, &mut to_node).await });
        let has_flipped = Arc::clone(&has_flipped);
        tokio::spawn(async move {
            let mut buffer = vec![0; 1 << 16];
            while let Ok(len @ 1..) = replies.read(&mut buffer).await {
                if len > 30_000 && !has_flipped.swap(true, Ordering::SeqCst) {
                    buffer[len / 2] ^= 1;
                }
                if to_caller.write_all(&buffer[..len]).await.is_err() {
                    return;
                }
            }
        });
    }
}

async fn restart(cluster: &mut Cluster, node: u16, settings: &[&str]) {
    cluster.kill(node).await;
    let arguments: Vec<_> = settings
        .iter()
        .flat_map(|setting| ["--set", setting])
        .collect();
    cluster.start_node_with(node, &arguments);
    cluster.serves(node).await;
}

async fn command(cluster: &Cluster, words: &str) {
    let endpoint = cluster.endpoint(3);
    let words: Vec<_> = words.split(' ').chain(["--endpoint", &endpoint]).collect();
    run(&words).await.ok();
}

async fn join(cluster: &Cluster, client: &Client) {
    until("node 4 is known", async || {
        client
            .cluster()
            .await
            .is_ok_and(|own| own.members.len() == 4)
    })
    .await;
    command(cluster, "cluster join 4").await;
    until("the layout is committed", async || {
        client.commit_layout().await.is_ok()
    })
    .await;
}

async fn until_stable(client: &Client) {
    until("the layout is stable", async || {
        client
            .cluster()
            .await
            .is_ok_and(|own| own.view.phase == Phase::Stable)
    })
    .await;
}

#[tokio::test]
async fn a_join_survives_a_flipped_byte_kills_of_both_ends_a_full_disk_and_a_cancel() {
    let (mut cluster, has_flipped) = (Cluster::start().await, Arc::new(AtomicBool::new(false)));
    let client = cluster.client_of(3).await;
    let files = client.bucket("default");
    for file in 0..FILES {
        files
            .put(file.to_string(), content(file))
            .w(3)
            .await
            .unwrap();
    }
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let public = format!("node.bridge={}", listener.local_addr().unwrap());
    let own = format!("listen.bridge={}", cluster.bridge(1));
    tokio::spawn(relay(listener, cluster.bridge(1), Arc::clone(&has_flipped)));
    restart(&mut cluster, 1, &[&public, &own]).await;
    command(&cluster, "jobs throttle rebalance 2MB").await;
    cluster.start_new_node(None);
    cluster.serves(4).await;
    join(&cluster, &client).await;

    until_streaming(&cluster).await;
    restart(&mut cluster, 4, &["storage.reserve_bytes=1000000000000000"]).await;
    let joiner = cluster.client_of(4).await;
    let waits_for = async || {
        rebalance(&joiner)
            .await
            .and_then(|job| job.waits_for)
            .unwrap_or_default()
    };
    until("the full disk is named", async || {
        waits_for().await.contains("MB free")
    })
    .await;
    restart(&mut cluster, 4, &[]).await;
    until_streaming(&cluster).await;
    command(&cluster, "cluster cancel").await;
    until_stable(&client).await;

    // A cancelled joiner may have ended, once it was drained.
    command(&cluster, "cluster join 4").await;
    restart(&mut cluster, 4, &[]).await;
    join(&cluster, &client).await;
    until_streaming(&cluster).await;
    restart(&mut cluster, 2, &[]).await;
    client
        .change_jobs(JobKind::Rebalance, JobChange::Unthrottle)
        .await
        .unwrap();
    until_stable(&client).await;

    assert!(has_flipped.load(Ordering::SeqCst));
    // With r = 1 an owner replies alone, and no read repair can hide a gap.
    let on_joiner = joiner.bucket("default");
    for file in 0..FILES {
        let found = on_joiner.get(file.to_string()).r(1).await.unwrap();
        assert!(
            found
                .value()
                .unwrap()
                .is_some_and(|value| *value == content(file)),
            "file {file}"
        );
    }
}
