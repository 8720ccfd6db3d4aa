//! Hinted handoff (REPLICATION.md, section 7).
//!
//! ```text
//!   owner ── HintPull ──► node with hints ── HandOff ──► coordinator ── ReplicaPut ──► owner
//!         ◄── delivered ──                ◄─ removed ───             ◄── synced ──────
//! ```
//!
//! A hint names an owner and a record that it has missed; the replicas write them. The owner pulls from
//! every peer in turn, so it decides how much it gets. The records travel like those of any write.
//!
//! The actor counts the stored hints again and again: for `cartwheel hints`, and for the replicas, which
//! stop recording them at a bound. A restart loses pulls in progress, which the next round repeats.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use actix::{
    Actor, ActorFutureExt, Addr, AsyncContext, Context, Handler, Message, ResponseActFuture,
    Supervised, WrapFuture,
};
use cartwheel::background::DeliveryPace;
use cartwheel::hints::{HintBounds, HintCounts, HintLedger, HintRoom, HintSurvey};
use cartwheel::message::client::RequestError;
use cartwheel::message::replica::{HintPull, HintsPulled};
use cartwheel::node::NodeId;
use cartwheel::time::Moment;

use super::foreground::foreground;
use crate::bridge::{Peers, Router};
use crate::runtime::{Board, RangeReader, ReadRange, Snapshot};
use crate::shard::ShardDispatcher;

/// The shortest time between two surveys: people watch the figures.
const SURVEY_PAUSE_MIN: Duration = Duration::from_secs(1);

/// The time between two surveys of many hints, in times of a survey: they take a twentieth of a reader.
const SURVEY_PAUSE_FACTOR: u32 = 19;

/// The dependencies of a hint store.
#[derive(Clone)]
pub struct HintStoreParts {
    /// This node.
    pub node: NodeId,
    /// The time between two rounds of pulls.
    pub round: Duration,
    /// The most bytes of hints.
    pub bounds: HintBounds,
    /// The rests while records are handed on, against those of a rebuild.
    pub move_rest_factor: u32,
    /// The room for more hints, which the replicas read.
    pub room: Snapshot<HintRoom>,
    /// The count and the deliveries, which everybody reads.
    pub ledger: Arc<Board<HintLedger>>,
    /// The newest settled epoch in which nothing was left to hand on; 0 while something is. Peers get to know it.
    pub handed_on: Arc<Board<u64>>,
    /// The nodes that may have hints for this one.
    pub peers: Peers,
    /// Those that deliver records now.
    pub delivering: Arc<Board<BTreeSet<NodeId>>>,
    /// The coordinators, which deliver the records.
    pub shards: Arc<ShardDispatcher>,
    /// Reads the hints.
    pub ranges: Addr<RangeReader>,
}

/// Pulls the records that this node has missed, delivers those that others have missed, and counts them.
pub struct HintStoreActor {
    parts: HintStoreParts,
    /// Deliveries at the same time, to all owners.
    pace: DeliveryPace,
    /// Pulls in progress, which share them.
    pulls: u16,
}

impl HintStoreActor {
    /// A hint store without pulls in progress.
    pub fn new(parts: HintStoreParts) -> Self {
        Self {
            parts,
            pace: DeliveryPace::default(),
            pulls: 0,
        }
    }

    /// Adds the handler of pulls.
    pub fn routes(node: NodeId, actor: &Addr<Self>, router: &mut Router) {
        let own = actor.clone();
        router.route(move |pull: HintPull| {
            let pulled = own.send(Pull(pull));
            async move {
                let pulled = pulled.await;
                pulled.unwrap_or(Err(RequestError::Restarted { node }))
            }
        });
    }

    fn survey(&mut self, context: &mut Context<Self>) {
        let started = self.parts.shards.clock.now();
        let counts = count(self.parts.ranges.clone()).into_actor(self);
        let counted = move |counts, actor: &mut Self, context: &mut Context<Self>| {
            actor.counted(counts, started, context);
        };
        context.spawn(counts.map(counted));
    }

    /// Takes the result of a survey, and starts the next one after a pause.
    fn counted(
        &mut self,
        counts: Result<HintCounts, RequestError>,
        started: Moment,
        context: &mut Context<Self>,
    ) {
        let now = self.parts.shards.clock.now();
        match counts {
            Ok(counts) => {
                let shards = self.parts.shards.shards();
                let room = HintRoom::new(self.parts.bounds, &counts, shards);
                self.parts.room.replace(room);
                self.parts.ledger.lock().counted(counts, now);
            }
            Err(error) => tracing::warn!(%error, "could not count the hints"),
        }
        let pause = now.since(started) * SURVEY_PAUSE_FACTOR;
        context.run_later(pause.max(SURVEY_PAUSE_MIN), Self::survey);
    }

    /// Takes the outcome of a pull.
    fn delivered(&mut self, owner: NodeId, pulled: &HintsPulled) {
        if pulled.tried > 0 {
            let (shards, ledger) = (&self.parts.shards, &self.parts.ledger);
            self.pace.observe(pulled.into(), foreground(shards));
            let now = shards.clock.now();
            ledger.lock().delivered(owner, pulled.delivered.into(), now);
        }
    }
}

/// Counts the stored hints.
async fn count(ranges: Addr<RangeReader>) -> Result<HintCounts, RequestError> {
    let mut survey = HintSurvey::default();
    loop {
        let read = ranges.send(ReadRange(survey.range())).await;
        let read = read.unwrap_or(Err(RequestError::overloaded()))?;
        if let Some(counts) = survey.count(&read) {
            return Ok(counts);
        }
    }
}

impl Actor for HintStoreActor {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        // One future per incarnation: a panic in it restarts the actor.
        let pulls = self.parts.clone().pull_always();
        context.spawn(actix::fut::wrap_future(pulls));
        let strays = self.parts.clone().hand_on_always();
        context.spawn(actix::fut::wrap_future(strays));
        self.survey(context);
    }
}

impl Supervised for HintStoreActor {
    fn restarting(&mut self, _: &mut Self::Context) {
        *self = Self::new(self.parts.clone());
    }
}

/// Delivers records to the owner that asks.
#[derive(Message)]
#[rtype(result = "Result<HintsPulled, RequestError>")]
struct Pull(HintPull);

impl Handler<Pull> for HintStoreActor {
    type Result = ResponseActFuture<Self, Result<HintsPulled, RequestError>>;

    fn handle(&mut self, Pull(pull): Pull, _: &mut Self::Context) -> Self::Result {
        self.pulls += 1;
        let at_once = (self.pace.at_once() / self.pulls).min(pull.at_once).max(1);
        let (parts, owner) = (self.parts.clone(), pull.owner);
        let pulled = async move { parts.deliver(HintPull { at_once, ..pull }).await };
        let pulled = pulled.into_actor(self);
        Box::pin(pulled.map(move |ended: Result<_, RequestError>, actor, _| {
            actor.pulls -= 1;
            let pulled = ended?;
            actor.delivered(owner, &pulled);
            Ok(pulled)
        }))
    }
}
