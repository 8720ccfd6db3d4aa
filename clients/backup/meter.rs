//! The totals, progress and rate limit of a backup, a verification or a restore.

use std::cell::Cell;
use std::num::NonZeroU64;
use std::ops::AddAssign;
use std::time::Duration;

use serde::Serialize;
use tokio::time::{Instant, sleep_until};

use crate::host::{Event, Host};

/// The work of one command.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Totals {
    /// The bytes of one copy of the records that were moved.
    pub bytes: u64,
    pub records: u64,
    /// The records that a restore did not write, since an interrupted restore had written them.
    pub skipped_records: u64,
    /// The values of a restore whose time to live has ended since the backup.
    pub expired_values: u64,
    /// The writes that the restore of a bucket has left out, since the backup has no commit of their transactions.
    pub discarded_intents: u64,
    /// The keys that the restore of a bucket has replaced or deleted by its history.
    pub corrected_keys: u64,
    /// The bytes of the segments that a backup shares with earlier backups.
    pub reused_bytes: u64,
}

impl AddAssign for Totals {
    fn add_assign(&mut self, other: Self) {
        self.bytes += other.bytes;
        self.records += other.records;
        self.skipped_records += other.skipped_records;
        self.expired_values += other.expired_values;
        self.discarded_intents += other.discarded_intents;
        self.corrected_keys += other.corrected_keys;
        self.reused_bytes += other.reused_bytes;
    }
}

pub struct Meter<'a> {
    host: &'a dyn Host,
    rate: Option<NonZeroU64>,
    /// The time from which the rate limit allows more bytes.
    free: Cell<Instant>,
    steps: Cell<usize>,
    moved: Cell<u64>,
}

impl<'a> Meter<'a> {
    pub fn start(host: &'a dyn Host, action: &'static str, steps: usize, rate: Option<NonZeroU64>) -> Self {
        host.report(Event::Began { action, steps });
        Self { host, rate, free: Cell::new(Instant::now()), steps: Cell::new(0), moved: Cell::new(0) }
    }

    pub fn step(&self) {
        self.steps.set(self.steps.get() + 1);
        self.report();
    }

    /// Counts bytes, and waits until the rate limit allows them. Idle time is not saved up for a burst.
    pub async fn pace(&self, bytes: usize) {
        self.moved.set(self.moved.get() + bytes as u64);
        self.report();
        if let Some(rate) = self.rate {
            let turn = self.free.get().max(Instant::now());
            self.free.set(turn + Duration::from_secs_f64(bytes as f64 / rate.get() as f64));
            sleep_until(turn).await;
        }
    }

    fn report(&self) {
        self.host.report(Event::Progress { steps: self.steps.get(), bytes: self.moved.get() });
    }
}

impl Drop for Meter<'_> {
    fn drop(&mut self) {
        self.host.report(Event::Ended);
    }
}

#[cfg(test)]
mod tests {
    use time::OffsetDateTime;

    use super::*;

    impl Host for () {
        fn report(&self, _: Event<'_>) {}

        fn now(&self) -> OffsetDateTime {
            OffsetDateTime::UNIX_EPOCH
        }

        fn random(&self) -> u16 {
            0
        }
    }

    #[tokio::test(start_paused = true)]
    async fn concurrent_work_shares_the_rate() {
        let (meter, began) = (Meter::start(&(), "test", 0, NonZeroU64::new(1_000_000)), Instant::now());
        futures::future::join_all((0..5).map(|_| meter.pace(500_000))).await;
        assert_eq!(began.elapsed().as_millis(), 2000);
    }
}
