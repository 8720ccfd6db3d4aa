//! The actor that owns the ring: layout and buckets.
//!
//! Only this actor writes the ring; all other actors read a snapshot. After a restart the actor rereads the store.

use std::collections::BTreeMap;
use std::sync::Arc;

use actix::fut::{ActorFutureExt, wrap_future};
use actix::{Actor, AsyncContext, Context, Handler, Message, ResponseActFuture, Supervised};
use bytes::Bytes;
use cartwheel::cluster::{ChangeVote, EpochVote};
use cartwheel::layout::{Layout, LayoutState};
use cartwheel::membership::MemberList;
use cartwheel::message::client::RequestError;
use cartwheel::node::{NodeId, ShardId};
use cartwheel::ring::Ring;
use cartwheel::store::{Batch, Completion, Durability, Family, ReplicaStore, StoreError, Submission, Ticket};
use cartwheel::transfer::{Completeness, StoreState};
use tokio::sync::oneshot;

use crate::runtime::{Clock, Completions, Locked, Sink, Snapshot, read_metadata};

/// The shard id under which the ring actor submits writes to the committer. No real shard has this id.
const RING_SHARD: ShardId = ShardId(u16::MAX);

type Fatal = Arc<dyn Fn(&str) + Send + Sync>;

pub struct RingActor {
    node: NodeId,
    clock: Arc<dyn Clock>,
    pub(super) ring: Snapshot<Ring>,
    pub(super) store: Arc<dyn ReplicaStore>,
    pub(super) completeness: Arc<Locked<Completeness>>,
    pub(super) vote: EpochVote,
    pub(super) change_vote: ChangeVote,
    /// The newest layout submitted to the store.
    saving: Option<LayoutState>,
    waiting: BTreeMap<Ticket, oneshot::Sender<Result<(), StoreError>>>,
    next_ticket: u64,
    /// Shuts the node down once if the store fails. Replicas notice only at a write, and an empty node never writes.
    store_failed: Option<Fatal>,
}

impl RingActor {
    /// Creates the actor from the given ring, updated with the layout in the store.
    pub fn new(
        node: NodeId,
        clock: Arc<dyn Clock>,
        ring: Snapshot<Ring>,
        store: Arc<dyn ReplicaStore>,
        completeness: Arc<Locked<Completeness>>,
        store_failed: Fatal,
    ) -> Result<Self, StoreError> {
        let mut actor = Self {
            node,
            clock,
            ring,
            store,
            completeness,
            vote: EpochVote::default(),
            change_vote: ChangeVote::default(),
            saving: None,
            waiting: BTreeMap::new(),
            next_ticket: 1,
            store_failed: Some(store_failed),
        };
        actor.remember()?;
        Ok(actor)
    }

    fn remember(&mut self) -> Result<(), StoreError> {
        (self.vote, self.saving) = (self.stored_vote()?, None);
        let vote = read_metadata(&*self.store, ChangeVote::KEY, "layout change vote", ChangeVote::parse)?;
        self.change_vote = vote.unwrap_or_default();
        if let Some(state) = self.stored_layout()? {
            let ring = self.ring.current().with_layout(Layout::new(state));
            self.ring.replace(ring);
        }
        Ok(())
    }

    /// The newest layout, which may not be durable yet.
    pub(super) fn newest(&self) -> LayoutState {
        let saving = self.saving.clone();
        saving.unwrap_or_else(|| self.ring.read().layout().state().clone())
    }

    /// The stored layout; `None` while the node has only its initial layout.
    fn stored_layout(&self) -> Result<Option<LayoutState>, StoreError> {
        read_metadata(&*self.store, LayoutState::KEY, "layout", LayoutState::parse)
    }

    /// Saves an entry of the node's metadata durably.
    pub(super) fn save(&mut self, key: Bytes, value: Bytes) -> Saved<()> {
        let ticket = Ticket(self.next_ticket);
        self.next_ticket += 1;
        let (sender, saved) = oneshot::channel();
        self.waiting.insert(ticket, sender);
        let mut batch = Batch::new();
        batch.put(Family::Meta, key, value);
        let (shard, durability) = (RING_SHARD, Durability::Synced);
        self.store.submit(Submission { shard, ticket, batch, durability });
        outcome(self.node, saved)
    }
}

impl Actor for RingActor {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        let sink = Sink(context.address());
        self.store.attach(RING_SHARD, Arc::new(sink));
    }
}

impl Supervised for RingActor {
    fn restarting(&mut self, _: &mut Self::Context) {
        self.waiting.clear();
        if let Err(error) = self.remember() {
            tracing::error!(%error, "could not read the stored layout");
        }
    }
}

impl Handler<Completions> for RingActor {
    type Result = ();

    fn handle(&mut self, Completions(completions): Completions, _: &mut Self::Context) {
        for completion in completions {
            let (ticket, outcome) = match completion {
                Completion::Committed { ticket } => (ticket, Ok(())),
                Completion::Failed { ticket, error } => (ticket, Err(error)),
                Completion::Loaded { .. } | Completion::RangeLoaded { .. } => continue,
            };
            if let Err(error) = &outcome
                && let Some(end) = self.store_failed.take()
            {
                end(&error.to_string());
            }
            if let Some(waiting) = self.waiting.remove(&ticket) {
                // The sender may have stopped waiting.
                let _ = waiting.send(outcome);
            }
        }
    }
}

/// The reply to a request that waits for the disk.
pub(super) type Saved<T> = actix::ResponseFuture<Result<T, RequestError>>;

/// Saves and then adopts a layout, unless this node has a newer layout.
#[derive(Message)]
#[rtype(result = "Result<(), RequestError>")]
pub struct Follow(pub LayoutState);

impl Handler<Follow> for RingActor {
    type Result = ResponseActFuture<Self, Result<(), RequestError>>;

    fn handle(&mut self, Follow(state): Follow, _: &mut Self::Context) -> Self::Result {
        let known = self.newest();
        if !known.leads_to(&state, self.node) {
            let epoch = state.epoch.number;
            let cause = match state.epoch.lineage.has_lost(self.node) {
                true => format!(
                    "epoch {epoch} was committed without this node, which was force-removed: commit through one of its members"
                ),
                false => format!(
                    "the cluster has split: this node committed a layout without other members, which have continued with epoch {epoch}. The two sides never merge, so commit on the side that you want to change"
                ),
            };
            return Box::pin(wrap_future(async { Err(RequestError::LayoutRefused { cause }) }));
        }
        // A layout that was already submitted to the store is never replaced by an older layout.
        let state = known.heard(state).unwrap_or(known);
        if self.ring.read().layout().state().heard(state.clone()).is_none() {
            return Box::pin(wrap_future(async { Ok(()) }));
        }
        self.saving = Some(state.clone());
        let key = Bytes::from_static(LayoutState::KEY);
        let saved = wrap_future(self.save(key, state.to_bytes()));
        Box::pin(saved.map(move |saved: Result<(), _>, actor: &mut Self, _| {
            saved?;
            let ring = actor.ring.current();
            if let Some(state) = ring.layout().state().heard(state) {
                actor.ring.replace(ring.with_layout_at(Layout::new(state), actor.clock.now()));
            }
            Ok(())
        }))
    }
}

/// Saves the current store state durably.
#[derive(Message)]
#[rtype(result = "Result<(), RequestError>")]
pub struct SaveStoreState;

impl Handler<SaveStoreState> for RingActor {
    type Result = Saved<()>;

    fn handle(&mut self, _: SaveStoreState, _: &mut Self::Context) -> Saved<()> {
        let store_state = self.completeness.lock().store_state.to_bytes();
        self.save(Bytes::from_static(StoreState::KEY), store_state)
    }
}

/// Saves the member list, so that the commands of operators survive a restart of all nodes.
#[derive(Message)]
#[rtype(result = "()")]
pub struct SaveMembers(pub Bytes);

impl Handler<SaveMembers> for RingActor {
    type Result = ();

    fn handle(&mut self, SaveMembers(members): SaveMembers, context: &mut Self::Context) {
        let saved = self.save(Bytes::from_static(MemberList::KEY), members);
        let saved = wrap_future(saved).map(|saved, _: &mut Self, _| {
            if let Err(error) = saved {
                tracing::warn!(%error, "could not save the list of members");
            }
        });
        context.spawn(saved);
    }
}

fn outcome(node: NodeId, saved: oneshot::Receiver<Result<(), StoreError>>) -> Saved<()> {
    Box::pin(async move {
        match saved.await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => {
                let cause = error.to_string();
                Err(RequestError::StoreFailed { node, cause })
            }
            Err(_) => Err(RequestError::Restarted { node }),
        }
    })
}
