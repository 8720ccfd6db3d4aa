//! Permanently shuts down a force-removed node, or a node with an outdated store. The records stay for a salvage.

use std::convert::Infallible;
use std::sync::Arc;

use actix::{Addr, Context, Handler, Message};
use bytes::Bytes;
use cartwheel::anti_entropy::gc::CopyError;
use cartwheel::anti_entropy::transfer::StoreState;
use cartwheel::message::client::RequestError;
use cartwheel::node::NodeId;
use cartwheel::store::{ReplicaStore, StoreError};

use super::actor::{RingActor, Saved};
use crate::runtime::read_metadata;

#[derive(Clone)]
pub struct StoreRefusal {
    pub ring_actor: Addr<RingActor>,
    /// Shuts the node down.
    pub fatal: Arc<dyn Fn(&str) + Send + Sync>,
}

impl StoreRefusal {
    /// The reply to a peer whose request has failed the check for old copies. An outdated store is refused too.
    pub fn reply_to(&self, node: NodeId, error: CopyError) -> RequestError {
        if let CopyError::Outdated(outdated) = error {
            self.refuse(outdated.to_string());
        }
        RequestError::NotServing { node, cause: error.to_string() }
    }

    /// Saves the reason, and shuts the node down. A restarted node would serve clients until it meets a peer again.
    pub fn refuse(&self, reason: String) {
        let Self { ring_actor, fatal } = self.clone();
        actix_rt::spawn(async move {
            let saved = ring_actor.send(SaveReason(reason.clone())).await.map_err(|error| error.to_string());
            if let Err(error) = saved.and_then(|saved| saved.map_err(|error| error.to_string())) {
                tracing::warn!(%error, "could not record that this store is refused");
            }
            fatal(&reason);
        });
    }
}

/// Why no node may start with this store; `None` unless the store is outdated, or its node was force-removed.
pub fn reason_of_refusal(store: &dyn ReplicaStore) -> Result<Option<String>, StoreError> {
    read_metadata(store, StoreState::REFUSAL_KEY, "reason of the store's refusal", |reason| {
        Ok::<_, Infallible>(String::from_utf8_lossy(reason).into_owned())
    })
}

#[derive(Message)]
#[rtype(result = "Result<(), RequestError>")]
struct SaveReason(String);

impl Handler<SaveReason> for RingActor {
    type Result = Saved<()>;

    fn handle(&mut self, SaveReason(reason): SaveReason, _: &mut Context<Self>) -> Saved<()> {
        self.save(Bytes::from_static(StoreState::REFUSAL_KEY), Bytes::from(reason))
    }
}
