#!/bin/sh
# turmoil 0.7.2: a step takes time by the cube of the hosts, even if no host sends anything.
#
# One would expect: a step costs something for each host and for each message in flight, so four times
# the idle hosts take four times as long, or at worst sixteen times, since each pair has a link.
#
# What happens: before a host runs, turmoil looks for its messages in the links of all pairs of hosts.
# Four times the idle hosts take well over sixteen times as long.
#
# Why it matters: a cluster of hundreds of nodes can't run for simulated minutes at steps of a few
# milliseconds. `make scale` therefore has a network of its own, and few seeds of the mix have 100 nodes.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
mkdir src
cat > Cargo.toml <<'TOML'
[package]
name = "finding"
version = "0.0.0"
edition = "2021"
[dependencies]
tokio = "=1.54.1"
turmoil = "=0.7.2"
[profile.dev]
debug = false
package.turmoil.opt-level = 3
[workspace]
TOML
cat > src/main.rs <<'RUST'
use std::time::{Duration, Instant};

/// The fastest of twenty steps, which other work on the machine has disturbed least.
fn step_of(hosts: usize) -> Duration {
    let mut sim = turmoil::Builder::new().build();
    for host in 0..hosts {
        sim.host(format!("host-{host}"), std::future::pending);
    }
    let step = |_| {
        let began = Instant::now();
        sim.step().unwrap();
        began.elapsed()
    };
    (0..20).map(step).min().unwrap()
}

fn main() {
    let [few, many] = [150, 600].map(step_of);
    let ratio = many.as_secs_f64() / few.as_secs_f64();
    println!("a step of 150 idle hosts: {few:?}");
    println!("a step of 600 idle hosts: {many:?}, {ratio:.0} times as long (expected at most 16)");
    let as_described = ratio > 32.0;
    println!("{}", if as_described { "as described" } else { "turmoil behaves differently now" });
    std::process::exit(i32::from(!as_described));
}
RUST
echo "turmoil 0.7.2, $(rustc --version)"
cargo run --quiet
