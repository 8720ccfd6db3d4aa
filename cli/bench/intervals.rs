//! Reports of each second of a run: lines on a terminal, and a log of histograms.

use std::cell::RefCell;
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, SystemTime};

use hdrhistogram::serialization::V2DeflateSerializer;
use hdrhistogram::serialization::interval_log::IntervalLogWriterBuilder;
use tokio::time::sleep;

use super::latencies::Latencies;
use super::recorder::Recorder;
use super::schedule::Schedule;
use crate::error::failure::Failure;

const INTERVAL: Duration = Duration::from_secs(1);

/// The log gives each interval's maximum latency in milliseconds, as most HdrHistogram tools expect.
const NANOS_PER_MS: f64 = 1_000_000.0;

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

    /// Reports the latencies once a second until the end of the run.
    pub async fn report(self, schedule: &Schedule, recorder: &RefCell<Recorder>) -> io::Result<()> {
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
        let mut from = Duration::ZERO;
        while let Some(rest) = schedule.rest() {
            sleep(rest.min(INTERVAL)).await;
            let until = schedule.elapsed();
            let latencies = recorder.borrow_mut().end_interval();
            let written = writer.write_histogram(latencies.nanos(), from, until - from, None);
            written.map_err(io::Error::other)?;
            if self.prints {
                let errors = recorder.borrow().errors();
                crate::output::note(&line(until, until - from, &latencies, errors));
            }
            from = until;
        }
        Ok(())
    }
}

/// Formats the latencies of one second, and the number of errors since the start of the run.
fn line(until: Duration, length: Duration, latencies: &Latencies, errors: u64) -> String {
    #[expect(clippy::cast_precision_loss, reason = "a count far below 2^52")]
    let rate = latencies.count() as f64 / length.as_secs_f64();
    format!(
        "{:4.0} s  {rate:8.0}/s  p50 {:7.3} ms  p99 {:7.3} ms  {errors} errors",
        until.as_secs_f64(),
        latencies.percentile_ms(50.0),
        latencies.percentile_ms(99.0),
    )
}
