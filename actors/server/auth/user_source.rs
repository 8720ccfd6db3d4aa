//! The users that a node logs in. A node with a new store has only the users of a new cluster, among them an `admin`
//! whom its cluster may have deleted.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use cartwheel::message::client::RequestError;
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;

use crate::cluster::{AskForBuckets, KnownBuckets};
use crate::runtime::{Snapshot, StoreRebuild};

pub struct UserSource {
    node: NodeId,
    metadata: KnownBuckets,
    rebuild: Arc<StoreRebuild>,
    /// Whether a majority of the members has sent its metadata since the start.
    has_asked: AtomicBool,
}

impl UserSource {
    pub fn new(node: NodeId, metadata: KnownBuckets, rebuild: Arc<StoreRebuild>) -> Self {
        Self { node, metadata, rebuild, has_asked: AtomicBool::new(false) }
    }

    pub(super) fn ring(&self) -> &Snapshot<Ring> {
        &self.metadata.ring
    }

    /// Fails unless the node has the users of its cluster, or gets them now from a majority of the members.
    pub(super) async fn fetch(&self) -> Result<(), RequestError> {
        if self.has_asked.load(Ordering::Relaxed) || self.has_saved_users() {
            return Ok(());
        }
        if !matches!(self.metadata.ask.send(AskForBuckets).await, Ok(Ok(()))) {
            let cause = "its store is new, and it accepts logins once a majority of the members has sent it the users";
            return Err(RequestError::NotServing { node: self.node, cause: cause.to_owned() });
        }
        self.has_asked.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// The store of a node without slices is complete before the node has heard from any member.
    fn has_saved_users(&self) -> bool {
        let ring = self.ring().read();
        let has_heard = ring.is_in_epoch(self.node) || ring.layout().state().epoch.metadata.revision > 0;
        has_heard && !self.rebuild.is_rebuilding()
    }
}
