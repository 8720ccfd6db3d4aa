//! Whether a last-writer-wins write has lost to a newer stamp, and must be retried with a new stamp (decision 72).

use crate::failpoints::{self, PlantedBug};
use crate::replica::ClientWrite;
use crate::time::WallTime;
use crate::version::Stamp;

/// How far a stamp may be ahead of the coordinator's time before it counts as a future stamp.
const STAMP_LEAD_MS: u64 = 1_000;

/// The newer stamps to which a last-writer-wins write has lost on the replicas of its quorum.
#[derive(Debug)]
pub(super) struct Rank {
    /// The cluster time at which this attempt of the write began.
    now: WallTime,
    /// The client must restamp the write only if the write loses to a stamp that is at least this high.
    least: Option<Stamp>,
    winner: Option<Stamp>,
}

impl Rank {
    /// An earlier attempt of a `repeated` write may have been read and overwritten since, and must stay overwritten. A
    /// `repeated` write is therefore restamped only if it loses to a stamp in the future.
    pub(super) fn new(write: &ClientWrite, repeated: bool) -> Self {
        let may_be_restamped = write.issued.is_some_and(|issued| !issued.is_final)
            && !write.deletes_what_it_saw()
            && !failpoints::is_planted(PlantedBug::AcknowledgeAnOutrankedPut);
        let least = if repeated && write.now > WallTime(0) {
            Stamp::next(WallTime(write.now.0.saturating_add(STAMP_LEAD_MS)), Stamp::ZERO)
        } else {
            Stamp::ZERO
        };
        Self { now: write.now, least: may_be_restamped.then_some(least), winner: None }
    }

    pub(super) fn lose_to(&mut self, stamp: Stamp) {
        self.winner = self.winner.max(Some(stamp));
    }

    /// The winning stamp and the cluster time, if the client must restamp the write.
    pub(super) fn outranked(&self) -> Option<(Stamp, WallTime)> {
        let (winner, least) = self.winner.zip(self.least)?;
        (winner >= least).then_some((winner, self.now))
    }
}
