//! The ranges of the index of expiries that each pass of the job `gc` reads (REPLICATION.md, "Expiry").

use bytes::Bytes;

use crate::store::index::expiry_entry;
use crate::time::WallTime;

/// Most passes begin where the last one ended, since a read of removed entries is slow until their compaction. Once in so
/// many passes, a pass begins at the start: a record may arrive after it has expired.
const PASSES_PER_FULL_ONE: u32 = 30;

/// The most ranges that wait for a retry. The next full pass finds the others.
const RETRIES_MAX: usize = 256;

/// A range of the index of expiries.
pub type ExpiryEntries = std::ops::Range<Bytes>;

/// The progress in the index of expiries since the last full pass.
#[derive(Debug, Default)]
pub struct ExpiryScan {
    /// The number of passes that have begun.
    passes: u32,
    /// The entries that are due, and that no pass has read.
    unread: ExpiryEntries,
    /// The ranges with registers, and the passes that found them. Only its proposer expires a register, which takes
    /// longer after a failover (CONSENSUS.md), so these ranges are read again with exponential backoff.
    retries: Vec<(ExpiryEntries, u32)>,
    /// Whether most registers of a step have timed out in this pass.
    lacks_proposers: bool,
}

impl ExpiryScan {
    /// Begins a pass over the entries that are due at `now`.
    pub fn begin_pass(&mut self, now: WallTime) {
        if self.passes.is_multiple_of(PASSES_PER_FULL_ONE) {
            *self = Self::default();
            self.unread.start = expiry_entry(WallTime(0), &[]);
        }
        self.passes += 1;
        self.lacks_proposers = false;
        let end = expiry_entry(now, &[]);
        // The clocks of a majority may have been ahead.
        self.unread = self.unread.start.clone().min(end.clone())..end;
    }

    pub fn unread(&self) -> &ExpiryEntries {
        &self.unread
    }

    /// Whether this pass still asks proposers to expire registers.
    pub fn asks_proposers(&self) -> bool {
        !self.lacks_proposers
    }

    /// Notes how many of a step's `registers` have timed out at their proposers. If most have, the pass asks no further
    /// proposer: registers without a quorum must not delay other buckets.
    pub fn asked_proposers(&mut self, registers: usize, timed_out: usize) {
        self.lacks_proposers = timed_out > registers / 2;
    }

    /// Notes that the entries before `next` were read. `registers` is the part of them to retry, if it has registers.
    pub fn advance(&mut self, next: Bytes, registers: Option<ExpiryEntries>) {
        self.unread.start = next;
        let has_room = self.retries.len() < RETRIES_MAX;
        self.retries.extend(registers.filter(|_| has_room).map(|entries| (entries, self.passes)));
    }

    /// The ranges with registers that this pass reads again: 1, 2, 4, … passes after they were found.
    pub fn due_retries(&self) -> Vec<ExpiryEntries> {
        let due = self.retries.iter().filter(|(_, found)| (self.passes - found).is_power_of_two());
        due.map(|(entries, _)| entries.clone()).collect()
    }

    /// Ends the retries of a range that has no entries left.
    pub fn end_retries(&mut self, entries: &ExpiryEntries) {
        self.retries.retain(|(own, _)| own != entries);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(time: u64) -> Bytes {
        expiry_entry(WallTime(time), &[])
    }

    /// A scan whose first pass has found registers, and has read up to the time 10.
    fn with_registers() -> ExpiryScan {
        let mut scan = ExpiryScan::default();
        scan.begin_pass(WallTime(10));
        scan.advance(at(10), Some(at(3)..at(5)));
        assert_eq!(scan.due_retries(), []);
        scan
    }

    #[test]
    fn a_pass_continues_the_last_pass_unless_it_is_a_full_pass_or_time_went_back() {
        let mut scan = with_registers();
        for _ in 1..PASSES_PER_FULL_ONE - 1 {
            scan.begin_pass(WallTime(20));
            assert_eq!(*scan.unread(), at(10)..at(20));
        }
        scan.begin_pass(WallTime(7));
        assert_eq!(*scan.unread(), at(7)..at(7));
        scan.begin_pass(WallTime(20));
        assert_eq!(*scan.unread(), at(0)..at(20));
    }

    #[test]
    fn registers_are_retried_with_exponential_backoff_until_the_next_full_pass() {
        let mut scan = with_registers();
        let retried = (1..70).filter(|_| {
            scan.begin_pass(WallTime(20));
            scan.due_retries() == [at(3)..at(5)]
        });
        assert_eq!(Vec::from_iter(retried), [1, 2, 4, 8, 16]);
    }

    #[test]
    fn retries_are_bounded_and_end_with_their_entries() {
        let mut scan = with_registers();
        (0..1000).for_each(|time| scan.advance(at(10), Some(at(time)..at(time + 1))));
        scan.end_retries(&(at(3)..at(5)));
        scan.begin_pass(WallTime(20));
        assert_eq!(scan.due_retries().len(), RETRIES_MAX - 1);
    }

    #[test]
    fn after_most_registers_time_out_no_proposer_is_asked_until_the_next_pass() {
        let mut scan = with_registers();
        for (registers, timed_out, asks) in [(0, 0, true), (4, 2, true), (4, 3, false)] {
            scan.asked_proposers(registers, timed_out);
            assert_eq!(scan.asks_proposers(), asks);
        }
        scan.begin_pass(WallTime(20));
        assert!(scan.asks_proposers());
    }
}
