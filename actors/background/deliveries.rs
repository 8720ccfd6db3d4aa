//! The delivery of the records that an owner has missed.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::coordination::{Known, Missed};
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::limits::RANGE_BYTES_MAX;
use cartwheel::message::client::RequestError;
use cartwheel::message::replica::{HintPull, HintsPulled};
use cartwheel::store::{Family, HintKey, Range, hint_recorded, successor};
use futures::future::join_all;
use tokio::sync::{Semaphore, oneshot};

use super::HintStoreParts;
use crate::runtime::ReadRange;
use crate::wire::ReplyTo;

/// The time in which an owner has to store one record.
const HANDOFF_TIMEOUT: Duration = Duration::from_secs(5);

/// The deliveries of a pull, in times of those at once: the owner waits for eight timeouts at most.
const TURNS_PER_PULL: usize = 8;

impl HintStoreParts {
    /// Delivers the next records that an owner has missed.
    pub(super) async fn deliver(&self, pull: HintPull) -> Result<HintsPulled, RequestError> {
        let (node, at_once) = (self.node, usize::from(pull.at_once));
        let credits = Arc::new(Semaphore::new(at_once));
        let read = self.ranges.send(ReadRange(range(&pull))).await;
        let read = read.unwrap_or(Err(RequestError::Restarted { node }))?;
        let hints = read.entries.iter();
        let hints = hints.filter(|(_, value)| !self.forgets(value));
        let hints = hints.filter_map(|(key, _)| HintKey::parse(key).ok());
        let hand_offs = hints.map(|hint| self.hand_off(hint, None, &credits));
        let delivered = join_all(hand_offs).await;
        let last = read.entries.last().filter(|_| !read.whole);
        Ok(HintsPulled {
            tried: u32::try_from(delivered.len()).unwrap_or(u32::MAX),
            delivered: delivered.into_iter().map(u32::from).sum(),
            through: last.map_or_else(Bytes::new, |(key, _)| key.clone()),
        })
    }

    /// Whether a planted bug hides a hint: one that was recorded before this node has started.
    fn forgets(&self, value: &[u8]) -> bool {
        if !failpoints::is_planted(PlantedBug::ForgetHintsAtARestart) {
            return false;
        }
        let (clock, recorded) = (&self.shards.clock, hint_recorded(value));
        let age_ms = clock.now().as_micros() / 1000;
        recorded.is_none_or(|recorded| recorded.0 + age_ms < clock.wall().0)
    }

    /// Delivers one record, unless `known` proves that the owners have it. Returns whether the owner has it.
    pub(super) async fn hand_off(
        &self,
        hint: HintKey,
        known: Option<Known>,
        credits: &Arc<Semaphore>,
    ) -> bool {
        let HintKey { owner, key } = hint;
        let ring = self.shards.ring.current();
        let Some(bucket) = ring.bucket_of(key.bucket()) else {
            return false;
        };
        let target = ring.target(bucket, &key.key());
        let Ok(credit) = Arc::clone(credits).acquire_owned().await else {
            return false;
        };
        let (sender, handed_off) = oneshot::channel();
        let reply_to = ReplyTo::local(self.node, sender, credit);
        let deadline = self.shards.clock.now().after(HANDOFF_TIMEOUT);
        let missed = Missed {
            owner,
            target,
            known,
        };
        self.shards.hand_off(reply_to, missed, deadline);
        matches!(handed_off.await, Ok(Ok(_)))
    }
}

/// The hints behind the last one that the owner knows of.
fn range(pull: &HintPull) -> Range {
    let (first, until) = HintKey::range_of(pull.owner);
    Range {
        family: Family::Hints,
        from: first.max(successor(&pull.after)),
        until,
        entries_max: TURNS_PER_PULL * usize::from(pull.at_once),
        bytes_max: RANGE_BYTES_MAX,
    }
}
