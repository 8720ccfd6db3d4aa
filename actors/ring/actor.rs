//! The actor that owns the ring, which is layout and buckets, and votes on changes of the layout.
//!
//! Only this actor writes the ring; all other actors read a snapshot. After a restart the actor rereads the store.

use std::collections::BTreeMap;
use std::sync::Arc;

use actix::fut::{ActorFutureExt, wrap_future};
use actix::{Actor, Addr, AsyncContext, Context, Handler, Message, ResponseActFuture, Supervised};
use bytes::Bytes;
use cartwheel::anti_entropy::gc::CopyError;
use cartwheel::anti_entropy::transfer::{Completeness, StoreState};
use cartwheel::bucket::Bucket;
use cartwheel::cluster::{ChangeVote, EpochVote, VOTE_KEY, Voter};
use cartwheel::config::Config;
use cartwheel::consensus::cdc::SavedTime;
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::gossip::membership::MemberList;
use cartwheel::limits::N_DEFAULT;
use cartwheel::message::client::RequestError;
use cartwheel::message::{decode_stored, encode_stored};
use cartwheel::node::{NodeId, ShardId};
use cartwheel::ring::Ring;
use cartwheel::ring::layout::paxos::{Ballot, Promise, Refused, Unsaved};
use cartwheel::ring::layout::{Epoch, GrowthOutcome, Layout, LayoutMember, LayoutState, Phase, Revision};
use cartwheel::ring::messages::{CancelVote, LayoutAccept, LayoutAcceptDelta, LayoutPrepare};
use cartwheel::store::{Batch, Completion, Durability, Family, ReplicaStore, StoreError, Submission, Ticket};
use tokio::sync::oneshot;

use super::refused_store::StoreRefusal;
use cartwheel::cluster::UnsupportedCluster;
use cartwheel::message::hello::CLUSTER_VERSIONS;

use crate::bridge::{Call, Router};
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
    fatal: Fatal,
    /// Whether a write has failed, which shuts the node down. Replicas notice only at a write, and an empty node never
    /// writes.
    has_failed: bool,
}

impl RingActor {
    /// Creates the actor from the given ring, updated with the layout in the store.
    pub fn new(
        node: NodeId,
        clock: Arc<dyn Clock>,
        ring: Snapshot<Ring>,
        store: Arc<dyn ReplicaStore>,
        completeness: Arc<Locked<Completeness>>,
        fatal: Fatal,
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
            fatal,
            has_failed: false,
        };
        actor.remember()?;
        Ok(actor)
    }

    fn remember(&mut self) -> Result<(), StoreError> {
        (self.vote, self.saving) = (self.stored_vote()?, None);
        let vote = read_metadata(&*self.store, ChangeVote::KEY, "layout change vote", ChangeVote::parse)?;
        self.set_change_vote(vote.unwrap_or_default());
        if let Some(state) = self.stored_layout()? {
            let ring = self.ring.current().with_layout(Layout::new(state));
            self.ring.replace(ring);
        }
        Ok(())
    }

    fn set_change_vote(&mut self, vote: ChangeVote) {
        self.change_vote = vote;
        let outcome = if vote.cancels { GrowthOutcome::Cancelled } else { GrowthOutcome::Confirmed };
        self.completeness.lock().copy_check.set_change_vote(vote.epoch, outcome);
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

    fn save_unawaited(&mut self, what: &'static str, key: &'static [u8], value: Bytes, context: &mut Context<Self>) {
        let saved = wrap_future(self.save(Bytes::from_static(key), value)).map(move |saved, _: &mut Self, _| {
            if let Err(error) = saved {
                tracing::warn!(%error, "could not save {what}");
            }
        });
        context.spawn(saved);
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
                && !self.has_failed
            {
                self.has_failed = true;
                (self.fatal)(&error.to_string());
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

    fn handle(&mut self, Follow(state): Follow, context: &mut Self::Context) -> Self::Result {
        // Check first: after an old copy of a store has adopted the cluster's layout, no peer can prove that the copy
        // has committed a layout alone.
        let checked = self.completeness.lock().check_growth(&self.newest(), state.last_growth().as_ref());
        if let Err(error) = checked {
            if let CopyError::Outdated(outdated) = error {
                StoreRefusal { ring_actor: context.address(), fatal: Arc::clone(&self.fatal) }
                    .refuse(outdated.to_string());
            }
            let cause = error.to_string();
            return Box::pin(wrap_future(async { Err(RequestError::LayoutRefused { cause }) }));
        }
        self.follow(state)
    }
}

impl RingActor {
    fn follow(&mut self, state: LayoutState) -> ResponseActFuture<Self, Result<(), RequestError>> {
        let known = self.newest();
        let active = state.epoch.metadata.version;
        // The nodes of the last release were down when this node started, and go on in a version that it has left.
        if active < CLUSTER_VERSIONS.min && state.epoch.revision() > known.epoch.revision() {
            let cause = UnsupportedCluster::TooOld { active }.to_string();
            (self.fatal)(&cause);
            return Box::pin(wrap_future(async { Err(RequestError::LayoutRefused { cause }) }));
        }
        if !known.leads_to(&state, self.node) {
            let epoch = state.epoch.number;
            let cause = if state.epoch.lineage.has_lost(self.node) {
                format!(
                    "epoch {epoch} was committed without this node, which was force-removed: commit through one of its members"
                )
            } else {
                format!(
                    "the cluster has split: this node committed a layout without other members, which have continued with epoch {epoch}. The two sides never merge, so commit on the side that you want to change"
                )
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
        self.save_unawaited("the list of members", MemberList::KEY, members, context);
    }
}

/// Saves the cluster time, so that the node notices a fall across its restart.
#[derive(Message)]
#[rtype(result = "()")]
pub struct SaveTime(pub SavedTime);

impl Handler<SaveTime> for RingActor {
    type Result = ();

    fn handle(&mut self, SaveTime(time): SaveTime, context: &mut Self::Context) {
        self.save_unawaited("the time", SavedTime::KEY, time.to_bytes(), context);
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
/// The ring that a configuration describes.
pub fn first_ring(config: &Config) -> Ring {
    let members = config.cluster.members.iter().map(|member| LayoutMember {
        node: member.id,
        client: member.client.clone(),
        bridge: member.bridge.clone(),
    });
    let members: Vec<LayoutMember> = members.collect();
    let epoch = Epoch::founded(members, config.ring.partition_bits(), config.cluster.founding_version);
    let layout = Layout::new(LayoutState { epoch, phase: Phase::Stable, former: None });
    Ring::new(Arc::new(layout), [Bucket::default_bucket(N_DEFAULT).resolved()])
}

type Voted<T> = Result<T, Refused>;

impl RingActor {
    pub fn routes(node: NodeId, actor: &actix::Addr<Self>, router: &mut Router) {
        routes(node, actor, router);
        router.to_actor::<LayoutPrepare, _>(node, actor);
        router.to_actor::<LayoutAccept, _>(node, actor);
    }

    pub(super) fn stored_vote(&self) -> Result<EpochVote, StoreError> {
        let vote = read_metadata(&*self.store, VOTE_KEY, "vote", |vote| decode_stored(vote))?;
        Ok(vote.unwrap_or_default())
    }

    fn as_voter<T>(&self, decide: impl FnOnce(Voter<'_>) -> T) -> T {
        decide(Voter {
            newest: &self.newest().epoch,
            layout: self.ring.read().layout(),
            store: &self.completeness.lock().store_state,
            vote: &self.vote,
        })
    }

    /// Casts a Paxos vote, and replies once the vote is saved. Later requests see the vote at once.
    fn cast<T: 'static>(&mut self, after: Revision, vote: Voted<Unsaved<Epoch, T>>) -> Saved<Voted<T>> {
        let unsaved = match vote {
            Ok(unsaved) => unsaved,
            Err(refused) => return Box::pin(async { Ok(Err(refused)) }),
        };
        if !failpoints::is_planted(PlantedBug::CommitTwice) {
            self.vote = (after, unsaved.vote().clone());
        }
        let saved = self.save(Bytes::from_static(VOTE_KEY), encode_stored(&self.vote));
        Box::pin(async move { saved.await.map(|()| Ok(unsaved.saved().1)) })
    }
}

impl Handler<Call<LayoutPrepare>> for RingActor {
    type Result = Saved<Voted<Promise<Epoch>>>;

    fn handle(&mut self, Call(prepare): Call<LayoutPrepare>, _: &mut Context<Self>) -> Self::Result {
        let LayoutPrepare { after, ballot } = prepare;
        self.cast(after, self.as_voter(|voter| voter.prepare(after, ballot)))
    }
}

impl Handler<Call<LayoutAccept>> for RingActor {
    type Result = Saved<Voted<Ballot>>;

    fn handle(&mut self, Call(accept): Call<LayoutAccept>, _: &mut Context<Self>) -> Self::Result {
        let LayoutAccept { epoch, ballot } = accept;
        self.cast(epoch.after, self.as_voter(|voter| voter.accept(epoch, ballot)))
    }
}

impl Handler<Call<LayoutAcceptDelta>> for RingActor {
    type Result = Saved<Option<Voted<Ballot>>>;

    fn handle(&mut self, Call(accept): Call<LayoutAcceptDelta>, context: &mut Context<Self>) -> Self::Result {
        let LayoutAcceptDelta { delta, ballot } = accept;
        let Some(epoch) = delta.apply(&self.newest().epoch) else {
            return Box::pin(async { Ok(None) });
        };
        let voted = self.handle(Call(LayoutAccept { epoch, ballot }), context);
        Box::pin(async move { voted.await.map(Some) })
    }
}

/// Adopts an epoch that Paxos has chosen in a proposal of this node, with the winning ballot.
#[derive(Message)]
#[rtype(result = "Result<(), RequestError>")]
pub struct FollowChosen(pub LayoutState, pub Ballot);

impl Handler<FollowChosen> for RingActor {
    type Result = ResponseActFuture<Self, Result<(), RequestError>>;

    fn handle(&mut self, chosen: FollowChosen, _: &mut Context<Self>) -> Self::Result {
        let FollowChosen(state, ballot) = chosen;
        match self.as_voter(|voter| voter.check_chosen(&state.epoch, ballot)) {
            Ok(()) => self.follow(state),
            Err(cause) => {
                let cause = cause.to_owned();
                Box::pin(wrap_future(async { Err(RequestError::LayoutRefused { cause }) }))
            }
        }
    }
}

/// Adds the handler of cancellations.
pub(super) fn routes(node: NodeId, actor: &Addr<RingActor>, router: &mut Router) {
    let actor = actor.clone();
    router.route(move |CancelVote { epoch }| {
        let (vote, is_new) = (ChangeVote { epoch, cancels: true }, true);
        let voted = actor.send(CastVote { vote, is_new });
        async move { voted.await.unwrap_or(Err(RequestError::Restarted { node })) }
    });
}

/// Casts a vote. Replies with the node's layout once the vote is saved, or with `None` if the vote is not allowed.
#[derive(Message)]
#[rtype(result = "Result<Option<LayoutState>, RequestError>")]
pub(crate) struct CastVote {
    pub(crate) vote: ChangeVote,
    /// If false, the node casts no new vote, and only repeats a vote from before a restart.
    pub(crate) is_new: bool,
}

impl Handler<CastVote> for RingActor {
    type Result = Saved<Option<LayoutState>>;

    fn handle(&mut self, CastVote { vote, is_new }: CastVote, _: &mut Context<Self>) -> Self::Result {
        let (own, state) = (self.change_vote, self.newest());
        if !(is_new || own == vote) || !own.allows(vote, state.view()) {
            return Box::pin(async { Ok(None) });
        }
        self.set_change_vote(vote);
        let saved = self.save(Bytes::from_static(ChangeVote::KEY), vote.to_bytes());
        Box::pin(async move { saved.await.map(|()| Some(state)) })
    }
}
