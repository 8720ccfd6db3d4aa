//! Cancels a layout change in progress. The logic is in `src/cluster/cancel.rs`.

use std::time::Duration;

use cartwheel::cluster::{CancelError, CommandId};
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::message::client::{ClusterDescription, RequestError};
use cartwheel::message::layout::CancelVote;
use cartwheel::ring::Ring;
use futures::stream::{FuturesUnordered, StreamExt};

use super::metadata::MetadataAdmin;
use crate::cluster::{Follow, VOTE_TIMEOUT};

impl MetadataAdmin {
    /// The old members vote that the change is never confirmed, and then choose the epoch that undoes it.
    pub(super) async fn cancel(self, command: CommandId, wait: Duration) -> Result<ClusterDescription, RequestError> {
        let layouts = &self.layouts;
        layouts.authorize_afresh().await?;
        layouts.exchange_members().await?;
        let ring = layouts.ring.current();
        // A late attempt must not cancel the next change.
        if ring.has_applied(command.request) {
            return Ok(layouts.describe());
        }
        ring.check_cancellable()?;
        self.vote_to_cancel(&ring).await?;
        let epoch = ring.layout().view().epoch;
        if failpoints::is_planted(PlantedBug::CancelOutsidePaxos)
            && let Some(next) = ring.cancellation(epoch)?
        {
            let _ = layouts.ring_actor.send(Follow(ring.layout().state().next(next))).await;
        }
        let ring = self
            .decide(self.deadlines(wait), |ring| ring.with_command(command, || Ok(ring.cancellation(epoch)?)))
            .await?;
        let unstaged = ring.unstaged(layouts.members.current().list());
        let added = layouts.members.add(unstaged).await;
        added.map_err(|_| RequestError::Restarted { node: layouts.node })?;
        Ok(layouts.describe())
    }

    async fn vote_to_cancel(&self, ring: &Ring) -> Result<(), CancelError> {
        let (layouts, epoch) = (&self.layouts, ring.layout().view().epoch);
        let voters = ring.change_voters(|node| layouts.members.current().list().is_lost(node));
        let ask = |node: &_| layouts.peers.call_within(*node, CancelVote { epoch }, VOTE_TIMEOUT);
        let mut votes: FuturesUnordered<_> = voters.iter().map(ask).collect();
        let (mut cancelled, mut confirmed) = (0, 0);
        while 2 * cancelled <= voters.len()
            && let Some(vote) = votes.next().await
        {
            match vote {
                Ok(Some(state)) => {
                    cancelled += 1;
                    // Paxos needs the newest revision. If this fails, the proposal fails too.
                    let _ = layouts.ring_actor.send(Follow(state)).await;
                }
                Ok(None) => confirmed += 1,
                Err(_) => {}
            }
        }
        ring.check_cancel_votes(cancelled, confirmed, voters.len())
    }
}
