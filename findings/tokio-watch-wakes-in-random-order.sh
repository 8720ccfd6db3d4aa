#!/usr/bin/env bash
# tokio 1.55.1: a `watch` channel wakes its receivers in a random order, even on a runtime with one thread.
#
# One would expect: on a current-thread runtime, a program without IO, timers or an unbiased `select!` runs its tasks
# in the same order every time, as it does with `Notify`.
#
# What happens: sixteen tasks that wait for one `watch` channel run in another order on each new runtime.
#
# Why it matters here: a simulated cluster must be decided by its seed. Long polls waited for the change log on such a
# channel, and one seed gave different histories. The log now uses `Notify`, and clippy refuses the sender in `actors/`.
#
# Needs cargo and some seconds. Nothing of this project is used.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
mkdir src

cat > Cargo.toml <<'TOML'
[package]
name = "wake-order"
version = "0.0.0"
edition = "2021"

[dependencies]
tokio = { version = "=1.55.1", features = ["rt", "sync", "macros"] }

[workspace]
TOML

cat > src/main.rs <<'RUST'
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use tokio::sync::{watch, Notify};

#[tokio::main(flavor = "current_thread")]
async fn order(by_watch: bool) -> Vec<u8> {
    let (sender, notify, woken) = (watch::Sender::new(()), Arc::new(Notify::new()), Arc::new(Mutex::new(Vec::new())));
    for task in 0..16 {
        let (mut receiver, notify, woken) = (sender.subscribe(), notify.clone(), woken.clone());
        tokio::spawn(async move {
            if by_watch { receiver.changed().await.unwrap() } else { notify.notified().await }
            woken.lock().unwrap().push(task);
        });
    }
    tokio::task::yield_now().await;
    sender.send_replace(());
    notify.notify_waiters();
    tokio::task::yield_now().await;
    let woken = woken.lock().unwrap().clone();
    assert_eq!(woken.len(), 16);
    woken
}

fn main() {
    let [notify, watch] = [false, true].map(|by_watch| BTreeSet::from_iter((0..20).map(|_| order(by_watch))).len());
    println!("tokio 1.55.1: distinct orders in 20 runs: {notify} with Notify, {watch} with watch");
    assert!(notify == 1 && watch > 1, "the behaviour has changed");
}
RUST

cargo run --quiet
