//! Hinted handoff: the delivery of one record (REPLICATION.md, "Hints").
//!
//! ```text
//!   owner     the local record ─► a put to the owner that missed it, synced ─► the hint is removed
//!   fallback  the local record ─► puts to all owners, synced ─► the record and its hints are removed
//! ```
//!
//! After a layout change, a record held for a former owner is sent to all current owners. No record is sent to an owner
//! whose reported slice clock shows that it already has the record.
//!
//! Hints and records are removed only if the local record is unchanged. A fallback keeps a record until all owners have
//! it, and keeps a hint for each owner that lacks the record. If a fallback's record is corrupt, the fallback delivers
//! the merge of the owners' records: every other copy of the lost writes is on an owner, or has its own hint. If no
//! owner has the key, the corrupt record stays until the key is written again.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::machine::Coordinator;
use super::operation::State;
use super::read_merge::ReadMerge;
use super::step::{Common, Effect, Step};
use crate::anti_entropy::gc::{SliceClock, SliceClocks};
use crate::failpoints::{self, PlantedBug};
use crate::limits::OPERATIONS_MAX;
use crate::message::Message;
use crate::node::NodeId;
use crate::replica::messages::HintPull;
use crate::replica::{Action, Delivery, RecordReply, ReplicaReply};
use crate::ring::Target;
use crate::ring::layout::View;
use crate::ring::quorum::{Places, Quorum, QuorumKind};
use crate::store::ReplicaError;
use crate::time::Moment;
use crate::version::Record;

/// A record to deliver by hinted handoff.
#[derive(Clone, Debug)]
pub struct Missed {
    /// The owner that missed the record. If this owner no longer owns the key, all current owners get the record.
    pub owner: NodeId,
    pub target: Target,
    /// What some owners have processed already.
    pub known: Option<Known>,
}

/// The durable slice clocks that owners have reported, and the layout view that defined those owners.
#[derive(Clone, Debug)]
pub struct Known {
    pub view: View,
    pub clocks: Arc<BTreeMap<NodeId, SliceClocks>>,
}

#[derive(Debug)]
pub(super) struct Handoff {
    owner: NodeId,
    known: Option<Known>,
    sent: Option<Bytes>,
    /// The owners that have synced the record.
    held_by: Places,
    /// The merge of the owners' records; used only if the local record is corrupt.
    merge: Option<Box<ReadMerge>>,
}

impl<C> Coordinator<C> {
    /// Delivers the record of a key to an owner that has missed it, and removes the hint.
    pub fn hand_off(&mut self, client: C, missed: Missed, now: Moment, deadline: Moment, effects: &mut Vec<Effect<C>>) {
        if self.operations.len() >= OPERATIONS_MAX {
            self.counters.overloads.background += 1;
            return effects.push(Effect::HandedOff(client, Err(ReplicaError::Overloaded)));
        }
        let Missed { owner, mut target, known } = missed;
        // The owners may have changed since the hint was read.
        target.placement = self.ring.placement(target.stored.slice());
        target.placement = target.placement.held_by(self.node);
        // The owner must sync the record before the hint is removed, whatever the bucket's durability.
        let (one, view) = (QuorumKind::Count(1), self.ring.layout().view());
        let quorum = Quorum { r: one, w: one, dw: 1, pr: 0, pw: 0 };
        let times = (now, deadline);
        let common = Common::new(client, HintPull::KIND, target, view, quorum, times);
        let known = known.filter(|known| known.view == view);
        self.insert(common, now, effects, |step| State::Handoff(Handoff::start(owner, known, step)));
    }
}

impl Handoff {
    fn start<C>(owner: NodeId, known: Option<Known>, step: &mut Step<'_, C>) -> Self {
        let asked = match step.local_place() {
            Some(local) => step.send_get(local, None),
            None => Err(ReplicaError::NotOwner),
        };
        if let Err(error) = asked {
            finish(Err(error), step);
        }
        Self { owner, known, sent: None, held_by: Places::default(), merge: None }
    }

    pub(super) fn on_reply<C>(&mut self, place: usize, reply: ReplicaReply, step: &mut Step<'_, C>) {
        match reply {
            ReplicaReply::Got(record) => {
                if step.get_ended(place) && !step.common.is_answered() {
                    self.got(place, record, step);
                }
            }
            ReplicaReply::Stored(outcome) => {
                if step.put_ended(place) {
                    self.stored(place, outcome, step);
                }
            }
            ReplicaReply::Prepared(_)
            | ReplicaReply::Refused(_)
            | ReplicaReply::GotWithLeaf(..)
            | ReplicaReply::Outranked(_)
            | ReplicaReply::Processed(_)
            | ReplicaReply::Acceptor(_)
            | ReplicaReply::Proposed(_) => {}
        }
    }

    fn got<C>(&mut self, place: usize, reply: RecordReply, step: &mut Step<'_, C>) {
        let sent = match reply {
            RecordReply::Failed(ReplicaError::Corrupt) if step.is_local(place) && is_on_fallback(step) => {
                self.ask_owners(step)
            }
            reply if !step.is_local(place) => self.got_of_owner(place, reply, step),
            RecordReply::Record(record) => self.send(record, step),
            RecordReply::Failed(error) => Err(error),
            // A stale hint: it was written after the record had been delivered to all owners and removed.
            RecordReply::Absent => {
                self.forget_hint(step);
                Ok(())
            }
            RecordReply::Same => Err(ReplicaError::Malformed),
        };
        if let Err(error) = sent {
            finish(Err(error), step);
        }
    }

    fn ask_owners<C>(&mut self, step: &mut Step<'_, C>) -> Result<(), ReplicaError> {
        self.merge = Some(Box::default());
        let mut owners = step.common.replica_set.owners().iter();
        owners.try_for_each(|owner| step.send_get(owner, None))
    }

    /// Handles an owner's reply, and sends the merged record once all owners have replied.
    fn got_of_owner<C>(
        &mut self,
        place: usize,
        reply: RecordReply,
        step: &mut Step<'_, C>,
    ) -> Result<(), ReplicaError> {
        let merge = self.merge.as_mut().ok_or(ReplicaError::Malformed)?;
        if let RecordReply::Failed(error) = reply {
            return Err(error);
        }
        if !merge.take(place, reply) {
            return Err(ReplicaError::Malformed);
        }
        if !step.common.gets.is_empty() {
            return Ok(());
        }
        merge.update(step.common.target.bucket.conflict);
        if merge.record().history().is_empty() {
            // No owner has a record of the key, so the corrupt record stays for the operator to inspect.
            return Err(ReplicaError::Corrupt);
        }
        let merged = merge.encoded();
        self.send(merged, step)
    }

    /// Sends the record to the hinted owner or, on a fallback, to all owners. Skips owners that are known to have it.
    fn send<C>(&mut self, record: Bytes, step: &mut Step<'_, C>) -> Result<(), ReplicaError> {
        step.common.held += record.len();
        let replica_set = &step.common.replica_set;
        let mut others = if is_on_fallback(step) { replica_set.owners() } else { Places::default() };
        let mut owner = replica_set.place(self.owner).filter(|place| replica_set.is_owner(*place));
        if let Some(owner) = owner {
            others.insert(owner);
        }
        let has_record = if owner.is_some() { SliceClock::has_received } else { SliceClock::implies };
        self.held_by = self.informed(others, &record, has_record, step);
        if owner.is_none() && failpoints::is_planted(PlantedBug::CleanUpWithoutHandoff) {
            self.held_by = others;
        }
        others = others.without(self.held_by);
        if others.is_empty() {
            // Either all have the record, or the hint names a former owner, and this node is an owner.
            self.sent = Some(record);
            let mut held_by = nodes_in(self.held_by, step);
            held_by.extend(owner.is_none().then_some(self.owner));
            self.conclude_as(held_by, Places::default(), step);
            return Ok(());
        }
        owner = owner.filter(|owner| others.remove(*owner));
        if let Some(owner) = owner {
            Self::send_to(owner, &record, step)?;
        }
        // If the send to an owner fails, that owner gets a hint.
        let sent: Vec<_> = others.iter().map(|other| Self::send_to(other, &record, step)).collect();
        self.sent = Some(record);
        if owner.is_none() && !sent.contains(&Ok(())) {
            self.conclude(Err(ReplicaError::Unreachable), step);
        }
        Ok(())
    }

    /// The `owners` whose reported slice clocks pass `has_record`, and which therefore don't need the record.
    fn informed<C>(
        &self,
        owners: Places,
        record: &Bytes,
        has_record: fn(&SliceClock, &Record) -> bool,
        step: &Step<'_, C>,
    ) -> Places {
        let mut informed = Places::default();
        if let Some(known) = &self.known
            && let Ok(record) = Record::decode_unchecked(record)
        {
            let slice = step.common.target.stored.slice();
            for place in owners.iter() {
                let clock =
                    known.clocks.get(&step.common.replica_set.node(place)).and_then(|clocks| clocks.get(&slice));
                if clock.is_some_and(|clock| has_record(clock, &record)) {
                    informed.insert(place);
                }
            }
        }
        informed
    }

    fn send_to<C>(place: usize, record: &Bytes, step: &mut Step<'_, C>) -> Result<(), ReplicaError> {
        let node = step.common.replica_set.node(place);
        if !step.peers.has_room_for_background(node) {
            step.counters.overloads.background += 1;
            return Err(ReplicaError::CreditsSpent);
        }
        step.send_put(place, record)
    }

    fn stored<C>(&mut self, place: usize, outcome: Result<(), ReplicaError>, step: &mut Step<'_, C>) {
        if step.is_local(place) {
            return finish(outcome, step);
        }
        if outcome.is_ok() {
            self.held_by.insert(place);
        }
        if step.common.puts.is_empty() {
            self.conclude(outcome, step);
        }
    }

    /// Removes a hint whose record no longer exists.
    fn forget_hint<C>(&self, step: &mut Step<'_, C>) {
        let delivery =
            Delivery { record: Bytes::new(), held_by: vec![self.owner], missed_by: Vec::new(), on_fallback: false };
        if let Some(local) = step.local_place() {
            step.common.puts.insert(local);
        }
        step.execute(Action::Delivered(Box::new(delivery)));
    }

    /// Once all owners have replied, updates the hints to name only the owners that still lack the record.
    fn conclude<C>(&mut self, last: Result<(), ReplicaError>, step: &mut Step<'_, C>) {
        if self.held_by.is_empty() {
            return finish(last, step);
        }
        let missed_by = if is_on_fallback(step) {
            step.common.replica_set.owners().without(self.held_by)
        } else {
            Places::default()
        };
        let mut held_by = nodes_in(self.held_by, step);
        if !held_by.contains(&self.owner) && !nodes_in(missed_by, step).contains(&self.owner) {
            // Remove the hint: the node that it names no longer owns the key.
            held_by.push(self.owner);
        }
        self.conclude_as(held_by, missed_by, step);
    }

    /// Tells the local replica to remove the hints for `held_by`, and to keep hints for `missed_by`.
    fn conclude_as<C>(&mut self, held_by: Vec<NodeId>, missed_by: Places, step: &mut Step<'_, C>) {
        let (Some(record), Some(local)) = (self.sent.take(), step.local_place()) else {
            return finish(Err(ReplicaError::NotOwner), step);
        };
        let delivery = Delivery {
            record: match self.merge {
                // The merge of the owners' records was sent instead of the corrupt local record.
                Some(_) => Bytes::new(),
                None => record,
            },
            held_by,
            missed_by: nodes_in(missed_by, step),
            on_fallback: is_on_fallback(step),
        };
        step.common.puts.insert(local);
        step.execute(Action::Delivered(Box::new(delivery)));
    }

    pub(super) fn time_out<C>(step: &mut Step<'_, C>) {
        finish(Err(ReplicaError::Silent), step);
    }
}

fn finish<C>(outcome: Result<(), ReplicaError>, step: &mut Step<'_, C>) {
    if let Some(client) = step.common.client.take() {
        let bytes = outcome.map(|()| step.common.held);
        step.effects.push(Effect::HandedOff(client, bytes));
    }
}

fn nodes_in<C>(places: Places, step: &Step<'_, C>) -> Vec<NodeId> {
    places.iter().map(|place| step.common.replica_set.node(place)).collect()
}

fn is_on_fallback<C>(step: &Step<'_, C>) -> bool {
    let local = step.local_place();
    local.is_none_or(|local| !step.common.replica_set.is_owner(local))
}
