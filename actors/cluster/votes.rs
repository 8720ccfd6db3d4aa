//! The Paxos acceptor for layouts. Each vote is saved before the reply is sent. The logic is in `src/cluster/voter.rs`.

use actix::fut::wrap_future;
use actix::{Context, Handler, Message, ResponseActFuture};
use bytes::Bytes;
use cartwheel::cluster::{EpochVote, VOTE_KEY, Voter};
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::layout::paxos::{Ballot, Promise, Refused, Unsaved};
use cartwheel::layout::{Epoch, LayoutState, Revision};
use cartwheel::message::client::RequestError;
use cartwheel::message::layout::{LayoutAccept, LayoutPrepare};
use cartwheel::message::{decode_stored, encode_stored};
use cartwheel::node::NodeId;
use cartwheel::store::StoreError;

use super::ring::{Follow, RingActor, Saved};
use crate::bridge::{Call, Router};
use crate::runtime::read_metadata;

type Voted<T> = Result<T, Refused>;

impl RingActor {
    pub fn routes(node: NodeId, actor: &actix::Addr<Self>, router: &mut Router) {
        super::change_votes::routes(node, actor, router);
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

/// Adopts an epoch that Paxos has chosen in a proposal of this node, with the winning ballot.
#[derive(Message)]
#[rtype(result = "Result<(), RequestError>")]
pub struct FollowChosen(pub LayoutState, pub Ballot);

impl Handler<FollowChosen> for RingActor {
    type Result = ResponseActFuture<Self, Result<(), RequestError>>;

    fn handle(&mut self, chosen: FollowChosen, context: &mut Context<Self>) -> Self::Result {
        let FollowChosen(state, ballot) = chosen;
        match self.as_voter(|voter| voter.check_chosen(&state.epoch, ballot)) {
            Ok(()) => self.handle(Follow(state), context),
            Err(cause) => {
                let cause = cause.to_owned();
                Box::pin(wrap_future(async { Err(RequestError::LayoutRefused { cause }) }))
            }
        }
    }
}
