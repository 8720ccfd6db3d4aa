//! Whether a last-writer-wins write has to be stamped again (decision 72).

use crate::failpoints::{self, PlantedBug};
use crate::replica::ClientWrite;
use crate::time::WallTime;
use crate::version::Stamp;

/// How far a stamp may be ahead of the coordinator's time before it counts as a future stamp.
const STAMP_LEAD_MS: u64 = 1_000;

/// The stamps that have outranked a last-writer-wins write within its quorum.
#[derive(Debug)]
pub(super) struct Rank {
    /// The cluster time when the attempt began.
    now: WallTime,
    /// The lowest winning stamp that makes the client restamp the write.
    least: Option<Stamp>,
    winner: Option<Stamp>,
}

impl Rank {
    /// An earlier attempt of a `repeated` write may have been read and replaced since. Only a future stamp proves that
    /// the winner is not such a later write.
    pub(super) fn new(write: &ClientWrite, repeated: bool) -> Self {
        let may_be_restamped = write.issued.is_some_and(|issued| !issued.is_final)
            && !write.deletes_what_it_saw()
            && !failpoints::is_planted(PlantedBug::AcknowledgeAnOutrankedPut);
        let least = if repeated && write.now > WallTime(0) {
            Stamp::next(
                WallTime(write.now.0.saturating_add(STAMP_LEAD_MS)),
                Stamp::ZERO,
            )
        } else {
            Stamp::ZERO
        };
        Self {
            now: write.now,
            least: may_be_restamped.then_some(least),
            winner: None,
        }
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
