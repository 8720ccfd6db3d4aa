//! Access to the member list from outside the gossip actor.

use std::sync::Arc;

use actix::{Addr, MailboxError};
use cartwheel::gossip::membership::{Gossip, Member, MemberState, UnknownMember};
use cartwheel::gossip::messages::membership::MembersPush;
use cartwheel::node::NodeId;

use super::actor::{ChangeState, ExchangeAll, GossipActor};
use crate::bridge::Call;
use crate::runtime::Snapshot;

#[derive(Clone)]
pub struct Members {
    pub(crate) snapshot: Snapshot<Gossip>,
    pub(crate) actor: Addr<GossipActor>,
}

impl Members {
    /// Reads the newest member list and heartbeats, without sending a message to the gossip actor.
    pub fn current(&self) -> Arc<Gossip> {
        self.snapshot.current()
    }

    /// Exchanges member lists with every peer that replies within a second.
    ///
    /// The error means that the gossip actor has restarted.
    pub async fn exchange_all(&self) -> Result<(), MailboxError> {
        self.actor.send(ExchangeAll).await
    }

    /// Adds member entries that an operator has changed. Gossip spreads the entries to all nodes.
    ///
    /// The error means that the gossip actor has restarted, and the entries may be lost.
    pub async fn add(&self, newer: Vec<Member>) -> Result<(), MailboxError> {
        self.actor.send(Call(MembersPush { newer })).await.map(drop)
    }

    /// Changes the state of a member on an operator's command. Gossip spreads the command to all nodes.
    ///
    /// The outer error means that the gossip actor has restarted, and the command may be lost.
    pub async fn change_state(
        &self,
        node: NodeId,
        state: MemberState,
    ) -> Result<Result<(), UnknownMember>, MailboxError> {
        self.actor.send(ChangeState(node, state)).await
    }
}
