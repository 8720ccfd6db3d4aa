//! Endpoints that are dead or slow, in the simulated network.

use std::cell::Cell;
use std::future::pending;
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::time::Duration;

use cartwheel_client::{Bucket, Client, Error};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use turmoil::net::TcpListener;

use crate::script::{Session, found, welcome};
use crate::simulation::{Counting, PORT, SimulatedConnect};

/// Reads until the client knows the latencies of two nodes.
const FIRST_READS: usize = 30;
const READS: usize = 300;

/// What a node does, and how many reads it has answered.
#[derive(Clone)]
struct Node {
    latency: Duration,
    answered: Rc<Cell<usize>>,
    /// Whether its process still runs.
    runs: Rc<Cell<bool>>,
}

impl Node {
    fn new(latency: Duration) -> Self {
        Self { latency, answered: Rc::default(), runs: Rc::new(Cell::new(true)) }
    }

    async fn run(self) -> turmoil::Result {
        let runs = self.runs.clone();
        tokio::select! {
            biased;
            ended = self.serve() => ended,
            () = wait_for_end(&runs) => pending().await,
        }
    }

    async fn serve(self) -> turmoil::Result {
        let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)).await?;
        let mut sessions = JoinSet::new();
        loop {
            let (stream, _) = listener.accept().await?;
            let node = self.clone();
            sessions.spawn_local(async move {
                let mut session = Session::new(stream);
                session.welcome(&welcome()).await;
                while let Some(question) = session.next_or_end().await {
                    sleep(node.latency).await;
                    node.answered.set(node.answered.get() + 1);
                    session.answer(&question, &found("value")).await;
                }
            });
        }
    }
}

async fn wait_for_end(runs: &Cell<bool>) {
    while runs.get() {
        sleep(Duration::from_millis(1)).await;
    }
}

async fn read(bucket: &Bucket, times: usize) -> Result<(), Error> {
    for _ in 0..times {
        bucket.get("key").await?;
    }
    Ok(())
}

/// The error of a read, and how long it took.
async fn failed_read(bucket: &Bucket) -> (Error, Duration) {
    let began = Instant::now();
    let error = bucket.get("key").await.unwrap_err();
    (error, began.elapsed())
}

#[test]
fn requests_prefer_the_healthy_endpoint_and_fail_fast_when_all_are_down() {
    let (fast, slow) = (Node::new(Duration::ZERO), Node::new(Duration::from_millis(100)));
    let mut builder = turmoil::Builder::new();
    let latency_max = Duration::from_millis(2);
    builder.max_message_latency(latency_max);
    let mut sim = builder.simulation_duration(Duration::from_secs(60)).build();
    for (name, node) in [("fast", &fast), ("slow", &slow)] {
        let node = node.clone();
        sim.host(name, move || node.clone().run());
    }
    sim.host("dead", pending);
    sim.client("client", async move {
        let endpoints = ["dead", "slow", "fast"].map(|name| format!("{name}:{PORT}"));
        let client = Client::builder().endpoints(&endpoints).hedging(false);
        let client = client.connect(SimulatedConnect).entropy(Counting(0));
        let bucket = client.build().await?.bucket("default");
        read(&bucket, FIRST_READS).await?;
        let before = slow.answered.get();
        read(&bucket, READS).await?;
        let tries = slow.answered.get() - before;
        assert!(tries <= 3, "the slow node got {tries} of {READS} reads");

        fast.runs.set(false);
        slow.runs.set(false);
        failed_read(&bucket).await;
        let (error, took) = failed_read(&bucket).await;
        assert!(took < Duration::from_millis(500), "{took:?}");
        std::assert_matches!(error, Error::Unreachable { .. }, "{error}");
        let tried: Vec<&str> = error.attempts().iter().map(|attempt| &*attempt.endpoint).collect();
        assert_eq!(tried, endpoints, "{error}");
        Ok(())
    });
    sim.run().unwrap();
}
