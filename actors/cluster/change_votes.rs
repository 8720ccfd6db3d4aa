//! An old member's vote to confirm or cancel the layout change in progress. The logic is in `src/cluster/cancel.rs`.

use actix::{Addr, Context, Handler, Message};
use bytes::Bytes;
use cartwheel::cluster::ChangeVote;
use cartwheel::layout::LayoutState;
use cartwheel::message::client::RequestError;
use cartwheel::message::layout::CancelVote;
use cartwheel::node::NodeId;

use super::ring::{RingActor, Saved};
use crate::bridge::Router;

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
pub(super) struct CastVote {
    pub(super) vote: ChangeVote,
    /// If false, the node casts no new vote, and only repeats a vote from before a restart.
    pub(super) is_new: bool,
}

impl Handler<CastVote> for RingActor {
    type Result = Saved<Option<LayoutState>>;

    fn handle(&mut self, CastVote { vote, is_new }: CastVote, _: &mut Context<Self>) -> Self::Result {
        let (own, state) = (self.change_vote, self.newest());
        if !(is_new || own == vote) || !own.allows(vote, state.view()) {
            return Box::pin(async { Ok(None) });
        }
        self.change_vote = vote;
        let saved = self.save(Bytes::from_static(ChangeVote::KEY), vote.to_bytes());
        Box::pin(async move { saved.await.map(|()| Some(state)) })
    }
}
