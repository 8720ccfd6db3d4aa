//! The votes of a node on the next epoch of the layout (REPLICATION.md, section 9).
//!
//! Each is saved before its reply is sent. `src/layout/paxos/` decides.

use actix::fut::wrap_future;
use actix::{Context, Handler, Message, ResponseActFuture};
use bytes::Bytes;
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::layout::paxos::{Ballot, Promise, Refused, Unsaved, Vote};
use cartwheel::layout::{Epoch, LayoutState, Phase, Turn, View};
use cartwheel::message::client::RequestError;
use cartwheel::message::layout::{LayoutAccept, LayoutPrepare};
use cartwheel::message::{Kind, decode, encode};
use cartwheel::node::NodeId;
use cartwheel::store::StoreError;

use super::ring::{Follow, RingActor, Saved};
use crate::bridge::Router;
use crate::runtime::read_metadata;

/// Its key in the family of node metadata.
const KEY: &[u8] = b"vote";

/// The newest vote of a node, with the turn of the layout before the one that it is for.
pub type EpochVote = (Turn, Vote<Epoch>);

type Voted<T> = Result<T, Refused>;

impl RingActor {
    /// Adds the handlers of requests for votes.
    pub fn routes(node: NodeId, actor: &actix::Addr<Self>, router: &mut Router) {
        super::change_votes::routes(node, actor, router);
        let own = actor.clone();
        router.route(move |prepare: LayoutPrepare| {
            let voted = own.send(Prepare(prepare));
            async move { voted.await.unwrap_or(Err(RequestError::Restarted { node })) }
        });
        let own = actor.clone();
        router.route(move |accept: LayoutAccept| {
            let voted = own.send(Accept(accept));
            async move { voted.await.unwrap_or(Err(RequestError::Restarted { node })) }
        });
    }

    /// Reads the newest vote.
    pub(super) fn stored_vote(&self) -> Result<EpochVote, StoreError> {
        let vote = read_metadata(&*self.store, KEY, "vote", |vote| decode(Kind(0), vote))?;
        Ok(vote.unwrap_or_default())
    }

    /// The vote on the layout after another one, if this node may vote on it in this round.
    fn vote_after(&self, turn: Turn, ballot: Ballot) -> Voted<Vote<Epoch>> {
        let own = self.newest().epoch.turn();
        if own != turn {
            return unfit(format!("it follows {own}"));
        }
        if self
            .completeness
            .lock()
            .mark
            .is_behind(self.ring.read().layout())
        {
            return unfit("its store is new, and has not heard of the newest epoch".to_owned());
        }
        if !ballot.is_of_all() && self.may_have_lost_vote(turn) {
            return Err(Refused::Forgetful);
        }
        match &self.vote {
            (voted, vote) if *voted == turn => Ok(vote.clone()),
            _ => Ok(Vote::default()),
        }
    }

    /// One change is open at a time. Buckets may be created meanwhile.
    fn check_open(&self, next: &Epoch) -> Voted<()> {
        let View { epoch, phase } = self.ring.read().layout().view();
        match next.number == epoch || phase == Phase::Settled {
            true => Ok(()),
            false => unfit(format!(
                "the change to epoch {epoch} is still under way ({phase})"
            )),
        }
    }

    /// A new store does not know on which buckets of an epoch it has voted.
    fn may_have_lost_vote(&self, after: Turn) -> bool {
        let mark = &self.completeness.lock().mark;
        mark.lost_vote_after == after.epoch || !mark.is_complete
    }

    /// Replies once the vote is saved. Later requests see it at once.
    fn cast<T: 'static>(&mut self, after: Turn, unsaved: Unsaved<Epoch, T>) -> Saved<Voted<T>> {
        if !failpoints::is_planted(PlantedBug::CommitTwice) {
            self.vote = (after, unsaved.vote().clone());
        }
        let saved = self.save(Bytes::from_static(KEY), encode(&self.vote));
        Box::pin(async move { saved.await.map(|()| Ok(unsaved.saved().1)) })
    }
}

fn unfit<T>(cause: String) -> Voted<T> {
    Err(Refused::Unfit { cause })
}

#[derive(Message)]
#[rtype(result = "Result<Voted<Promise<Epoch>>, RequestError>")]
struct Prepare(LayoutPrepare);

impl Handler<Prepare> for RingActor {
    type Result = Saved<Voted<Promise<Epoch>>>;

    fn handle(&mut self, Prepare(prepare): Prepare, _: &mut Context<Self>) -> Self::Result {
        let LayoutPrepare { after, ballot } = prepare;
        match self
            .vote_after(after, ballot)
            .and_then(|vote| vote.promise(ballot))
        {
            Ok(unsaved) => self.cast(after, unsaved),
            Err(refused) => Box::pin(async { Ok(Err(refused)) }),
        }
    }
}

#[derive(Message)]
#[rtype(result = "Result<Voted<Ballot>, RequestError>")]
struct Accept(LayoutAccept);

impl Handler<Accept> for RingActor {
    type Result = Saved<Voted<Ballot>>;

    fn handle(&mut self, Accept(accept): Accept, _: &mut Context<Self>) -> Self::Result {
        let LayoutAccept { epoch, ballot } = accept;
        let after = epoch.after;
        let vote = self.check_open(&epoch);
        let vote = vote.and_then(|()| self.vote_after(after, ballot));
        match vote.and_then(|vote| vote.accept(ballot, epoch)) {
            Ok(unsaved) => self.cast(after, unsaved),
            Err(refused) => Box::pin(async { Ok(Err(refused)) }),
        }
    }
}

/// Follows an epoch that a proposal of this node has got chosen at a ballot.
#[derive(Message)]
#[rtype(result = "Result<(), RequestError>")]
pub struct FollowChosen(pub LayoutState, pub Ballot);

impl Handler<FollowChosen> for RingActor {
    type Result = ResponseActFuture<Self, Result<(), RequestError>>;

    fn handle(&mut self, chosen: FollowChosen, context: &mut Context<Self>) -> Self::Result {
        let FollowChosen(state, ballot) = chosen;
        match self.check_chosen(&state.epoch, ballot) {
            Ok(()) => self.handle(Follow(state), context),
            Err(cause) => {
                let cause = cause.to_owned();
                let refused = Err(RequestError::LayoutRefused { cause });
                Box::pin(wrap_future(async { refused }))
            }
        }
    }
}

impl RingActor {
    /// A layout that begins a lineage is in force once its proposer follows it, and not before (decision 52). So it must
    /// not have voted on anything else since.
    fn check_chosen(&self, epoch: &Epoch, ballot: Ballot) -> Result<(), &'static str> {
        let (voted, vote) = &self.vote;
        let (own, is_voter) = (self.newest().epoch, *voted == epoch.after);
        let is_last_vote = own.turn() == epoch.after && is_voter && !vote.is_outpaced(ballot);
        if own.lineage != epoch.lineage && !is_last_vote {
            return Err(
                "the members have voted on another layout since, and this one has no effect: look at the layout, and commit again if it is still needed",
            );
        }
        match is_voter && vote.is_past(ballot) {
            true => {
                Err("all members vote again, since too many have lost their votes: commit again")
            }
            false => Ok(()),
        }
    }
}
