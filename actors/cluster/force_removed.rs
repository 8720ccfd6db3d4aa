//! Shuts down a force-removed node: the cluster has continued without it (decision 52).
//!
//! A force-removed node keeps its data but never serves again. Otherwise its clients would read stale values, and
//! several force-removed nodes could commit layouts of their own (split brain).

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

/// The key under which the metadata column family stores why the node was force-removed.
const KEY: &[u8] = b"declared-lost";

/// Shuts the node down once a peer reports that the node was force-removed.
#[derive(Clone)]
pub struct ForceRemoved {
    pub ring: Snapshot<Ring>,
    pub members: Members,
    /// Whether the store is rebuilding.
    pub rebuild: Arc<StoreRebuild>,
    /// Saves the reason for the shutdown.
    pub ring_actor: Addr<RingActor>,
    /// Shuts the node down.
    pub fatal: Arc<dyn Fn(&str) + Send + Sync>,
}

impl ForceRemoved {
    /// The callback for links that a peer has refused.
    pub fn on_refusal(self) -> OnForceRemoved {
        Arc::new(move |peer, refusal| {
            if let RequestError::ForceRemoved { lineage, .. } = refusal {
                let (own, lineage, reason) = (self.clone(), lineage.clone(), refusal.to_string());
                actix_rt::spawn(async move { own.end_node(peer, &lineage, reason).await });
            }
        })
    }

    /// Shuts this node down because a peer has force-removed it, permanently unless the store is rebuilding. This node
    /// keeps running if it has itself committed a layout without other members, or has removed the peer.
    async fn end_node(&self, peer: NodeId, lineage: &[u64], reason: String) {
        let ends = self.ring.read().layout().lineage().ends_for(lineage);
        if !ends || self.members.current().list().is_lost(peer) {
            return;
        }
        // A node that has lost its disk may have belonged to another lineage. Such a node shuts down too, so that
        // clients can't write to it, but may be restarted where only nodes of its own lineage reach it.
        if !self.rebuild.is_rebuilding() {
            let saved = self.ring_actor.send(SaveReason(reason.clone())).await.map_err(|error| error.to_string());
            if let Err(error) = saved.and_then(|saved| saved.map_err(|error| error.to_string())) {
                tracing::warn!(%error, "could not record that this node was force-removed");
            }
        }
        (self.fatal)(&reason);
    }
}

/// Why the node may not start; `None` unless the node was force-removed.
pub fn reason_of_loss(store: &dyn ReplicaStore) -> Result<Option<String>, StoreError> {
    read_metadata(store, KEY, "force-removal reason", |reason| {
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
