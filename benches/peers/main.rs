//! What do Cartwheel and the stores that others run cost on this machine? The same load on each of them in turn, round
//! after round, so that a machine that becomes slower is slower for all. `make compare` runs it.
//!
//! Settings come from the environment: `STORES` has a line for each store that `benches/compare peers` has started, and
//! `ROUNDS` and `SECONDS` set the length of the load.

mod connection;
mod load;
mod picture;
mod processes;
mod report;
mod stores;

use std::error::Error;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;
use std::{env, fs};

use load::{Load, Outcome};
use report::Report;
use stores::Store;

/// The loads, and how they are called in the report.
const LOADS: [Load; 7] = [
    Load::new("put", 6, 64),
    Load::new("get", 6, 64),
    Load::new("put", 50, 1),
    Load::new("get", 50, 1),
    Load::new("swap", 6, 64),
    Load::new("swap", 50, 1),
    Load::new("incr", 50, 1),
];

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let lines = env::var("STORES").map_err(|_| "STORES is not set: run `make compare`")?;
    let rounds: u32 = setting("ROUNDS", 3)?;
    let duration = Duration::from_secs(setting("SECONDS", 5)?);
    let mut stores = Vec::new();
    for line in lines.lines() {
        stores.push(Store::filled(line).await?);
    }
    let mut report = Report::default();
    for round in 0..rounds {
        for load in LOADS {
            let is_plain = matches!(load.request, "put" | "get");
            for store in stores.iter_mut().filter(|store| is_plain || !store.versions.is_empty()) {
                let outcome = measure(store, load, duration).await?;
                report.add(store.name, load, outcome);
            }
        }
        // Each store is the first one in some rounds.
        stores.rotate_left(1);
        eprintln!("round {} of {rounds} is complete", round + 1);
    }
    print!("{}", report.table());
    let picture = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("compare.svg");
    fs::write(&picture, picture::svg(&report))?;
    println!("\nThe picture is {}", picture.display());
    Ok(())
}

async fn measure(store: &mut Store, load: Load, duration: Duration) -> Result<Outcome, Box<dyn Error>> {
    let before = store.processes.cpu()?;
    let mut outcome = load.run(store, duration).await?;
    outcome.cpu = store.processes.cpu()?.saturating_sub(before);
    outcome.memory_bytes = store.processes.memory_bytes()?;
    Ok(outcome)
}

fn setting<T: FromStr<Err: Error + 'static>>(name: &str, otherwise: T) -> Result<T, Box<dyn Error>> {
    match env::var(name).ok().filter(|value| !value.is_empty()) {
        Some(value) => value.parse().map_err(|error| format!("{name}={value} is not a whole number: {error}").into()),
        None => Ok(otherwise),
    }
}
