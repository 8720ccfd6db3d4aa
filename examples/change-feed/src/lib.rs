//! Change feed: each node records the keys that its replicas have accepted, and any node returns the
//! changes of any node since a cursor.
//!
//! The extension only observes. The feed marks where changes may be missing, and after a possible loss
//! all older cursors are refused. A follower lists the bucket when it starts, and after each such
//! reply, so that no change is lost unnoticed.

mod feed;

use actix::{Actor, ActorFutureExt, Context, Handler, ResponseActFuture, ResponseFuture, Supervised, WrapFuture};
use bytes::Bytes;
use cartwheel::message::client::RequestError;
use cartwheel::message::{Kind, Message};
use cartwheel::node::NodeId;
use cartwheel_actors::extension::{Extension, NodeHandle, Notice, Observed, Reach, Request};
use serde::{Deserialize, Serialize};

pub use feed::Cursor;

/// The extension, for the node's `main`. The number limits the queued notices.
pub fn extension() -> Extension {
    Extension::new("change_feed", ChangeFeed::new).answers::<ChangesSince>(Reach::Everyone).observes(10_000).build()
}

/// The settings in `[extensions.change_feed]`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Settings {
    /// Number of changes that a node keeps.
    keep: u64,
}

/// Request for the changes of a node. Any other node forwards it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangesSince {
    /// The node that accepted the changes.
    pub node: NodeId,
    /// The cursor of the last reply; none starts at the oldest change.
    pub cursor: Option<Cursor>,
    /// Maximum number of changes.
    pub limit: u32,
}

impl Message for ChangesSince {
    const KIND: Kind = Kind(0x8100);
    type Reply = Changes;
}

/// The changes since a cursor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Changes {
    /// Changes in order, empty at the end of the feed, and the cursor for the next request.
    Since(Vec<Change>, Cursor),
    /// The changes after the cursor are no longer kept, or the feed may have lost its end: list the
    /// keys, and continue from this cursor, the oldest.
    BeginAgain(Cursor),
}

/// One change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// The record of a key has changed, in the bucket of this name.
    Accepted(String, Bytes),
    /// Changes may be missing here: list the keys.
    Missed,
}

/// The actor. The feed is in its column family.
struct ChangeFeed {
    node: NodeHandle,
    settings: Settings,
    /// Random for each start: after a restart the store may be older than before.
    life: u64,
}

impl ChangeFeed {
    fn new(node: NodeHandle, settings: Settings) -> Self {
        let life = node.entropy().fork().next_u64();
        Self { node, settings, life }
    }

    fn change(&self, notice: Notice) -> Change {
        let Notice::Accepted(accepted) = notice else {
            return Change::Missed;
        };
        let bucket = self.node.bucket(accepted.bucket());
        bucket.map_or(Change::Missed, |bucket| Change::Accepted(bucket.name.clone(), accepted.key()))
    }
}

impl Actor for ChangeFeed {
    type Context = Context<Self>;
}

/// A write that was in flight during the panic may still be applied, at the position of the next
/// change: so a restart invalidates the cursors.
impl Supervised for ChangeFeed {
    fn restarting(&mut self, _: &mut Self::Context) {
        *self = Self::new(self.node.clone(), self.settings.clone());
    }
}

/// The next notices arrive when these are on disk, which keeps the feed in order.
impl Handler<Observed> for ChangeFeed {
    type Result = ResponseActFuture<Self, ()>;

    fn handle(&mut self, Observed(notices): Observed, _: &mut Self::Context) -> Self::Result {
        let changes = notices.into_iter().map(|notice| self.change(notice));
        let appended = feed::append(self.node.clone(), self.settings.keep, changes.collect());
        Box::pin(appended.into_actor(self).map(|appended, actor, context| {
            if appended.is_err() {
                actor.restarting(context);
            }
        }))
    }
}

impl Handler<Request<ChangesSince>> for ChangeFeed {
    type Result = ResponseFuture<Result<Changes, RequestError>>;

    fn handle(&mut self, request: Request<ChangesSince>, _: &mut Self::Context) -> Self::Result {
        let (node, life, Request(since)) = (self.node.clone(), self.life, request);
        Box::pin(async move {
            if since.node != node.id() {
                let reply = node.peers().call(since.node, since).await;
                return reply.map_err(|error| error.into_refusal());
            }
            let (node, changes) = (node.id(), feed::since(node, life, since).await);
            changes.map_err(|error| {
                let cause = error.to_string();
                RequestError::StoreFailed { node, cause }
            })
        })
    }
}
