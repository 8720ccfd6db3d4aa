//! Runs our campaigns from a terminal, or one seed with all that happens in it.

mod process_time;
mod summary;

use std::fmt;
use std::io::{self, Write};
use std::process::ExitCode;
use std::thread::available_parallelism;

use cartwheel::failpoints::{PlantedBug, plant};
use cartwheel_simulation::campaign::{campaign, simulation_of};
use cartwheel_simulation::{Feature, Features, Report, Simulation};
use clap::Parser;
use indicatif::{ProgressBar, ProgressStyle};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::Writer;

use summary::Summary;

/// Simulated clusters under load and faults, each run from one seed.
#[derive(Parser)]
#[command(name = "campaign")]
struct Arguments {
    /// How many seeds.
    #[arg(long, default_value_t = 100)]
    runs: u64,
    /// The first of them. Long campaigns can go on where the last one has ended.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=u64::MAX / 2))]
    from: u64,
    /// One seed alone, and all that happens in it on stdout. With RUST_LOG=debug, the logs of its nodes go to stderr.
    #[arg(long, conflicts_with_all = ["runs", "from"])]
    seed: Option<u64>,
    /// Exactly these features in every run, with commas between them; an unknown name lists all. Without it each seed
    /// draws its own.
    #[arg(long, value_delimiter = ',')]
    only: Vec<Feature>,
    /// Features to add to every run, such as a rare one.
    #[arg(long, value_delimiter = ',')]
    with: Vec<Feature>,
    /// Features to leave out, such as those that a failed seed may not need.
    #[arg(long, value_delimiter = ',')]
    without: Vec<Feature>,
    /// How many founding members every run has, instead of the 1 to 12 that its seed draws.
    #[arg(long, value_parser = clap::value_parser!(u64).range(3..=512))]
    nodes: Option<u64>,
    /// A bug to plant in all runs, such as `skip-the-sync`.
    #[arg(long, value_parser = planted_bug)]
    bug: Option<PlantedBug>,
    /// How many runs at a time; as many as there are cores unless told otherwise.
    #[arg(long)]
    jobs: Option<usize>,
}

fn planted_bug(name: &str) -> Result<PlantedBug, &'static str> {
    PlantedBug::of_name(name).ok_or("wire/failpoints.rs has no such bug")
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    plant(arguments.bug);
    let clean = match arguments.seed {
        Some(seed) => replay(arguments.simulation(seed)),
        None => run(&arguments),
    };
    // A closed pipe is nobody who reads, and no failure of a run.
    match clean {
        Ok(false) => ExitCode::FAILURE,
        Ok(true) | Err(_) => ExitCode::SUCCESS,
    }
}

impl Arguments {
    fn simulation(&self, seed: u64) -> Simulation {
        let features = if self.only.is_empty() { Features::draw(seed) } else { self.only.iter().copied().collect() };
        let features = features.iter().chain(self.with.iter().copied());
        let is_wanted = |feature: &Feature| {
            !self.without.contains(feature) && (self.nodes.is_none() || *feature != Feature::SingleNode)
        };
        simulation_of(seed, &features.filter(is_wanted).collect(), self.nodes)
    }

    /// The command that repeats one run of this campaign.
    fn replay(&self, seed: u64) -> String {
        let lists = [("ONLY", &self.only), ("WITH", &self.with), ("WITHOUT", &self.without)];
        let lists = lists.into_iter().filter(|(_, features)| !features.is_empty());
        let nodes = self.nodes.map(|nodes| format!(" NODES={nodes}")).unwrap_or_default();
        lists.fold(format!("make sim SEED={seed}{nodes}"), |command, (name, features)| {
            let features: Vec<_> = features.iter().map(Feature::to_string).collect();
            format!("{command} {name}={}", features.join(","))
        })
    }
}

/// Tells of one seed, free of the machine's time: two of them can be compared.
fn replay(simulation: Simulation) -> io::Result<bool> {
    log_to_stderr();
    let (mut out, report) = (io::stdout().lock(), simulation.run());
    writeln!(out, "seed {}, features {}", report.seed, report.features)?;
    for line in &report.trace {
        writeln!(out, "{line}")?;
    }
    for complaint in report.complaints() {
        writeln!(out, "WRONG: {complaint}")?;
    }
    Ok(report.is_clean())
}

fn run(arguments: &Arguments) -> io::Result<bool> {
    let cores = available_parallelism().map_or(1, usize::from);
    let bar = progress_bar(arguments.runs);
    let threads = arguments.jobs.unwrap_or(cores);
    let seeds = arguments.from..arguments.from.saturating_add(arguments.runs);
    let done = |report: &Report| {
        if !report.is_clean() {
            bar.suspend(|| {
                eprintln!("seed {} has failed: `{}` replays it", report.seed, arguments.replay(report.seed))
            });
        }
        bar.inc(1);
    };
    let totals = campaign(seeds, threads, |seed| arguments.simulation(seed), done);
    bar.finish_and_clear();
    let summary = Summary::new(&totals, arguments.only.is_empty() && arguments.without.is_empty());
    write!(io::stdout(), "{summary}")?;
    Ok(summary.is_clean())
}

/// On a terminal; elsewhere it shows nothing.
fn progress_bar(runs: u64) -> ProgressBar {
    let bar = ProgressBar::new(runs);
    let style = ProgressStyle::with_template("{bar:40} {pos}/{len} runs, {eta} left");
    style.map(|style| bar.clone().with_style(style)).unwrap_or(bar)
}

fn log_to_stderr() {
    let Ok(filter) = EnvFilter::try_from_default_env() else {
        return;
    };
    // With the time of the trace, `sort -n` merges the two.
    let timer: fn(&mut Writer<'_>) -> fmt::Result =
        |out| write!(out, "{:>12}", turmoil::sim_elapsed().unwrap_or_default().as_micros());
    tracing_subscriber::fmt().with_env_filter(filter).with_timer(timer).with_writer(io::stderr).init();
}
