//! Cancels a layout change in progress. The logic is in `src/cluster/cancel.rs`.

use cartwheel::message::client::{ClusterDescription, RequestError};
use cartwheel::message::layout::CancelVote;
use futures::future::join_all;

use super::flatten;
use super::layout::LayoutAdmin;
use crate::cluster::{Follow, VOTE_TIMEOUT};

impl LayoutAdmin {
    /// Collects the old members' votes to cancel. The other nodes learn of the resulting layout by gossip.
    pub(super) async fn cancel(self) -> Result<ClusterDescription, RequestError> {
        self.exchange_members().await?;
        let (ring, gossip) = (self.ring.current(), self.members.current());
        ring.check_cancellable()?;
        let voters = ring.change_voters(|node| gossip.list().is_lost(node));
        let epoch = ring.layout().view().epoch;
        let ask = |node: &_| {
            self.peers
                .call_within(*node, CancelVote { epoch }, VOTE_TIMEOUT)
        };
        let votes: Vec<_> = join_all(voters.iter().map(ask))
            .await
            .into_iter()
            .flatten()
            .collect();
        let confirmed = votes.iter().filter(|vote| vote.is_none()).count();
        let cancelled: Vec<_> = votes.into_iter().flatten().collect();
        let state = ring.cancelled(&cancelled, confirmed, voters.len())?;
        flatten(self.node, self.ring_actor.send(Follow(state)).await)?;
        let unstaged = self.ring.read().unstaged(self.members.current().list());
        let added = self.members.add(unstaged).await;
        added.map_err(|_| RequestError::Restarted { node: self.node })?;
        Ok(self.describe())
    }
}
