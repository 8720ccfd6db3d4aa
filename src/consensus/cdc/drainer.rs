//! The decisions of a drainer, which moves changes from outboxes to segments. Any number of drainers may run at once.

use std::time::Duration;

use bytes::Bytes;

use super::segment::{Beginning, Control, Segment, malformed};
use crate::bucket::Bucket;
use crate::consensus::messages::transaction::Step;
use crate::consensus::register::Outbox;
use crate::failpoints::{self, PlantedBug};
use crate::key::BucketId;
use crate::message::client::{ClosedHistory, RequestError, Watched};
use crate::message::decode_value;
use crate::time::{Moment, WallTime};

/// While a drainer is behind, it stores its cursor this often, so that the next drainer repeats little.
const PROGRESS_INTERVAL_MS: u64 = 10_000;

/// What a drainer knows of its log.
#[derive(Debug)]
pub struct Drainer {
    /// The number of the last segment; 0 before the first.
    pub last: u64,
    /// The cursor of the last segment, or a later one if the feed has had no change since.
    pub cursor: Bytes,
    /// The trims of the last segment that have not succeeded. They precede the next read of the feed (rule 3).
    pub trims: Vec<(Bytes, Step)>,
    /// The control register, as it was after the last segment was read or put.
    pub control: Control,
    pub closed_ms: u64,
    pub newest_ms: u64,
    beginning: Beginning,
    /// The beginning in the last segment. Only this drainer knows of a later one.
    stored_beginning: Beginning,
    written_ms: u64,
}

impl Drainer {
    /// The drainer after the segment with this number.
    pub fn after(last: u64, segment: &Segment, control: Control) -> Self {
        let mut trims = Vec::new();
        for (key, outbox) in &segment.outboxes {
            if let Some((ballot, _)) = outbox.newest() {
                trims.push((key.clone(), Step::Trim { history: outbox.history, up_to: ballot.0 }));
            }
        }
        let Segment { written_ms, newest_ms, closed_ms, beginning, .. } = *segment;
        let (cursor, stored_beginning) = (segment.cursor.clone(), beginning);
        Self { last, cursor, trims, control, closed_ms, newest_ms, beginning, stored_beginning, written_ms }
    }

    pub fn is_announced(&self) -> bool {
        self.beginning != Beginning::Unannounced
    }

    /// Notes that every proposer knows of the history. It begins once all keys are read anew, which waits for the intents
    /// from before (rule 18).
    pub fn note_announcement(&mut self) {
        if self.is_announced() {
            return;
        }
        self.beginning = Beginning::Scanning;
        if !failpoints::is_planted(PlantedBug::BeginWithoutAScan) {
            self.cursor = Bytes::new();
        }
    }

    /// Whether the history is announced, and has not begun.
    pub fn is_beginning(&self) -> bool {
        self.beginning == Beginning::Scanning
    }

    /// Whether the next page may wait for a change, and so may come from a cache.
    pub fn may_wait(&self) -> bool {
        // A page that closes the floor must have every acknowledged write (rule 15).
        let is_closing = self.control.floor_ms > self.closed_ms;
        // A request that closes the history knows no announcement. If its segment comes first, the scan restarts.
        !is_closing && self.beginning == self.stored_beginning
    }

    /// What a reader learns of the history whose bucket of segments has this id.
    pub fn describe(&self, id: BucketId) -> ClosedHistory {
        let earliest_ms = match self.beginning {
            Beginning::At(time_ms) => Some(time_ms.max(self.control.dropped_ms)),
            Beginning::Unannounced | Beginning::Scanning => None,
        };
        ClosedHistory { id, earliest_ms, end: self.last + 1 }
    }

    /// Takes the page of outboxes after the cursor. `now` is verified. Returns the next segment, or `None` if only the cursor has moved.
    pub fn next_segment(
        &mut self,
        source: &Bucket,
        page: Watched,
        now: WallTime,
    ) -> Result<Option<Segment>, RequestError> {
        let drops_tombstones = !page.is_caught_up && failpoints::is_planted(PlantedBug::ReadAllWithoutTombstones);
        let (mut outboxes, mut newest_ms) = (Vec::new(), self.newest_ms);
        for event in page.events {
            let Some(found) = event.state.values.first() else {
                continue;
            };
            let outbox: Outbox = decode_value(&found.value).map_err(|_| malformed("an outbox"))?;
            if outbox.history > source.history_number {
                let cause = "it was turned off and on again".to_owned();
                return Err(RequestError::NotInHistory { name: source.name.clone(), cause });
            }
            if outbox.history == source.history_number && !(drops_tombstones && outbox.value.is_none()) {
                newest_ms =
                    newest_ms.max(outbox.newest().ok_or_else(|| malformed("an outbox"))?.1).max(self.closed_ms + 1);
                outboxes.push((event.key, outbox));
            }
        }
        // An idle log renews its cursor well before the feed's retention ends.
        let interval_ms = if page.is_caught_up { source.log_retention_ms() / 2 } else { PROGRESS_INTERVAL_MS };
        let (mut closed_ms, mut beginning) = (self.closed_ms, self.beginning);
        if page.is_caught_up || failpoints::is_planted(PlantedBug::CloseWithALaggingPage) {
            closed_ms = closed_ms.max(self.control.floor_ms);
            if beginning == Beginning::Scanning {
                newest_ms = newest_ms.max(now.0);
                beginning = Beginning::At(newest_ms);
            }
        }
        let has_news = !outboxes.is_empty() || (closed_ms, beginning) != (self.closed_ms, self.stored_beginning);
        if !has_news && now.0.abs_diff(self.written_ms) < interval_ms {
            self.cursor = page.cursor;
            return Ok(None);
        }
        let (cursor, after_ms) = (page.cursor, self.closed_ms);
        Ok(Some(Segment { cursor, written_ms: now.0, newest_ms, closed_ms, after_ms, beginning, outboxes }))
    }
}

/// How far a drainer is behind.
#[derive(Clone, Debug)]
pub struct Lag {
    caught_up_at: Moment,
    pub error: Option<String>,
}

impl Lag {
    /// The longest wait for a change, which is no lag.
    pub const POLL: Duration = Duration::from_secs(2);

    pub fn new(now: Moment) -> Self {
        Self { caught_up_at: now, error: None }
    }

    /// Notes the end of a pass, whose outcome says whether it has caught up with the feed.
    pub fn note(&mut self, outcome: &Result<bool, RequestError>, now: Moment) {
        self.error = outcome.as_ref().err().map(RequestError::to_string);
        if *outcome == Ok(true) {
            self.caught_up_at = now;
        }
    }

    pub fn at(&self, now: Moment) -> Duration {
        now.since(self.caught_up_at).saturating_sub(Self::POLL)
    }
}
