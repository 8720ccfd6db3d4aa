//! System tests: clusters of real processes on one Linux machine, each node in a network namespace.
//!
//! They take minutes, so they run by hand: `make system-test TEST=--help`. A test prints its stats, and fails if a
//! value is lost, is resurrected, or has too few replicas.

mod catch_up;
mod cluster;
mod data;
mod deletes;
mod faults;
mod growth;
mod growth_figures;
mod load;
mod matrix;
mod network;
mod operator;
mod outcome;
mod rebuild;
mod register;
mod scale;
mod shares;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use cluster::Place;
use outcome::Outcome;
use tokio::signal::unix::{SignalKind, signal};

/// Run clusters of real processes under load and faults, and check every value
#[derive(Parser)]
struct Arguments {
    #[command(flatten)]
    place: Place,
    #[command(subcommand)]
    test: SystemTest,
}

#[derive(Subcommand)]
enum SystemTest {
    CatchUp(catch_up::CatchUp),
    Deletes(deletes::Deletes),
    Rebuild(rebuild::Rebuild),
    Matrix(matrix::Matrix),
    Growth(growth::Growth),
    Scale(scale::Scale),
    /// Data distribution by capacity, and the loss of one of three unequal zones
    Shares,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let Arguments { place, test } = Arguments::parse();
    let Err(error) = run_until_signal(&place, test).await else {
        return ExitCode::SUCCESS;
    };
    eprintln!("system test: {error}\nData and logs stay in {}", place.data.display());
    ExitCode::FAILURE
}

/// PID 1 of a namespace gets only the signals that it handles: Ctrl-C would end the nodes, but not the test.
async fn run_until_signal(place: &Place, test: SystemTest) -> Outcome {
    network::create()?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        biased;
        outcome = run(place, test) => outcome,
        _ = interrupt.recv() => Err("stopped by SIGINT".into()),
        _ = terminate.recv() => Err("stopped by SIGTERM".into()),
    }
}

async fn run(place: &Place, test: SystemTest) -> Outcome {
    place.create()?;
    match test {
        SystemTest::CatchUp(test) => test.run(place).await,
        SystemTest::Deletes(test) => test.run(place).await,
        SystemTest::Rebuild(test) => test.run(place).await,
        SystemTest::Matrix(test) => test.run(place).await,
        SystemTest::Growth(test) => test.run(place).await,
        SystemTest::Scale(test) => test.run(place).await,
        SystemTest::Shares => shares::run(place).await,
    }?;
    Ok(std::fs::remove_dir_all(&place.data)?)
}
