//! Counter of the records that the replicas of a node have accepted since it started.

use std::time::Duration;

use actix::{Actor, ActorFutureExt, AsyncContext, Context, Handler, Supervised, WrapFuture};
use cartwheel::message::client::RequestError;
use cartwheel::message::{Kind, Message};
use cartwheel_actors::extension::{Extension, Inspect, NodeHandle, Notice, Observed, Reach, Request, State};
use serde::{Deserialize, Serialize};

/// The extension: its name, the factory of its actor, and the actor's capabilities.
pub fn extension() -> Extension {
    Extension::new("counter", Counter::new).answers::<GetCount>(Reach::Everyone).observes(1000).shows_state().build()
}

/// The settings in `[extensions.counter]`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Settings {
    /// Only keys with this prefix are counted.
    prefix: String,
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
    /// Number of accepted records.
    pub accepted: u64,
    /// Number of gaps, in which an unknown number of records is missing.
    pub gaps: u64,
}

struct Counter {
    node: NodeHandle,
    settings: Settings,
    counted: Counted,
    /// Sum of the other nodes' counts in the last round of requests.
    peers_accepted: u64,
}

/// Pause between two rounds of requests.
const ASK_EVERY: Duration = Duration::from_secs(1);

impl Counter {
    fn new(node: NodeHandle, settings: Settings) -> Self {
        let counted = Counted { accepted: 0, gaps: 0 };
        Self { node, settings, counted, peers_accepted: 0 }
    }

    /// Requests the counts of all other nodes, and schedules the next round.
    fn ask_peers(&mut self, context: &mut Context<Self>) {
        let peers = self.node.peers().clone();
        let round = async move {
            let mut accepted = 0;
            for peer in peers.nodes() {
                // A node that does not reply is left out.
                if let Ok(counted) = peers.call(peer, GetCount {}).await {
                    accepted += counted.accepted;
                }
            }
            accepted
        };
        let round = round.into_actor(self);
        context.spawn(round.map(|accepted, actor, context| {
            actor.peers_accepted = accepted;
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

impl Handler<Observed> for Counter {
    type Result = ();

    fn handle(&mut self, Observed(notices): Observed, _: &mut Self::Context) {
        for notice in notices {
            match notice {
                Notice::Accepted(accepted) => {
                    let counts = accepted.key().starts_with(self.settings.prefix.as_bytes());
                    self.counted.accepted += u64::from(counts);
                }
                Notice::FellBehind { .. } | Notice::Restarted => self.counted.gaps += 1,
            }
        }
    }
}

impl Handler<Request<GetCount>> for Counter {
    type Result = Result<Counted, RequestError>;

    fn handle(&mut self, _: Request<GetCount>, _: &mut Self::Context) -> Self::Result {
        Ok(self.counted.clone())
    }
}

impl Handler<Inspect> for Counter {
    type Result = State;

    fn handle(&mut self, _: Inspect, _: &mut Self::Context) -> State {
        let state = State::new().with("accepted", self.counted.accepted);
        let state = state.with("peers_accepted", self.peers_accepted);
        state.with("gaps", self.counted.gaps)
    }
}
