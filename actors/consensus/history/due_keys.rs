//! The beginning of a temporary history: the registers whose intents or outboxes are older than its first cursor
//! (HISTORY.md, rule 27). The index of expiries has them, so the cost does not follow the size of the bucket.

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::coordination::KeyRequest;
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::limits::OUTBOX_LEN_MAX;
use cartwheel::message::client::{Event, EventKind, Get, Part, QuorumOptions, RequestError};

use super::log::Log;
use crate::runtime::SharedStats;

const KEYS_AT_ONCE: usize = 128;

/// The keys that are not in the log yet; `None` before the survey.
#[derive(Default)]
pub(super) struct DueKeys(SharedStats<Option<Vec<Bytes>>>);

impl DueKeys {
    /// The outboxes of the next keys, as a page of the feed would have them; none after the last key.
    pub(super) async fn next(&self, log: &Log<'_>, source: &Bucket) -> Result<Vec<Event>, RequestError> {
        if failpoints::is_planted(PlantedBug::BeginWithoutDueKeys) {
            return Ok(Vec::new());
        }
        if self.0.lock().is_none() {
            let ring = log.node.ring();
            let surveyed =
                log.node.survey(&ring, source, &log.node.peers.nodes().chain([log.node.node]).collect()).await;
            ring.check_majorities(source.keyspace(), &surveyed.complete)?;
            *self.0.lock() = Some(Vec::from_iter(surveyed.due));
        }
        let keys = Vec::from_iter(self.0.lock().iter().flatten().rev().take(KEYS_AT_ONCE).cloned());
        let mut gets = Vec::new();
        for key in &keys {
            let (bucket, options, part) = (source.name.clone(), QuorumOptions::default(), Some(Part::Outbox));
            gets.push(KeyRequest::Get(Get { bucket, key: key.clone(), context: Bytes::new(), options, part }));
        }
        let (mut events, mut len) = (Vec::new(), 0);
        for (key, reply) in keys.into_iter().zip(log.send_all(gets).await) {
            let state = reply?.into_got().map_err(RequestError::bad_reply)?;
            len += state.values.first().map_or(0, |outbox| outbox.value.len());
            if len > OUTBOX_LEN_MAX && !events.is_empty() {
                break;
            }
            events.push(Event { key, kind: EventKind::Put, state });
        }
        Ok(events)
    }

    /// Notes that the log has the outboxes of the first `count` keys of the last page.
    pub(super) fn advance(&self, count: usize) {
        if let Some(keys) = &mut *self.0.lock() {
            keys.truncate(keys.len().saturating_sub(count));
        }
    }
}
