//! Counter of the changed keys of a bucket. Each node counts its shares of the bucket's change feed, in memory.

use std::collections::BTreeSet;
use std::time::Duration;

use actix::{Actor, ActorFutureExt, AsyncContext, Context, Handler, Supervised, WrapFuture};
use cartwheel::message::client::RequestError;
use cartwheel::message::{Kind, Message};
use cartwheel_actors::extension::{Consumed, Extension, Inspect, NodeHandle, Reach, Request, State};
use serde::{Deserialize, Serialize};

/// The extension: its name, the factory of its actor, and the actor's capabilities.
pub fn extension() -> Extension {
    Extension::new("counter", Counter::new)
        .answers::<GetCount>(Reach::Everyone)
        .consumes(|settings| settings.bucket.clone())
        .shows_state()
        .build()
}

/// The settings in `[extensions.counter]`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Settings {
    /// The bucket whose keys are counted. It needs a change feed.
    bucket: String,
}

/// The request: a struct with its number and the type of its reply.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetCount {}

impl Message for GetCount {
    const KIND: Kind = Kind(0x8200);
    type Reply = Counted;
}

/// The reply.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counted {
    /// Number of keys for which this node has handled an event since the actor started.
    pub keys: u64,
}

struct Counter {
    node: NodeHandle,
    settings: Settings,
    /// A set, because a change feed may repeat an event.
    changed: BTreeSet<Vec<u8>>,
    /// Sum of the other nodes' counts in the last round of requests.
    peers_keys: u64,
}

/// Pause between two rounds of requests.
const ASK_EVERY: Duration = Duration::from_secs(1);

impl Counter {
    fn new(node: NodeHandle, settings: Settings) -> Self {
        Self { node, settings, changed: BTreeSet::new(), peers_keys: 0 }
    }

    /// Requests the counts of all other nodes, and schedules the next round.
    fn ask_peers(&mut self, context: &mut Context<Self>) {
        let peers = self.node.peers().clone();
        let round = async move {
            let mut keys = 0;
            for peer in peers.nodes() {
                // A node that does not reply is left out.
                if let Ok(counted) = peers.call(peer, GetCount {}).await {
                    keys += counted.keys;
                }
            }
            keys
        };
        let round = round.into_actor(self);
        context.spawn(round.map(|keys, actor, context| {
            actor.peers_keys = keys;
            context.run_later(ASK_EVERY, Self::ask_peers);
        }));
    }
}

impl Actor for Counter {
    type Context = Context<Self>;

    /// Called at each start of the actor. A restart has ended the earlier rounds.
    fn started(&mut self, context: &mut Self::Context) {
        self.ask_peers(context);
    }
}

/// After a panic the actor restarts with a new state, but the same handle and settings.
impl Supervised for Counter {
    fn restarting(&mut self, _: &mut Self::Context) {
        *self = Self::new(self.node.clone(), self.settings.clone());
    }
}

impl Handler<Consumed> for Counter {
    type Result = Result<(), RequestError>;

    fn handle(&mut self, consumed: Consumed, _: &mut Self::Context) -> Self::Result {
        for event in consumed.events {
            self.changed.insert(event.key.to_vec());
        }
        Ok(())
    }
}

impl Handler<Request<GetCount>> for Counter {
    type Result = Result<Counted, RequestError>;

    fn handle(&mut self, _: Request<GetCount>, _: &mut Self::Context) -> Self::Result {
        Ok(Counted { keys: self.changed.len() as u64 })
    }
}

impl Handler<Inspect> for Counter {
    type Result = State;

    fn handle(&mut self, _: Inspect, _: &mut Self::Context) -> State {
        State::new().with("keys", self.changed.len()).with("peers_keys", self.peers_keys)
    }
}
