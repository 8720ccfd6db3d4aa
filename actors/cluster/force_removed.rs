//! The end of a node that was declared lost: the others have gone on without it (decision 52).
//!
//! Its data stays. It never serves again: its clients would read old values, and with others like it, it could agree on
//! layouts of their own.

use std::convert::Infallible;
use std::sync::Arc;

use actix::{Addr, Context, Handler, Message};
use bytes::Bytes;
use cartwheel::message::client::RequestError;
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;
use cartwheel::store::{ReplicaStore, StoreError};

use super::members::Members;
use super::ring::{RingActor, Saved};
use crate::bridge::OnForceRemoved;
use crate::runtime::{Snapshot, StoreRebuild, read_metadata};

/// Its key in the family of node metadata.
const KEY: &[u8] = b"declared-lost";

/// Ends the node once a peer refuses it as lost.
#[derive(Clone)]
pub struct ForceRemoved {
    pub ring: Snapshot<Ring>,
    pub members: Members,
    /// Whether the store is new.
    pub rebuild: Arc<StoreRebuild>,
    /// Saves the reason.
    pub ring_actor: Addr<RingActor>,
    /// Ends the node.
    pub fatal: Arc<dyn Fn(&str) + Send + Sync>,
}

impl ForceRemoved {
    /// For links that a peer has refused.
    pub fn on_refusal(self) -> OnForceRemoved {
        Arc::new(move |peer, refusal| {
            if let RequestError::ForceRemoved { lineage, .. } = refusal {
                let (own, lineage, reason) = (self.clone(), lineage.clone(), refusal.to_string());
                actix_rt::spawn(async move { own.end_node(peer, &lineage, reason).await });
            }
        })
    }

    /// Ends this node, for good unless its store is new: a peer has gone on without it. It stays if it has gone on
    /// without others itself, or has removed the peer.
    async fn end_node(&self, peer: NodeId, lineage: &[u64], reason: String) {
        let ends = self.ring.read().layout().lineage().ends_for(lineage);
        if !ends || self.members.current().list().is_lost(peer) {
            return;
        }
        // A node that has lost its disk may have followed another lineage before: it ends, too, since clients may not
        // write to it now, but it may start again where only nodes of that lineage reach it.
        if !self.rebuild.is_rebuilding() {
            let saved = self.ring_actor.send(SaveReason(reason.clone())).await;
            let saved = saved.map_err(|error| error.to_string());
            if let Err(error) = saved.and_then(|saved| saved.map_err(|error| error.to_string())) {
                tracing::warn!(%error, "could not save that this node was declared lost");
            }
        }
        (self.fatal)(&reason);
    }
}

/// The reason why the node may not start; nothing unless it was declared lost.
pub fn reason_of_loss(store: &dyn ReplicaStore) -> Result<Option<String>, StoreError> {
    read_metadata(store, KEY, "reason of the loss", |reason| {
        Ok::<_, Infallible>(String::from_utf8_lossy(reason).into_owned())
    })
}

#[derive(Message)]
#[rtype(result = "Result<(), RequestError>")]
struct SaveReason(String);

impl Handler<SaveReason> for RingActor {
    type Result = Saved<()>;

    fn handle(&mut self, SaveReason(reason): SaveReason, _: &mut Context<Self>) -> Saved<()> {
        self.save(Bytes::from_static(KEY), Bytes::from(reason))
    }
}
