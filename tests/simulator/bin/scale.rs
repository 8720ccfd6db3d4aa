//! Prints the costs of a node in simulated clusters of several sizes, and their growth from the first size to the last.

use std::alloc::System;
use std::io::{self, Write};
use std::process::ExitCode;

use cap::Cap;
use cartwheel_simulation::scale::{Costs, Owners, measure};
use clap::Parser;

#[global_allocator]
static HEAP: Cap<System> = Cap::new(System, usize::MAX);

/// Counts the costs of a node in simulated clusters.
#[derive(Parser)]
#[command(name = "scale")]
struct Arguments {
    /// The numbers of nodes.
    #[arg(default_values_t = [30, 300], value_parser = clap::value_parser!(u64).range(24..=512))]
    nodes: Vec<u64>,
    /// Spread each node's partitions over as many co-owners as possible, as in a cluster that has grown.
    #[arg(long)]
    spread: bool,
    /// Also print the messages of an idle node by name.
    #[arg(long)]
    messages: bool,
}

/// The name of a row, the most that it may grow from 30 to 300 nodes, and its value.
type Row = (&'static str, Option<f64>, fn(&Costs) -> f64);

const ROWS: [Row; 9] = [
    ("idle: bytes sent a second", Some(1.5), |costs| costs.idle_bytes),
    ("idle: messages sent a second", Some(1.5), |costs| costs.idle_messages),
    ("idle: sockets", None, |costs| costs.idle_sockets),
    ("idle: heap, kB", Some(2.0), |costs| costs.idle_heap_bytes / 1000.0),
    ("stale replica repaired, s", Some(1.5), |costs| costs.repair.as_secs_f64()),
    ("tombstone purged, s", Some(1.5), |costs| costs.purge.as_secs_f64()),
    ("all know of a failure, s", Some(2.0), |costs| costs.failure_known.as_secs_f64()),
    ("all know of a commit, ms", Some(2.0), |costs| costs.commit_known.as_secs_f64() * 1000.0),
    ("messages for a put", Some(1.1), |costs| costs.put_messages),
];

fn main() -> ExitCode {
    match run(&Arguments::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("scale: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &Arguments) -> Result<(), Box<dyn std::error::Error>> {
    let owners = if arguments.spread { Owners::Spread } else { Owners::Founded };
    let (mut out, mut all) = (io::stdout(), Vec::new());
    for nodes in &arguments.nodes {
        let begin = |step: &str| eprintln!("{nodes} nodes, {} MB: {step}", HEAP.allocated() / 1_000_000);
        let costs = measure(*nodes, owners, || HEAP.allocated(), begin)?;
        if arguments.messages {
            writeln!(out, "{nodes} nodes: {:.2?}", costs.idle_messages_by_name)?;
        }
        all.push(costs);
    }
    let sizes = String::from_iter(arguments.nodes.iter().map(|nodes| format!("{nodes:>9}")));
    writeln!(out, "{:30}{sizes}{:>8}{:>8}", "nodes", "ratio", "target")?;
    for (name, target, value) in ROWS {
        let values = String::from_iter(all.iter().map(|costs| format!("{:9.1}", value(costs))));
        let ratio = value(&all[all.len() - 1]) / value(&all[0]);
        let verdict = target.map(|most| format!("{most:8.1}{}", if ratio > most { "  missed" } else { "" }));
        writeln!(out, "{name:30}{values}{ratio:8.2}{}", verdict.unwrap_or_default())?;
    }
    Ok(())
}
