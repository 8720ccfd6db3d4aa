//! Records of slices that this node does not own: it hands them on, and keeps none.
//!
//! An old owner has them once a change of the layout is settled, and a fallback whose owner is no member any more.
//! Each goes only when all current owners have synced it (REPLICATION.md, section 9): a layout alone removes nothing.
//! Most owners have it already, and their clocks say so: only the rest is sent.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::background::{CopyPace, CopyStep, Delivered, DeliveryPace};
use cartwheel::coordination::Known;
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::gc::{SliceClocks, common_clock};
use cartwheel::layout::{Phase, View};
use cartwheel::limits::RANGE_BYTES_MAX;
use cartwheel::merkle::{Sum, TreeNode};
use cartwheel::message::client::RequestError;
use cartwheel::message::replica::HintPull;
use cartwheel::message::tree::SliceClocksQuery;
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;
use cartwheel::store::{Family, HintKey, Range, SliceId, StoredKey, successor};
use futures::future::join_all;
use tokio::sync::Semaphore;

use super::HintStoreParts;
use super::dirty_marks::{marks_for, post_removals};
use super::foreground::{end_step, foreground};
use super::trees::sums;
use crate::runtime::ReadRange;

/// The time between two passes.
const PASS_PAUSE: Duration = Duration::from_secs(5);

impl HintStoreParts {
    /// Hands records on after each change of the layout. Later ones have come from nodes that knew an earlier layout:
    /// they are told from the records of a fallback only while nobody is away.
    pub(super) async fn hand_on_always(self) {
        let (mut done, mut pace) = (None, DeliveryPace::default());
        loop {
            tokio::time::sleep(PASS_PAUSE).await;
            let view = self.shards.ring.read().layout().view();
            // Where all owners were lost, nobody but fallbacks has what was written since: that does not wait for a change.
            if let Err(error) = self.hand_on_hints(&mut pace).await {
                tracing::warn!(%error, "could not read the hints for nodes that have left");
            }
            if !is_due(view, done, self.may_stand_in()) {
                continue;
            }
            match self
                .hand_on_all(&mut CopyPace::patient(self.move_rest_factor))
                .await
            {
                Ok(all @ Delivered { tried, delivered }) => {
                    log(all);
                    done = (tried == delivered).then_some(view);
                    *self.handed_on.lock() = if tried == 0 { view.epoch } else { 0 };
                }
                Err(error) => tracing::warn!(%error, "could not read records to hand on"),
            }
        }
    }

    /// Whether this node may have records in place of owners that are away. One that has left stands in for nobody.
    fn may_stand_in(&self) -> bool {
        let is_member = self.shards.ring.read().layout().member(self.node).is_some();
        is_member && self.ledger.lock().has_hints()
    }

    /// Delivers what nodes have missed that are no members any more to the current owners: nobody else asks for it.
    async fn hand_on_hints(&self, pace: &mut DeliveryPace) -> Result<(), RequestError> {
        let (ring, owners) = (self.shards.ring.current(), self.ledger.lock().owners());
        let is_former = |owner: &NodeId| ring.layout().member(*owner).is_none();
        for owner in owners.into_iter().filter(is_former) {
            let Delivered { tried, delivered } = self.hand_on_hints_for(owner, pace).await?;
            tracing::info!(%owner, tried, delivered, "handed on what a node that has left has missed");
        }
        // Only a comparison by its owner removes a mark otherwise, and a former member compares no more.
        let dirty = self.ledger.lock().dirty_owners();
        for owner in dirty.into_iter().filter(is_former) {
            let read = self.ranges.send(ReadRange(marks_for(owner))).await;
            let marks = read.unwrap_or(Err(RequestError::overloaded()))?.entries;
            post_removals(&self.shards, marks.into_iter().map(|(key, _)| key));
        }
        Ok(())
    }

    async fn hand_on_hints_for(
        &self,
        owner: NodeId,
        pace: &mut DeliveryPace,
    ) -> Result<Delivered, RequestError> {
        let (mut after, mut all) = (Bytes::new(), Delivered::default());
        loop {
            let at_once = pace.at_once();
            let pull = HintPull {
                owner,
                after,
                at_once,
            };
            let pulled = self.deliver(pull).await?;
            pace.observe((&pulled).into(), foreground(&self.shards));
            all += (&pulled).into();
            if pulled.through.is_empty() {
                return Ok(all);
            }
            after = pulled.through;
        }
    }

    async fn hand_on_all(&self, pace: &mut CopyPace) -> Result<Delivered, RequestError> {
        let (ring, mut all) = (self.shards.ring.current(), Delivered::default());
        let strays = self.strays(&ring).await?;
        let clocks = match strays.is_empty() {
            true => BTreeMap::new(),
            false => self.clocks_of_others().await,
        };
        for slice in strays {
            let clock = common_clock(slice, ring.placement(slice).owners(), &clocks);
            let view = ring.layout().view();
            let known = clock.map(Arc::new).map(|clock| Known { view, clock });
            all += match self.hand_on(slice, known, pace).await {
                Err(error) if failpoints::is_planted(PlantedBug::StopAtTheDamaged) => {
                    return Err(error);
                }
                handed_on => handed_on.unwrap_or_else(unread),
            };
        }
        Ok(all)
    }

    /// The slices of other owners that have records here. The store decides until it has shown none in this epoch. Then
    /// the trees do, since each look into the store passes all removed records until they are compacted.
    async fn strays(&self, ring: &Ring) -> Result<Vec<SliceId>, RequestError> {
        let is_foreign = |slice: &SliceId| !ring.placement(*slice).owners().contains(&self.node);
        let roots: Vec<_> = ring
            .slices()
            .filter(is_foreign)
            .map(TreeNode::root)
            .collect();
        let was_clean = *self.handed_on.lock() == ring.layout().view().epoch;
        let mut strays = Vec::new();
        for (root, sum) in roots.iter().zip(sums(&self.shards, &roots).await?) {
            let is_empty = was_clean && sum == Some(Sum::EMPTY);
            if !is_empty && self.may_have_records(root.slice).await {
                strays.push(root.slice);
            }
        }
        Ok(strays)
    }

    async fn may_have_records(&self, slice: SliceId) -> bool {
        let first = self.keys_from(slice, Bytes::new(), 1).await;
        !first.is_ok_and(|first| first.is_empty())
    }

    /// What the other nodes have processed of their slices. One that does not reply proves nothing.
    async fn clocks_of_others(&self) -> BTreeMap<NodeId, SliceClocks> {
        let nodes = self.peers.nodes();
        let clocks = nodes.map(|node| async move {
            let read = self.peers.call(node, SliceClocksQuery).await;
            Some((node, read.ok()?.into_clocks()))
        });
        join_all(clocks).await.into_iter().flatten().collect()
    }

    /// The next records of a slice, by key.
    async fn keys_from(
        &self,
        slice: SliceId,
        from: Bytes,
        entries_max: usize,
    ) -> Result<Vec<Bytes>, RequestError> {
        let (first, until) = StoredKey::range_of(slice);
        let read = self.ranges.send(ReadRange(Range {
            family: Family::Objects,
            from: first.max(from),
            until,
            entries_max,
            bytes_max: RANGE_BYTES_MAX,
        }));
        let read = read.await.unwrap_or(Err(RequestError::overloaded()))?;
        Ok(read.entries.into_iter().map(|(key, _)| key).collect())
    }

    async fn hand_on(
        &self,
        slice: SliceId,
        known: Option<Known>,
        pace: &mut CopyPace,
    ) -> Result<Delivered, RequestError> {
        let (mut next, mut all) = (Bytes::new(), Delivered::default());
        loop {
            let (at_once, began) = (usize::from(pace.at_once()), self.shards.clock.now());
            let keys = self.keys_from(slice, next, at_once).await?;
            let Some(last) = keys.last() else {
                return Ok(all);
            };
            next = successor(last);
            let handed_on = self.hand_on_keys(keys, known.as_ref(), at_once).await;
            let step = CopyStep {
                began,
                outcome: handed_on,
                ..CopyStep::default()
            };
            end_step(&self.shards, pace, step).await;
            all += handed_on;
        }
    }

    async fn hand_on_keys(
        &self,
        keys: Vec<Bytes>,
        known: Option<&Known>,
        at_once: usize,
    ) -> Delivered {
        let credits = Arc::new(Semaphore::new(at_once));
        let tried = u32::try_from(keys.len()).unwrap_or(u32::MAX);
        let keys = keys
            .into_iter()
            .filter_map(|key| StoredKey::parse(key).ok());
        // To no owner in particular: all of them get it.
        let owner = self.node;
        let hints = keys.map(|key| HintKey { owner, key });
        let hand_offs = hints.map(|hint| self.hand_off(hint, known.cloned(), &credits));
        let handed_on = join_all(hand_offs).await;
        let delivered = handed_on.into_iter().map(u32::from).sum();
        Delivered { tried, delivered }
    }
}

/// A slice that can't be read counts as a record that is left, and holds up no other slice.
fn unread(error: RequestError) -> Delivered {
    tracing::warn!(%error, "could not read records to hand on");
    Delivered {
        tried: 1,
        delivered: 0,
    }
}

fn log(Delivered { tried, delivered }: Delivered) {
    if delivered < tried {
        let cause = "an owner has not taken them, or they can't be read";
        tracing::warn!(
            tried,
            delivered,
            cause,
            "records are left: keep this node running"
        );
    } else if tried > 0 {
        tracing::info!(delivered, "handed records on to their owners");
    }
}

fn is_due(view: View, done: Option<View>, may_stand_in: bool) -> bool {
    let has_changed = view.epoch > 1 && view.phase == Phase::Settled;
    has_changed && (done != Some(view) || !may_stand_in)
}
