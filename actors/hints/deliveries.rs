//! The delivery of hinted records to their owners.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::background::{ClientLoad, StepReport};
use cartwheel::coordination::{Known, Missed};
use cartwheel::limits::RANGE_BYTES_MAX;
use cartwheel::message::client::{JobKind, RequestError};
use cartwheel::message::{Message, decode};
use cartwheel::node::NodeId;
use cartwheel::replica::messages::{HintPull, HintsPulled};
use cartwheel::store::{Family, HintKey, Range, successor};
use futures::future::join_all;
use tokio::sync::{Semaphore, oneshot};

use crate::background::NodeContext;
use crate::background::local_records::LocalRecords;
use crate::frames::ReplyTo;

/// The timeout for an owner to store one record.
const HANDOFF_TIMEOUT: Duration = Duration::from_secs(5);

/// How long an owner's hint pull waits while the job is throttled. The owner pulls again in its next round.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(4);

/// Hints per page, as a multiple of the concurrent deliveries: a page takes at most eight handoff timeouts.
const TURNS_PER_PULL: usize = 8;

#[derive(Clone, Copy)]
pub(crate) struct Deliveries<'a>(pub(crate) &'a NodeContext);

impl Deliveries<'_> {
    /// Delivers one page of an owner's hints after a cursor, as one step of the job `hints`. `remote` counts the client
    /// requests of the owner since the last page.
    pub(super) async fn deliver(
        self,
        owner: NodeId,
        after: Bytes,
        remote: ClientLoad,
    ) -> Result<HintsPulled, RequestError> {
        let nothing = |through| HintsPulled { tried: 0, delivered: 0, through };
        // Most pulls find no hint, and need no permit from the scheduler.
        if self.0.reader.read(range(owner, &after, 1)).await?.entries.is_empty() {
            return Ok(nothing(Bytes::new()));
        }
        let admitted = tokio::time::timeout(ADMISSION_TIMEOUT, self.0.scheduler.admit(JobKind::Hints));
        let Ok(Ok(permit)) = admitted.await else {
            return Ok(nothing(after));
        };
        let at_once = permit.grant.concurrency;
        let page = range(owner, &after, TURNS_PER_PULL * usize::from(at_once));
        let read = self.0.reader.read(page).await?;
        let hints = read.entries.iter().filter_map(|(key, _)| HintKey::parse(key).ok());
        let hints = Vec::from_iter(hints);
        // Fetch the owners' clocks only for a backlog of several pages: they cost a round trip and a few kilobytes.
        let known = if read.whole && after.is_empty() { None } else { self.known_in_remote_zones(&hints).await };
        let report = self.hand_off_all(hints.into_iter(), known.as_ref(), at_once).await;
        permit.finish(StepReport { remote, ..report });
        let last = read.entries.last().filter(|_| !read.whole);
        Ok(HintsPulled {
            tried: report.outcome.tried,
            delivered: report.outcome.delivered,
            through: last.map_or_else(Bytes::new, |(key, _)| key.clone()),
        })
    }

    /// The slice clocks of the remote owners that these hints send records to. Such an owner first pulls from its own
    /// zone, and then needs few of the records.
    async fn known_in_remote_zones(self, hints: &[HintKey]) -> Option<Known> {
        let (ring, mut remote) = (self.0.ring(), BTreeSet::new());
        for hint in hints {
            let placement = ring.placement(hint.key.slice());
            if placement.owners().contains(&self.0.node) {
                remote.insert(hint.owner);
            } else {
                remote.extend(placement.owners());
            }
        }
        remote.retain(|owner| self.0.is_remote(*owner) && self.0.is_healthy(*owner));
        if remote.is_empty() {
            return None;
        }
        Some(Known { view: ring.layout().view(), clocks: Arc::new(self.0.clocks_of(remote).await) })
    }

    /// Delivers hinted records with bounded concurrency. Skips records that the owners' slice clocks in `known` cover.
    pub(crate) async fn hand_off_all(
        self,
        hints: impl Iterator<Item = HintKey>,
        known: Option<&Known>,
        at_once: u16,
    ) -> StepReport {
        let credits = Arc::new(Semaphore::new(at_once.into()));
        let hints: Vec<_> = hints.collect();
        let gone = LocalRecords(self.0).gone(hints.iter().map(|hint| hint.key.bucket()), None).await;
        let hand_offs = hints.into_iter().map(async |hint| {
            if gone.contains(&hint.key.bucket()) {
                let _credit = credits.acquire().await.ok()?;
                return LocalRecords(self.0).discard_hinted(hint).await.then_some(0);
            }
            self.hand_off(hint, known.cloned(), &credits).await
        });
        let mut report = StepReport::default();
        for bytes in join_all(hand_offs).await {
            report.outcome.tried += 1;
            report.outcome.delivered += u32::from(bytes.is_some());
            report.bytes += bytes.unwrap_or(0);
        }
        report
    }

    /// Delivers one hinted record. Returns the record's size if the owner has stored the record.
    async fn hand_off(self, hint: HintKey, known: Option<Known>, credits: &Arc<Semaphore>) -> Option<u64> {
        let ring = self.0.ring();

        let HintKey { owner, key } = hint;
        let target = ring.target(ring.bucket_of(key.bucket())?, &key.key());
        let credit = Arc::clone(credits).acquire_owned().await.ok()?;
        let (sender, handed_off) = oneshot::channel();
        let reply_to = ReplyTo::local(self.0.node, sender, credit);
        let missed = Missed { owner, target, known };
        self.0.shards.hand_off(reply_to, missed, self.0.now().after(HANDOFF_TIMEOUT));
        decode(HintPull::KIND, &handed_off.await.ok()?.ok()?.into_bytes()).ok()
    }
}

/// Key range of the owner's hints after its cursor.
fn range(owner: NodeId, after: &Bytes, entries_max: usize) -> Range {
    let (first, until) = HintKey::range_of(owner);
    Range {
        family: Family::Hints,
        from: first.max(successor(after)),
        until,
        entries_max,
        bytes_max: RANGE_BYTES_MAX,
        is_reversed: false,
        selection: None,
        skipped: Vec::new(),
    }
}
