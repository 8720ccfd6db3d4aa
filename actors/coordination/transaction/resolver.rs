//! Resolves the transactions that their coordinators have abandoned (TRANSACTIONS.md, "Failures").
//!
//! Blocked requests and the job `gc` report such transactions again and again, so a restart of the actor loses nothing.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, ActorFutureExt, AsyncContext, Context, Handler, Supervised, WrapFuture};
use cartwheel::consensus::messages::transaction::{AttemptId, AttemptProbe};
use cartwheel::coordination::transaction::{Resolution, UnresolvedTransaction};
use cartwheel::message::client::RequestError;

use super::steps::Steps;
use crate::bridge::{CallError, Peers};
use crate::coordination::Resolve;

/// The most resolutions in flight, and the most stuck ones that are remembered.
const RESOLUTIONS_MAX: usize = 1024;

/// A coordinator is suspected after this time and four round trips.
const PROBE_TIMEOUT: Duration = Duration::from_millis(250);

/// The time after which a resolution is stuck, and between its further tries.
const RESOLUTION_TIME: Duration = Duration::from_secs(5);

pub struct ResolverActor {
    steps: Arc<Steps>,
    peers: Peers,
    running: BTreeSet<UnresolvedTransaction>,
    stuck: BTreeSet<UnresolvedTransaction>,
}

impl ResolverActor {
    pub fn new(steps: Arc<Steps>, peers: Peers) -> Self {
        Self { steps, peers, running: BTreeSet::new(), stuck: BTreeSet::new() }
    }

    fn start_resolution(&mut self, unresolved: UnresolvedTransaction, context: &mut Context<Self>) {
        if self.running.len() >= RESOLUTIONS_MAX || !self.running.insert(unresolved.clone()) {
            return;
        }
        let resolution = resolve(Arc::clone(&self.steps), self.peers.clone(), unresolved.clone());
        context.spawn(resolution.into_actor(self).map(move |outcome, actor, _| actor.ended(unresolved, outcome)));
    }

    fn ended(&mut self, unresolved: UnresolvedTransaction, outcome: Result<(), RequestError>) {
        self.running.remove(&unresolved);
        match outcome {
            Ok(()) => {
                self.stuck.remove(&unresolved);
            }
            // Half of the resolutions stay free for the transactions of other slices.
            Err(error) if self.stuck.len() < RESOLUTIONS_MAX / 2 => {
                if self.stuck.is_empty() {
                    let record = String::from_utf8_lossy(&unresolved.owner.record.key);
                    tracing::warn!(%record, %error, "an abandoned transaction can't be resolved, and blocks its keys");
                }
                self.stuck.insert(unresolved);
            }
            Err(_) => {}
        }
        let attempts = BTreeSet::from_iter(self.stuck.iter().map(|stuck| stuck.owner.attempt));
        self.steps.counters.lock().stuck = attempts.len() as u64;
    }
}

async fn resolve(steps: Arc<Steps>, peers: Peers, unresolved: UnresolvedTransaction) -> Result<(), RequestError> {
    if is_making_progress(&steps, &peers, unresolved.owner.attempt).await {
        return Ok(());
    }
    let deadline = steps.shards.clock.now().after(RESOLUTION_TIME);
    steps.resolve(Resolution::of(unresolved), deadline, || {}).await?;
    steps.counters.lock().abandoned += 1;
    Ok(())
}

/// Asks an attempt's coordinator for progress. A wrong answer costs only time: the transaction record decides.
async fn is_making_progress(steps: &Steps, peers: &Peers, AttemptId { coordinator, number }: AttemptId) -> bool {
    let wait = PROBE_TIMEOUT + 4 * steps.shards.monitor.ranking.read().round_trip(coordinator);
    match peers.call_within(coordinator, AttemptProbe { number }, wait).await {
        Ok(is_making_progress) => is_making_progress,
        Err(CallError::CreditsSpent { .. }) => steps.shards.monitor.ranking.read().is_healthy(coordinator),
        Err(_) => false,
    }
}

impl Actor for ResolverActor {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        context.run_interval(RESOLUTION_TIME, |actor, context| {
            for stuck in actor.stuck.clone() {
                actor.start_resolution(stuck, context);
            }
        });
    }
}

impl Supervised for ResolverActor {
    fn restarting(&mut self, _: &mut Self::Context) {
        self.running.clear();
    }
}

impl Handler<Resolve> for ResolverActor {
    type Result = ();

    fn handle(&mut self, Resolve(unresolved): Resolve, context: &mut Self::Context) {
        self.start_resolution(*unresolved, context);
    }
}
