//! `cartwheel bench`.

use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::available_parallelism;
use std::time::Duration;

use cartwheel::limits::VALUE_LEN_CEILING;
use clap::Args;
use clap::builder::NonEmptyStringValueParser;

use crate::bench::{self, Cleanup, Intervals, Mix, Values, Workload, WorkloadKind, Ycsb};
use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::error::usage::UsageError;
use crate::output::{self, Format};
use crate::whole_number;

/// The limits of a node: connections, and operations in flight on one connection.
const CONNECTIONS_MAX: i64 = 4096;
const DEPTH_MAX: i64 = 1024;

/// Bounds of the key skew.
const THETA_MIN: f64 = 0.01;
const THETA_MAX: f64 = 10.0;

/// Benchmark a running cluster
///
/// By default the loop is closed: each of connections × depth workers sends its next request after the
/// reply to the last one. With --rate the loop is open: operations are due at fixed times, and latency
/// counts from the due time; operations that were due but never started are errors. Errors are counted
/// by kind; the exit code is 3 if no operation has succeeded. Ctrl-C ends the run early, with the figures so far.
/// With `-o json`, the report also has the versions, the settings and each second.
///
/// A run creates a bucket `cartwheel-bench-NUMBER` of the kind that its workload needs, and deletes it afterwards.
/// With --bucket, it deletes its keys from that bucket instead. With --names or --keep, the keys stay, by default in
/// the bucket `cartwheel-bench` or `cartwheel-bench-WORKLOAD`, which is created if it is missing.
#[derive(Debug, Args)]
pub struct Bench {
    /// Kind of operations
    #[arg(long, value_enum, default_value_t = WorkloadKind::Mixed)]
    workload: WorkloadKind,
    /// Run a YCSB core workload instead of --workload, with YCSB's skew of reads and writes. An update reads the key's
    /// context first. Unlike in YCSB, each scan continues where the last one ended
    #[arg(long, value_name = "WORKLOAD", value_enum, conflicts_with = "workload")]
    ycsb: Option<Ycsb>,
    /// Length of the values, in bytes
    #[arg(long, value_name = "BYTES", default_value_t = 100,
          value_parser = whole_number::between::<u32>(0, i64::from(VALUE_LEN_CEILING)))]
    value_size: u32,
    /// Number of keys; every run uses new names, unless --names is given
    #[arg(long, value_name = "NUMBER", default_value_t = 100_000,
          value_parser = whole_number::between::<u64>(1, 10_000_000_000))]
    keys: u64,
    /// Name the keys NAME-0000000000 and so on, and reuse the keys of an earlier run with this name. Reads of values
    /// whose length is not --value-size count as errors of the kind OtherLength
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    names: Option<String>,
    /// Number of connections
    #[arg(long, value_name = "NUMBER", default_value_t = 50,
          value_parser = whole_number::between::<u32>(1, CONNECTIONS_MAX))]
    connections: u32,
    /// Number of threads, among which the connections are divided [default: half the cores, since nodes may run here]
    #[arg(long, value_name = "NUMBER", value_parser = whole_number::between::<u32>(1, CONNECTIONS_MAX))]
    threads: Option<u32>,
    /// Number of operations in flight on each connection
    #[arg(long, value_name = "NUMBER", default_value_t = 1,
          value_parser = whole_number::between::<u32>(1, DEPTH_MAX))]
    depth: u32,
    /// Duration of the measurement
    #[arg(long, value_name = "SECONDS", default_value_t = 10,
          value_parser = whole_number::between::<u32>(1, 86_400))]
    seconds: u32,
    /// Operations per second, in an open loop
    #[arg(long, value_name = "OPS_PER_SECOND",
          value_parser = whole_number::between::<u32>(1, 10_000_000))]
    rate: Option<u32>,
    /// Skew the keys: the key of rank k has the weight 1/k^THETA, with a THETA such as 0.99. For puts,
    /// each worker ranks its own keys, and all keys are written before the measurement
    #[arg(long, value_name = "THETA", value_parser = theta)]
    zipf: Option<f64>,
    /// Send each request straight to an owner of its key (token-aware routing). Each of --connections then connects to
    /// every node
    #[arg(long)]
    direct: bool,
    /// Write the latencies of each second to this file as an HdrHistogram log, for plotting
    #[arg(long, value_name = "PATH")]
    histogram_log: Option<PathBuf>,
    /// Use this existing bucket
    #[arg(long, value_name = "NAME")]
    bucket: Option<String>,
    /// Keep the keys, so that their deletion does not disturb the next measurement
    #[arg(long)]
    keep: bool,
}

/// Parses a key skew within bounds: a lower skew is nearly uniform, and a higher skew picks almost only the first key.
fn theta(text: &str) -> Result<f64, String> {
    let theta = text.parse::<f64>().ok();
    let theta = theta.filter(|theta| (THETA_MIN..=THETA_MAX).contains(theta));
    theta.ok_or_else(|| format!("it must be a number from {THETA_MIN} to {THETA_MAX}"))
}

impl Bench {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let log = self.histogram_log.clone();
        let workload = Arc::new(self.workload()?);
        let intervals = Intervals::new(log.as_deref(), io::stderr().is_terminal())?;
        let run = bench::run(target, &workload, intervals, output::note);
        let report = connection::block_on(run)?;
        output::show(format, &report, |report| report.as_text())?;
        if report.is_interrupted {
            return Err(Failure::Exited(bench::INTERRUPTED));
        }
        if report.operations == 0 {
            return Err(Failure::NothingMeasured { errors: report.errors });
        }
        Ok(())
    }

    fn workload(self) -> Result<Workload, Failure> {
        let mix = self.ycsb.map_or_else(|| self.workload.into(), Mix::from);
        let (bucket, cleanup) = match (self.bucket, self.keep || self.names.is_some()) {
            (Some(bucket), true) => (bucket, Cleanup::Nothing),
            (Some(bucket), false) => (bucket, Cleanup::Keys),
            (None, true) => (mix.own_bucket(), Cleanup::Nothing),
            (None, false) => (format!("{}-{:08x}", bench::OWN_BUCKET, rand::random::<u32>()), Cleanup::Bucket),
        };
        let half_the_cores = available_parallelism().map_or(1, |cores| cores.get().div_ceil(2) as u32);
        let workload = Workload {
            threads: self.threads.unwrap_or(half_the_cores).min(self.connections),
            bucket,
            cleanup,
            keys: self.keys,
            names: self.names,
            connections: self.connections,
            depth: self.depth,
            length: Duration::from_secs(self.seconds.into()),
            rate: self.rate.map(f64::from),
            direct: self.direct,
            zipf: self.zipf.or(mix.theta),
            mix,
            values: Values::new(usize::try_from(self.value_size).unwrap_or(usize::MAX)),
        };
        let (keys, workers) = (workload.keys, workload.workers());
        if keys >= workers {
            Ok(workload)
        } else {
            // Each key has only one writer, so every worker needs at least one key.
            Err(UsageError::FewKeys { keys, workers }.into())
        }
    }
}
