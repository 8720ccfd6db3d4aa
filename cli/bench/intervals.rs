//! Reports of each second of a run: lines on a terminal, figures for the report, and a log of histograms.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, SystemTime};

use hdrhistogram::serialization::V2DeflateSerializer;
use hdrhistogram::serialization::interval_log::IntervalLogWriterBuilder;
use serde::Serialize;
use tokio::signal::unix::Signal;
use tokio::time::sleep;

use super::latencies::{Latencies, shown};
use super::recorder::SharedRecorder;
use super::schedule::Schedule;
use crate::error::failure::Failure;

const INTERVAL: Duration = Duration::from_secs(1);

/// The log gives each interval's maximum latency in milliseconds, as most HdrHistogram tools expect.
const NANOS_PER_MS: f64 = 1_000_000.0;

/// The operations that have ended in one second, or in the part of it before the end of the run. The counts of the last one
/// include the operations that were in flight then.
#[derive(Debug, Serialize)]
pub struct Second {
    /// The end of the interval, in seconds since the start.
    pub until: f64,
    pub operations: u64,
    pub errors: u64,
    pub p50_ms: Option<f64>,
    pub p99_ms: Option<f64>,
    pub max_ms: Option<f64>,
}

impl Second {
    /// Counts the operations that have ended after the last of `all`, so that the seconds add up to the run.
    pub fn add_late(all: &mut [Self], recorders: &[SharedRecorder]) {
        let counted: u64 = all.iter().map(|second| second.errors).sum();
        let Some(last) = all.last_mut() else {
            return;
        };
        for recorder in recorders {
            let mut recorder = recorder.lock();
            last.operations += recorder.end_interval().count();
            last.errors += recorder.errors();
        }
        last.errors -= counted;
    }
}

pub struct Intervals {
    /// The histogram log. Writes are unbuffered, so that an interrupted run keeps its intervals.
    log: Option<File>,
    /// Whether each interval is also printed.
    prints: bool,
}

impl Intervals {
    pub fn new(log: Option<&Path>, prints: bool) -> Result<Self, Failure> {
        let create = |path: &Path| {
            File::create(path).map_err(|cause| Failure::File { action: "create", path: path.to_owned(), cause })
        };
        let log = log.map(create).transpose()?;
        Ok(Self { log, prints })
    }

    /// Reports the latencies once a second until the end of the run, which SIGINT brings forward. Also returns whether
    /// it did.
    pub async fn report(
        self,
        schedule: &Schedule,
        recorders: &[SharedRecorder],
        interrupt: &mut Signal,
    ) -> io::Result<(Vec<Second>, bool)> {
        let mut log: Box<dyn Write> = match self.log {
            Some(file) => Box::new(file),
            None => Box::new(io::sink()),
        };
        let mut serializer = V2DeflateSerializer::new();
        let start = SystemTime::now();
        // Log readers need both the start time and the base time, or they guess the origin of the timestamps.
        let mut writer = IntervalLogWriterBuilder::new()
            .with_start_time(start)
            .with_base_time(start)
            .with_max_value_divisor(NANOS_PER_MS)
            .begin_log_with(&mut log, &mut serializer)?;
        let (mut seconds, mut from, mut earlier_errors, mut is_interrupted) = (Vec::new(), Duration::ZERO, 0, false);
        while let Some(rest) = schedule.rest() {
            // Sleep until a whole second, so that the intervals don't drift.
            let next = (INTERVAL * (seconds.len() as u32 + 1)).saturating_sub(schedule.elapsed());
            tokio::select! {
                biased;
                _ = interrupt.recv() => {
                    schedule.stop();
                    is_interrupted = true;
                }
                () = sleep(rest.min(next)) => {}
            }
            let (until, mut latencies, mut errors) = (schedule.elapsed(), Latencies::default(), 0);
            for recorder in recorders {
                let mut recorder = recorder.lock();
                latencies.add(&recorder.end_interval());
                errors += recorder.errors();
            }
            let written = writer.write_histogram(latencies.nanos(), from, until - from, None);
            written.map_err(io::Error::other)?;
            if self.prints {
                crate::output::note(&line(until, until - from, &latencies, errors));
            }
            seconds.push(Second {
                until: (until.as_secs_f64() * 1000.0).round() / 1000.0,
                operations: latencies.count(),
                errors: errors - earlier_errors,
                p50_ms: latencies.percentile_ms(50.0),
                p99_ms: latencies.percentile_ms(99.0),
                max_ms: latencies.max_ms(),
            });
            (from, earlier_errors) = (until, errors);
        }
        Ok((seconds, is_interrupted))
    }
}

/// Formats the latencies of one second, and the number of errors since the start of the run.
fn line(until: Duration, length: Duration, latencies: &Latencies, errors: u64) -> String {
    #[expect(clippy::cast_precision_loss, reason = "a count far below 2^52")]
    let rate = latencies.count() as f64 / length.as_secs_f64();
    format!(
        "{:4.0} s  {rate:8.0}/s  p50 {:>7} ms  p99 {:>7} ms  {errors} errors",
        until.as_secs_f64(),
        shown(latencies.percentile_ms(50.0)),
        shown(latencies.percentile_ms(99.0)),
    )
}
