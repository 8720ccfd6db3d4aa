//! The streams of a join and of a rebuild: their faults, their progress and their tables.

use std::fs;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use cartwheel::message::client::JobDescription;
use cartwheel::ring::layout::Phase;
use cartwheel_client::{Client, JobChange, JobKind};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use crate::cluster::Cluster;
use crate::command::{program, run};

const PATIENCE: Duration = Duration::from_secs(120);

/// Each value alone is large enough for a table file.
const FILES: u64 = 120;
const FILE_BYTES: usize = cartwheel_storage::STAGED_BYTES_MIN;

fn content(file: u64) -> Vec<u8> {
    let mut block = [0; FILE_BYTES / 32];
    StdRng::seed_from_u64(file).fill_bytes(&mut block);
    block.repeat(32)
}

async fn fill(client: &Client) {
    let files = client.bucket("default");
    for file in 0..FILES {
        let put = files.put(file.to_string(), content(file));
        put.w(3).await.unwrap();
    }
}

async fn until(what: &str, holds: impl AsyncFn() -> bool) {
    let began = Instant::now();
    while !holds().await {
        assert!(began.elapsed() < PATIENCE, "never: {what}");
        sleep(Duration::from_millis(50)).await;
    }
}

async fn rebalance(joiner: &Client) -> Option<JobDescription> {
    joiner.jobs().await.ok()?.jobs.into_iter().find(|job| job.kind == JobKind::Rebalance)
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
        let ((mut requests, mut to_caller), (mut replies, mut to_node)) = (caller.into_split(), node.into_split());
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
    let arguments: Vec<_> = settings.iter().flat_map(|setting| ["--set", setting]).collect();
    cluster.start_node_with(node, &arguments);
    cluster.serves(node).await;
}

async fn command(cluster: &Cluster, words: &str) {
    let endpoint = cluster.endpoint(3);
    let words: Vec<_> = words.split(' ').chain(["--endpoint", &endpoint]).collect();
    run(&words).await.ok();
}

async fn stage_join(cluster: &Cluster, client: &Client) {
    until("node 4 is known", async || client.cluster().await.is_ok_and(|own| own.members.len() == 4)).await;
    command(cluster, "cluster join 4").await;
}

async fn join(cluster: &Cluster, client: &Client) {
    stage_join(cluster, client).await;
    until("the layout is committed", async || client.commit_layout().await.is_ok()).await;
}

async fn until_stable(client: &Client) {
    until("the layout is stable", async || client.cluster().await.is_ok_and(|own| own.view.phase == Phase::Stable))
        .await;
}

#[tokio::test]
async fn a_join_survives_a_flipped_byte_kills_of_both_ends_a_full_disk_and_a_cancel() {
    let (mut cluster, has_flipped) = (Cluster::start().await, Arc::new(AtomicBool::new(false)));
    let client = cluster.client_of(3).await;
    fill(&client).await;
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
    let waits_for = async || rebalance(&joiner).await.and_then(|job| job.waits_for).unwrap_or_default();
    until("the full disk is named", async || waits_for().await.contains("MiB free")).await;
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
    client.change_jobs(JobKind::Rebalance, JobChange::Unthrottle).await.unwrap();
    until_stable(&client).await;

    assert!(has_flipped.load(Ordering::SeqCst));
    // With r = 1 an owner replies alone, and no read repair can hide a gap.
    let on_joiner = joiner.bucket("default");
    for file in 0..FILES {
        let found = on_joiner.get(file.to_string()).r(1).await.unwrap();
        assert!(found.value().unwrap().is_some_and(|value| *value == content(file)), "file {file}");
    }
}

#[tokio::test]
async fn a_waiting_commit_shows_the_rate_and_the_eta() {
    let mut cluster = Cluster::start().await;
    let client = cluster.client_of(3).await;
    fill(&client).await;
    command(&cluster, "jobs throttle rebalance 500kB").await;
    cluster.start_new_node(None);
    cluster.serves(4).await;
    stage_join(&cluster, &client).await;

    // A commit is refused until all members know the new node.
    until("a commit prints an ETA", async || {
        let line = timeout(PATIENCE, first_eta(&cluster)).await.unwrap();
        line.inspect(|line| {
            let (percent, rest) = line.split_once("% transferred, ").unwrap();
            let rate: f64 = rest.split_once(" MB/s").unwrap().0.parse().unwrap();
            assert!(percent.parse::<u8>().unwrap() < 100, "{line}");
            assert!((0.1..5.0).contains(&rate), "{line}");
        })
        .is_some()
    })
    .await;
}

async fn first_eta(cluster: &Cluster) -> Option<String> {
    let mut commit = program();
    commit.args(["cluster", "commit", "--wait", "--endpoint", &cluster.endpoint(3)]);
    let mut commit = commit.stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(commit.stderr.take().unwrap()).lines();
    loop {
        let line = lines.next_line().await.unwrap()?;
        if line.contains(", ETA ") {
            return Some(line);
        }
    }
}

#[tokio::test]
async fn a_rebuild_ingests_its_slices_as_tables() {
    let mut cluster = Cluster::start().await;
    fill(&cluster.client_of(1).await).await;
    // On a busy machine the offers may time out, and the exchange then merges the records into a few tables.
    for _ in 0..3 {
        if tables_after_rebuild(&mut cluster).await > FILES / 3 {
            return;
        }
    }
    panic!("no rebuild has ingested its slices");
}

async fn tables_after_rebuild(cluster: &mut Cluster) -> u64 {
    cluster.kill(3).await;
    fs::remove_dir_all(cluster.data_dir(3)).unwrap();
    cluster.start_node(3);
    cluster.serves(3).await;
    let client = cluster.client_of(3).await;
    until("the rebuild ends", async || client.repair().await.is_ok_and(|own| !own.is_rebuilding)).await;

    let files = fs::read_dir(cluster.data_dir(3)).unwrap().flatten();
    files.filter(|file| file.path().extension().is_some_and(|own| own == "sst")).count() as u64
}
