//! Sends layouts between nodes: as deltas, and whole if the peer lacks the base of a delta.

use std::future::ready;
use std::time::Duration;

use actix::Addr;
use cartwheel::message::client::RequestError;
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;
use cartwheel::ring::layout::paxos::{Ballot, Refused};
use cartwheel::ring::layout::{Epoch, LayoutNews, LayoutState, MetadataDelta};
use cartwheel::ring::messages::{
    LayoutAccept, LayoutAcceptDelta, LayoutPull, LayoutPush, LayoutPushDelta, LayoutSince,
};

use super::actor::{Follow, RingActor};
use crate::bridge::{CallError, Peers, Router};
use crate::runtime::Snapshot;

/// Fetches the layout of a peer; `None` if it has nothing beyond the layout of `ring`.
pub async fn pull_layout(peers: &Peers, ring: &Ring, peer: NodeId) -> Result<Option<LayoutState>, CallError> {
    let own = ring.layout().state();
    match peers.call(peer, LayoutSince { known: own.mark() }).await? {
        LayoutNews::Nothing => return Ok(None),
        LayoutNews::Whole(state) => return Ok(Some(*state)),
        LayoutNews::Revised { phase, deltas } => {
            if let Some(state) = own.revised(phase, &deltas) {
                return Ok(Some(state));
            }
        }
    }
    peers.call(peer, LayoutPull {}).await.map(Some)
}

/// Has a peer save the layout of `ring`. Each of up to two calls may take `wait`.
pub async fn push_layout(peers: &Peers, ring: &Ring, peer: NodeId, wait: Duration) -> Result<(), CallError> {
    let state = ring.layout().state();
    if let Some(delta) = ring.last_delta().cloned()
        && peers.call_within(peer, LayoutPushDelta { mark: state.mark(), delta }, wait).await?
    {
        return Ok(());
    }
    peers.call_within(peer, LayoutPush { state: state.clone() }, wait).await
}

/// Asks a voter to accept an epoch, to which `delta` leads. Each of up to two calls may take `wait`.
pub(super) async fn ask_to_accept(
    peers: &Peers,
    voter: NodeId,
    (epoch, delta): (&Epoch, Option<&MetadataDelta>),
    ballot: Ballot,
    wait: Duration,
) -> Result<Result<Ballot, Refused>, CallError> {
    if let Some(delta) = delta.cloned()
        && let Some(vote) = peers.call_within(voter, LayoutAcceptDelta { delta, ballot }, wait).await?
    {
        return Ok(vote);
    }
    peers.call_within(voter, LayoutAccept { epoch: epoch.clone(), ballot }, wait).await
}

/// Adds the handlers of layout deltas. A push replies `false` if this node lacks the base of the delta.
pub fn layout_routes(node: NodeId, ring: &Snapshot<Ring>, actor: &Addr<RingActor>, router: &mut Router) {
    router.to_actor::<LayoutAcceptDelta, _>(node, actor);
    let snapshot = ring.clone();
    router.route(move |LayoutSince { known }| ready(Ok(snapshot.read().news_since(known))));
    let (snapshot, actor) = (ring.clone(), actor.clone());
    router.route(move |LayoutPushDelta { mark, delta }| {
        let (ring, actor) = (snapshot.current(), actor.clone());
        async move {
            let own = ring.layout().state();
            if own.mark().covers(mark) {
                return Ok(true);
            }
            let Some(state) = own.revised(mark.phase, &[delta]) else {
                return Ok(false);
            };
            actor.send(Follow(state)).await.unwrap_or(Err(RequestError::Restarted { node })).map(|()| true)
        }
    });
}
