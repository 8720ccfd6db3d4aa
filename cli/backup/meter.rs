//! The progress bar, totals and rate limit of a backup, a verification or a restore.

use std::cell::Cell;
use std::num::NonZeroU64;
use std::ops::AddAssign;
use std::time::Duration;

use bytesize::ByteSize;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use serde::Serialize;
use tokio::time::{Instant, sleep_until};

/// The work of one command.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Totals {
    /// The bytes of one copy of the records that were moved.
    pub bytes: u64,
    pub records: u64,
    /// The records that a restore did not write, since an interrupted restore had written them.
    pub skipped_records: u64,
    /// The bytes of the segments that a backup shares with earlier backups.
    pub reused_bytes: u64,
}

impl AddAssign for Totals {
    fn add_assign(&mut self, other: Self) {
        self.bytes += other.bytes;
        self.records += other.records;
        self.skipped_records += other.skipped_records;
        self.reused_bytes += other.reused_bytes;
    }
}

pub struct Meter {
    bar: ProgressBar,
    began: Instant,
    rate: Option<NonZeroU64>,
    /// The time from which the rate limit allows more bytes.
    free: Cell<Instant>,
    moved: Cell<u64>,
}

impl Meter {
    /// Shows a bar of `steps` steps on a terminal.
    pub fn start(action: &'static str, steps: usize, rate: Option<NonZeroU64>) -> Self {
        let style = ProgressStyle::with_template("{prefix} {bar:30} {percent}% {msg}, {eta} left");
        let bar = ProgressBar::new(steps as u64)
            .with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
            .with_prefix(action)
            .with_finish(ProgressFinish::AndClear);
        let began = Instant::now();
        Self {
            bar,
            began,
            rate,
            free: Cell::new(began),
            moved: Cell::new(0),
        }
    }

    pub fn step(&self) {
        self.bar.inc(1);
    }

    /// Counts bytes, and waits until the rate limit allows them. A pause earns no burst.
    pub async fn pace(&self, bytes: usize) {
        let (now, moved) = (Instant::now(), self.moved.get() + bytes as u64);
        self.moved.set(moved);
        let megabytes = moved as f64 / 1e6;
        let rate = megabytes / (now - self.began).as_secs_f64().max(0.001);
        self.bar
            .set_message(format!("{megabytes:.0} MB, {rate:.1} MB/s"));
        if let Some(rate) = self.rate {
            let turn = self.free.get().max(now);
            self.free
                .set(turn + Duration::from_secs_f64(bytes as f64 / rate.get() as f64));
            sleep_until(turn).await;
        }
    }
}

/// Parses the value of `--rate`.
pub fn rate(word: &str) -> Result<NonZeroU64, &'static str> {
    let bytes = word.strip_suffix("/s").unwrap_or(word).parse::<ByteSize>();
    let rate = bytes.ok().and_then(|bytes| NonZeroU64::new(bytes.as_u64()));
    rate.ok_or("expected bytes per second, such as 50MB")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn concurrent_work_shares_the_rate() {
        let meter = Meter::start("test", 0, rate("1MB").ok());
        futures::future::join_all((0..5).map(|_| meter.pace(500_000))).await;
        assert_eq!(meter.began.elapsed().as_millis(), 2000);
    }
}
