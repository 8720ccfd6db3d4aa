//! Force-removal of members: which node checks a removal, and whether the other owners are rebuilding.

use std::time::Duration;

use cartwheel::anti_entropy::messages::TreeRoots;
use cartwheel::cluster::Reports;
use cartwheel::coordination::check_forwarded_write;
use cartwheel::gossip::membership::MemberState;
use cartwheel::message::client::{ClusterDescription, MemberChange, RequestError, StagedChange};
use cartwheel::message::hello::RebuildState;
use cartwheel::node::NodeId;
use cartwheel::ring::messages::{LayoutRemove, Removal};
use futures::future::join_all;

use super::layout::{LayoutAdmin, refused};
use crate::bridge::CallError;

/// The timeout of a member's reply: far below a client's timeout, so that a silent member can't fail the command.
const REPLY_TIMEOUT: Duration = Duration::from_millis(500);

type Reply = Result<ClusterDescription, RequestError>;

impl LayoutAdmin {
    pub(super) async fn change_or_remove(self, change: MemberChange, wait: Duration) -> Reply {
        self.authorize_afresh().await?;
        if change.state == MemberState::Removed {
            return self.forward(change.node, Removal::Plain, wait).await;
        }
        self.change(change).await
    }

    pub(super) async fn stage_or_remove(self, change: StagedChange, wait: Duration) -> Reply {
        self.authorize_afresh().await?;
        let (node, removal) = match change {
            StagedChange::RemoveWithData { node } => (node, Removal::WithData),
            StagedChange::Replace { old, new, is_lost } if is_lost => (old, Removal::Replace { new }),
            change => return self.stage(change).await,
        };
        self.forward(node, removal, wait).await
    }

    /// Forwards a removal to the one member that checks all removals.
    async fn forward(self, node: NodeId, removal: Removal, wait: Duration) -> Reply {
        let (checker, sent) = (self.checker(node), self.cluster_clock.now());
        let command = LayoutRemove { node, removal, sent };
        let began = self.clock.now();
        let reply = self.peers.call_within(checker, command, wait).await;
        reply.map_err(|error| match error {
            // The outcome is unknown, so the command is not retried at another member.
            CallError::Unreachable { .. } | CallError::TimedOut { .. } => {
                RequestError::no_reply_within(self.clock.now().since(began))
            }
            error => error.into_refusal(),
        })
    }

    /// Checks and executes a removal. A delayed command is refused, since the member may be up again.
    pub(super) async fn remove(self, command: LayoutRemove, wait: Duration) -> Reply {
        let age_ms = self.cluster_clock.age_ms(command.sent);
        check_forwarded_write(age_ms, wait).map_err(|error| refused(&error))?;
        let (node, state) = (command.node, MemberState::Removed);
        let (old, is_lost) = (node, true);
        match command.removal {
            Removal::Plain => self.change(MemberChange { node, state }).await,
            Removal::WithData => self.stage(StagedChange::RemoveWithData { node }).await,
            Removal::Replace { new } => self.stage(StagedChange::Replace { old, new, is_lost }).await,
        }
    }

    fn checker(&self, removed: NodeId) -> NodeId {
        let is_connected = |node| self.peers.link(node).is_some_and(|link| link.is_up());
        let ring = self.ring.current();
        ring.removal_checker(&self.reports(), (self.node, removed), is_connected)
    }

    fn reports(&self) -> Reports {
        Reports::of(&self.members.current(), self.clock.now())
    }

    /// The live members other than `lost` that do not confirm that their stores are complete.
    pub(super) async fn rebuilding(&self, lost: NodeId) -> Vec<NodeId> {
        let (ring, reports) = (self.ring.current(), self.reports());
        let asked = ring.up_beside(&reports, lost).map(async |node| (!self.is_complete(node).await).then_some(node));
        join_all(asked).await.into_iter().flatten().collect()
    }

    async fn is_complete(&self, node: NodeId) -> bool {
        let growth = self.ring.read().layout().state().last_growth();
        let roots = TreeRoots { owner: self.node, age: None, complete_as_of: None, growth };
        let read = self.peers.call_within(node, roots, REPLY_TIMEOUT).await;
        read.is_ok_and(|read| read.state == RebuildState::Complete)
    }
}
