#!/usr/bin/env bash
# tokio 1.55.1, futures 0.3.31: all futures of a `join_all` share the budget of their task, and starve each other.
#
# One would expect: thousands of futures in one `join_all` take turns, and each gets its share as soon as its
# reply is there. tokio's budget for a task (128 operations before it has to yield) only adds a pause now and then.
#
# What happens: the budget belongs to the task, so all futures in the `join_all` share it. Once it is spent, every
# other future that is polled gets `Pending`, wakes itself, and is polled again in vain. With 4096 workers that
# each wait for a reply, most polls are such: the whole does a fraction of the requests that it does under
# `tokio::task::unconstrained`, and single requests wait several times as long.
#
# Why it matters here: `cartwheel bench` has so many workers in one task. It measured its own starvation, some
# workers for seconds, and counted operations that were due but never started as errors of the cluster. It now
# joins them in `unconstrained`. Tests and load generators with many futures in a task are hit as well.
#
# Needs cargo and half a minute. Nothing of this project is used.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
mkdir src

cat > Cargo.toml <<'TOML'
[package]
name = "shared-budget"
version = "0.0.0"
edition = "2021"

[dependencies]
futures = "=0.3.31"
tokio = { version = "=1.55.1", features = ["rt", "sync", "time"] }

[workspace]
TOML

cat > src/main.rs <<'RUST'
use std::time::{Duration, Instant};

use futures::future::join_all;
use tokio::sync::{mpsc, oneshot};

const WORKERS: usize = 4096;
const RUN: Duration = Duration::from_secs(4);

type Requests = mpsc::UnboundedSender<oneshot::Sender<()>>;

/// Requests one reply after the other. Returns their number and the longest wait.
async fn work(requests: Requests, until: Instant) -> (u64, Duration) {
    let (mut replies, mut longest) = (0, Duration::ZERO);
    while Instant::now() < until {
        let asked = Instant::now();
        let (sender, reply) = oneshot::channel();
        requests.send(sender).unwrap();
        reply.await.unwrap();
        longest = longest.max(asked.elapsed());
        replies += 1;
    }
    (replies, longest)
}

fn run(unconstrained: bool) -> u64 {
    let (requests, mut asked) = mpsc::unbounded_channel::<oneshot::Sender<()>>();
    let server = std::thread::spawn(move || {
        while let Some(reply) = asked.blocking_recv() {
            reply.send(()).unwrap();
        }
    });
    let until = Instant::now() + RUN;
    let workers = join_all((0..WORKERS).map(|_| work(requests.clone(), until)));
    drop(requests);
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let outcomes = match unconstrained {
        true => runtime.block_on(tokio::task::unconstrained(workers)),
        false => runtime.block_on(workers),
    };
    server.join().unwrap();
    let replies = outcomes.iter().map(|(replies, _)| replies).sum();
    let longest = outcomes.iter().map(|(_, longest)| longest).max().unwrap();
    let name = if unconstrained { "unconstrained" } else { "join_all alone" };
    println!("{name}: {replies} replies for {WORKERS} workers, longest wait {longest:?}");
    replies
}

fn main() {
    println!("tokio 1.55.1, futures 0.3.31");
    let (alone, unconstrained) = (run(false), run(true));
    let ratio = unconstrained as f64 / alone as f64;
    println!("{ratio:.1} times as many replies without the budget");
    assert!(ratio > 2.0, "the behaviour has changed");
}
RUST

cargo run --quiet --release
