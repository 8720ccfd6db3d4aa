//! Streams: the bulk of a transfer, which the following exchanges complete and prove (REPLICATION.md, "Bulk transfer").
//!
//! ```text
//!   node ── SliceRead ──► source          page by page, several slices at once
//!        ── ingests a table of the pages
//! ```
//!
//! A stream runs while the node takes writes. With a snapshot before the first write, a rebuilding owner would refuse
//! writes for hours, and nearly every Merkle leaf would differ afterwards.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use cartwheel::anti_entropy::merkle::LEAVES;
use cartwheel::anti_entropy::repair::{Exchange, PullError};
use cartwheel::anti_entropy::transfer::{NewTable, Page, Stream, Streams};
use cartwheel::background::{Delivered, Grant, RemoteLoad, StepReport};
use cartwheel::limits::RANGE_BYTES_MAX;
use cartwheel::message::client::{JobKind, SlicePage, SliceRead};
use cartwheel::node::NodeId;
use cartwheel::ring::layout::View;
use cartwheel::store::SliceId;
use cartwheel::time::WallTime;
use futures::future::join_all;
use futures::{StreamExt, TryStreamExt};

use super::exchange::Exchanges;
use super::ingestion::COMPACTION_POLL;
use super::ingestion::Ingestion;
use crate::background::context::NodeContext;
use crate::background::exchange_error::{ExchangeError, REPLY_TIMEOUT};
use crate::bridge::CallError;

/// The slices that are streamed at once: while one table is written, the pages of the others arrive.
const STREAMS_AT_ONCE: usize = 3;

/// How often slices are streamed before one exchange. A later round makes up for a source that failed.
const ROUNDS_MAX: usize = 3;

/// A source that takes longer to name its slices is not asked for them.
const OFFER_TIMEOUT: Duration = Duration::from_secs(2);

/// The time between two requests for offers. Each reads all Merkle roots on both nodes, while client requests wait.
const OFFER_INTERVAL: Duration = Duration::from_millis(25);

/// A large cluster shortens the interval, so that all requests are sent within this time.
const OFFERS_WITHIN: Duration = Duration::from_secs(1);

/// The bytes of a page under client load. Copying a larger page would delay requests on both nodes.
pub(super) const PAGE_BYTES_UNDER_LOAD: usize = 256 * 1024;

/// The position of a stream, which stays valid when the source changes.
#[derive(Default)]
struct Position {
    after: Bytes,
    table: NewTable,
    stored: u64,
}

#[derive(Clone, Copy)]
pub(super) struct SliceStreams<'a>(pub(super) &'a NodeContext);

impl SliceStreams<'_> {
    /// Begins an exchange. A transfer first streams the slices that this node mostly lacks.
    pub(super) async fn begin_after_streams(
        self,
        kind: JobKind,
        peer: NodeId,
        complete_as_of: Option<WallTime>,
    ) -> Result<Exchange, ExchangeError> {
        let mut exchange = Exchanges(self.0).begin(peer, complete_as_of).await?;
        let slices = Exchanges(self.0).slices_to_transfer(kind).unwrap_or_default();
        for _ in 0..ROUNDS_MAX {
            if exchange.to_stream(&slices).is_empty() {
                break;
            }
            exchange.progress(&slices).into_iter().for_each(|progress| self.0.scheduler.set_progress(kind, progress));
            let stored = self.stream_all(kind, &slices).await?;
            exchange = Exchanges(self.0).begin(peer, complete_as_of).await?;
            if stored == 0 {
                break;
            }
        }
        Ok(exchange)
    }

    /// Asks the peers which of `slices` they can stream, and streams these. Returns the number of records stored.
    async fn stream_all(self, kind: JobKind, slices: &BTreeSet<SliceId>) -> Result<u64, ExchangeError> {
        let (ring, began_in, mut streams) = (self.0.ring(), Exchanges(self.0).conditions(), Streams::default());
        let sources = self.0.exchange_peers(&ring);
        let interval = OFFER_INTERVAL.min(OFFERS_WITHIN / sources.len().max(1) as u32);
        let offers = sources.into_iter().zip(0..).map(async |(source, turn): (NodeId, u32)| {
            tokio::time::sleep(interval * turn).await;
            let exchange =
                tokio::time::timeout(OFFER_TIMEOUT, Exchanges(self.0).begin(source, None)).await.ok()?.ok()?;
            let is_reader = |slice: &SliceId| ring.placement(*slice).readers().contains(&source);
            Some((source, exchange.to_stream(slices).into_iter().filter(is_reader).collect::<Vec<_>>()))
        });
        join_all(offers).await.into_iter().flatten().for_each(|(source, slices)| streams.offer(source, slices));
        let zone = ring.layout().zone(self.0.node);
        let planned = streams.plan(|source| ring.layout().zone(source) == zone);
        let transfer = Transfer { node: self.0, kind, began_in, loads: RefCell::default(), failed: RefCell::default() };
        let streamed = futures::stream::iter(planned).map(|stream| transfer.stream(stream));
        streamed.buffer_unordered(STREAMS_AT_ONCE).try_fold(0, async |sum, stored| Ok(sum + stored)).await
    }
}

/// The state that the streams of one round share.
struct Transfer<'a> {
    node: &'a NodeContext,
    kind: JobKind,
    began_in: (View, bool),
    loads: RefCell<BTreeMap<NodeId, RemoteLoad>>,
    /// The sources that have not replied. Each further slice would wait for the same timeout.
    failed: RefCell<BTreeSet<NodeId>>,
}

impl Transfer<'_> {
    async fn stream(&self, Stream { slice, sources }: Stream) -> Result<u64, ExchangeError> {
        let mut position = Position::default();
        for source in sources.into_iter().filter(|source| !self.failed.borrow().contains(source)) {
            match self.stream_from(source, slice, &mut position).await {
                Ok(()) => break,
                Err(ExchangeError::Peer(CallError::TimedOut { .. } | CallError::Unreachable { .. })) => {
                    _ = self.failed.borrow_mut().insert(source)
                }
                Err(error) if error.is_final() => return Err(error),
                Err(error @ ExchangeError::Page(_)) => {
                    tracing::warn!(%source, partition = slice.partition.0, %error, "a source has sent damaged records")
                }
                Err(error) => {
                    tracing::debug!(%source, partition = slice.partition.0, %error, "a stream has failed")
                }
            }
        }
        Ok(position.stored)
    }

    async fn stream_from(&self, source: NodeId, slice: SliceId, position: &mut Position) -> Result<(), ExchangeError> {
        loop {
            self.read_page(source, slice, position).await?;
            let is_last = position.after.is_empty();
            if is_last || position.table.is_full() {
                self.wait_for_compactions().await;
                self.check(slice)?;
                position.stored +=
                    u64::from(Ingestion(self.node).ingest(slice, std::mem::take(&mut position.table)).await?);
            }
            if is_last {
                return Ok(());
            }
        }
    }

    async fn read_page(&self, source: NodeId, slice: SliceId, position: &mut Position) -> Result<(), ExchangeError> {
        let permit = self.node.scheduler.admit(self.kind).await?;
        self.check(slice)?;
        let ring = self.node.ring();
        let read = SliceRead {
            partition: slice.partition.0,
            n: ring.layout().read_and_joint_n(slice.keyspace).0,
            keyspace: Some(slice.keyspace),
            leaves: (0, LEAVES),
            after: position.after.clone(),
            bytes_max: page_bytes(permit.grant) as u32,
            keys: Vec::new(),
        };
        let page: SlicePage = self.node.peers.call_within(source, read, REPLY_TIMEOUT).await?;
        let records = Page::unpack(&page.records, slice, self.node.partition_bits())?;
        let tried = u32::try_from(records.len()).unwrap_or(u32::MAX);
        let advances = page.through.is_empty() || page.through > position.after;
        if !advances || !position.table.add(records) {
            return Err(PullError::SameRange.into());
        }
        position.after = page.through;
        permit.finish(StepReport {
            outcome: Delivered { tried, delivered: tried },
            read: 0,
            bytes: page.records.len() as u64,
            remote: self.loads.borrow_mut().entry(source).or_default().observe(page.requests),
            delay_factor: self.node.delay_factor(self.kind),
        });
        Ok(())
    }

    /// Waits out a compaction backlog. Each poll shows the wait in `cartwheel jobs` again: other streams' steps clear
    /// it.
    async fn wait_for_compactions(&self) {
        let scheduler = &self.node.scheduler;
        if !Ingestion(self.node).has_compaction_backlog() {
            return;
        }
        while Ingestion(self.node).has_compaction_backlog() {
            scheduler.set_wait(self.kind, Some("a compaction".to_owned()));
            tokio::time::sleep(COMPACTION_POLL).await;
        }
        scheduler.set_wait(self.kind, None);
    }

    fn check(&self, slice: SliceId) -> Result<(), ExchangeError> {
        Exchanges(self.node).check_conditions(self.began_in)?;
        Exchanges(self.node).check_disk([slice].into_iter())
    }
}

/// The bytes of records that one step reads.
pub(crate) fn page_bytes(grant: Grant) -> usize {
    if grant.is_under_load { PAGE_BYTES_UNDER_LOAD } else { RANGE_BYTES_MAX }
}
