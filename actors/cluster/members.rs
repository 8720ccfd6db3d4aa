//! Access to the member list from outside the gossip actor.

use std::sync::Arc;

use actix::{Addr, MailboxError};
use cartwheel::membership::{Gossip, Member, MemberState, UnknownMember};
use cartwheel::message::membership::MembersPush;
use cartwheel::node::NodeId;

use super::gossip::{ChangeState, ExchangeAll, GossipActor};
use crate::bridge::Call;
use crate::runtime::Snapshot;

/// The members as a node knows them.
#[derive(Clone)]
pub struct Members {
    pub(crate) snapshot: Snapshot<Gossip>,
    pub(crate) actor: Addr<GossipActor>,
}

impl Members {
    /// The newest list and heartbeats, without a message to the actor.
    pub fn current(&self) -> Arc<Gossip> {
        self.snapshot.current()
    }

    /// Exchanges lists with every peer that replies within a second.
    ///
    /// The error means that the actor has restarted.
    pub async fn exchange_all(&self) -> Result<(), MailboxError> {
        self.actor.send(ExchangeAll).await
    }

    /// Adds entries that an operator has changed. Gossip spreads them to all nodes.
    ///
    /// The error means that the actor has restarted, and the entries may be lost.
    pub async fn add(&self, newer: Vec<Member>) -> Result<(), MailboxError> {
        self.actor.send(Call(MembersPush { newer })).await.map(drop)
    }

    /// Changes the state of a member for an operator. Gossip spreads the command to all nodes.
    ///
    /// The outer error means that the actor has restarted, and the command may be lost.
    pub async fn change_state(
        &self,
        node: NodeId,
        state: MemberState,
    ) -> Result<Result<(), UnknownMember>, MailboxError> {
        self.actor.send(ChangeState(node, state)).await
    }
}
