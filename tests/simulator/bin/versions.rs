//! How many versions do readers see? The experiment of the Dynamo paper's section 6.3, on simulated
//! clusters: writers read a cart, add to it and put it back with the context of the read.

use std::cell::RefCell;
use std::io::{self, Write};
use std::rc::Rc;

use cartwheel_client::BucketPolicy;
use cartwheel_simulation::{ClientResult, Cluster, FaultKind, Mix, Report, Simulation, millis, secs};
use clap::Parser;

/// The carts that all writers of a run share.
const CARTS: u64 = 100;

/// For how long they write, in seconds of simulated time.
const WORK_SECS: u64 = 40;

/// The longest rest of a writer between two carts, in milliseconds.
const REST_MS_MAX: u64 = 50;

/// Reads by the number of versions that they have returned: 1, 2, 3 and more.
type Reads = [u64; 4];

/// The table of section 6.3: reads by the number of versions that they have returned.
#[derive(Parser)]
#[command(name = "versions")]
struct Arguments {
    /// How many runs each row has.
    #[arg(long, default_value_t = 10)]
    runs: u64,
}

fn main() -> io::Result<()> {
    let runs = Arguments::parse().runs;
    let mut out = io::stdout().lock();
    writeln!(out, "| writers | network | reads | 1 version | 2 | 3 | more |")?;
    writeln!(out, "|---|---|---|---|---|---|---|")?;
    for network in ["healthy", "partitions"] {
        for writers in [1, 2, 4, 8] {
            let reads = (1..=runs).map(|seed| reads(seed, writers, network == "partitions"));
            let reads = reads.fold(Reads::default(), |sum, reads| [0, 1, 2, 3].map(|at| sum[at] + reads[at]));
            let all: u64 = reads.iter().sum();
            let share = |count: u64| format!("{:.3} %", percent(count, all));
            let shares = reads.map(share).join(" | ");
            writeln!(out, "| {writers} | {network} | {all} | {shares} |")?;
        }
    }
    writeln!(out, "| the paper | 24 hours of Amazon's carts | | 99.94 % | 0.00057 % | 0.00047 % | 0.00009 % |")
}

#[expect(clippy::cast_precision_loss, reason = "a share with three decimals")]
fn percent(count: u64, all: u64) -> f64 {
    100.0 * count as f64 / all.max(1) as f64
}

/// One run of five nodes.
fn reads(seed: u64, writers: u64, partitions: bool) -> Reads {
    let reads = Rc::new(RefCell::new(Reads::default()));
    let mut simulation = Simulation::from_seed(seed).named("versions").nodes(5);
    if partitions {
        let mix = Mix::empty().partitions(1).weight(FaultKind::Cut, 2);
        simulation = simulation.faults(mix.until(secs(WORK_SECS)));
    }
    for writer in 1..=writers {
        let reads = Rc::clone(&reads);
        let write = move |cluster| write(cluster, reads);
        simulation = simulation.client(format!("writer-{writer}"), write);
    }
    expect_clean(&simulation.run());
    reads.take()
}

fn expect_clean(report: &Report) {
    if !report.is_clean() {
        eprintln!("{}", report.explain());
    }
}

async fn write(cluster: Cluster, reads: Rc<RefCell<Reads>>) -> ClientResult {
    let client = cluster.client().await;
    // Nobody judges these, so nobody has to remember them.
    let policy = BucketPolicy { name: "carts".to_owned(), ..BucketPolicy::default_bucket(3) };
    client.unrecorded().create_bucket(policy).await?;
    let carts = client.unrecorded().bucket("carts");
    let mut dice = cluster.dice();
    while cluster.now() < secs(WORK_SECS) {
        let cart = format!("cart-{}", dice.below(CARTS));
        if let Ok(object) = carts.get(&cart).await {
            if let Some(at) = object.values.len().min(4).checked_sub(1) {
                reads.borrow_mut()[at] += 1;
            }
            // A put that fails leaves the cart as it was, or a version that the next read shows.
            let _ = carts.put(&cart, "item").context(&object.context).await;
        }
        cluster.sleep(millis(dice.below(REST_MS_MAX))).await;
    }
    Ok(())
}
