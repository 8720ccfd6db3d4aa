//! The actor around the monitor of gray failures: sends its probes, and publishes the ranking of peers.
//!
//! The actor runs on the first shard, whose links carry the probes, and where no background job delays it. A restart
//! loses the ranking: all peers count as healthy until their next stall.

use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use actix::{
    Actor, ActorFutureExt, Addr, AsyncContext, Context, Handler, Recipient, SpawnHandle, Supervised, WrapFuture,
};
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::gossip::failure::{Concern, Delays, LATE_AFTER, Monitor, Ranking};
use cartwheel::gossip::messages::probe::Probe;
use cartwheel::limits::REQUEST_TIMEOUT_MAX;
use cartwheel::message::client::{Ping, Pong, RequestError};
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;
use cartwheel::time::Moment;
use tokio::time::{Instant, timeout_at};

use crate::bridge::{Call, Peers, Router};
use crate::runtime::{Clock, ShardDelays, Snapshot};

const BUSY_TICK: Duration = Duration::from_millis(5);
const IDLE_TICK: Duration = Duration::from_millis(100);

/// A request that still waits raises its concern again after this time, before the probes of the peer end.
const RAISE_AGAIN_AFTER: Duration = Duration::from_secs(1);

/// The monitor, as the other parts of a node see it.
#[derive(Clone)]
pub struct MonitorHandle {
    pub ranking: Snapshot<Ranking>,
    /// The delays, by shard.
    pub delays: Vec<Arc<ShardDelays>>,
    pub actor: Addr<MonitorActor>,
}

impl MonitorHandle {
    /// Has these peers probed for the next seconds.
    pub fn watch(&self, concerns: BTreeMap<NodeId, Concern>) {
        if !concerns.is_empty() {
            // If the mailbox is full, the next late request raises the concern again.
            let _ = self.actor.try_send(Concerns(concerns));
        }
    }

    /// Resolves once an `awaited` node is unhealthy. If the wait gets long, asks the monitor to probe these nodes.
    pub async fn any_unhealthy(&self, awaited: &[NodeId]) {
        if awaited.is_empty() {
            return std::future::pending().await;
        }
        let round_trip = awaited.iter().map(|node| self.ranking.read().round_trip(*node)).max().unwrap_or_default();
        let mut late_at = Instant::now() + round_trip + LATE_AFTER;
        loop {
            let changed = self.ranking.changed();
            let ranking = self.ranking.current();
            if awaited.iter().any(|node| !ranking.is_healthy(*node)) {
                return;
            }
            let is_monitored = awaited.iter().any(|node| ranking.is_monitored(*node));
            if !is_monitored {
                changed.await;
            } else if timeout_at(late_at, changed).await.is_err() {
                self.watch(awaited.iter().map(|node| (*node, Concern::Late)).collect());
                late_at = Instant::now() + RAISE_AGAIN_AFTER;
            }
        }
    }

    /// Adds the handlers of the peers' probes and the clients' pings.
    pub fn routes(&self, node: NodeId, router: &mut Router) {
        router.to_actor::<Probe, _>(node, &self.actor);
        let ranking = self.ranking.clone();
        router.route(move |_: Ping| ready(Ok(Pong { is_sick: ranking.read().sickness.is_some() })));
    }
}

#[derive(Clone)]
pub struct MonitorParts {
    pub handle: MonitorHandle,
    pub coordinators: Vec<Recipient<RanksChanged>>,
    pub peers: Peers,
    pub ring: Snapshot<Ring>,
    pub clock: Arc<dyn Clock>,
    /// The shortest delay that can count as a stall.
    pub tolerance: Duration,
}

pub struct MonitorActor {
    parts: MonitorParts,
    machine: Monitor,
    /// The peers whose links on demand are opening, and for which a request is late.
    awaited: BTreeSet<NodeId>,
    timer: Option<SpawnHandle>,
    ticked: Moment,
    /// When the timer should fire.
    due: Moment,
}

impl MonitorActor {
    pub fn new(parts: MonitorParts) -> Self {
        let now = parts.clock.now();
        Self {
            machine: Monitor::new(parts.peers.own(), parts.tolerance),
            awaited: BTreeSet::new(),
            parts,
            timer: None,
            ticked: now,
            due: now,
        }
    }

    fn tick(&mut self, context: &mut Context<Self>) {
        let now = self.parts.clock.now();
        let mut delays = Delays { disk: Duration::ZERO, lag: now.since(self.due) };
        for shard in &self.parts.handle.delays {
            delays.disk = delays.disk.max(shard.sync.take(now)).max(shard.read.take(now));
            delays.lag = delays.lag.max(shard.lag.take(now));
        }
        self.ticked = now;
        if !failpoints::is_planted(PlantedBug::RankAllPeersAlike) {
            self.update_members();
            for peer in self.machine.tick(delays, now) {
                self.probe(peer, self.machine.report(now), context);
            }
            self.publish(now);
        }
        self.tick_after(if self.machine.is_busy(now) { BUSY_TICK } else { IDLE_TICK }, context);
    }

    fn tick_after(&mut self, wait: Duration, context: &mut Context<Self>) {
        self.due = self.parts.clock.now().after(wait);
        if let Some(earlier) = self.timer.replace(context.run_later(wait, Self::tick)) {
            context.cancel_future(earlier);
        }
    }

    /// Ticks now or soon. A tick visits all members, so messages cause at most one in each `BUSY_TICK`.
    fn wake(&mut self, context: &mut Context<Self>) {
        let now = self.parts.clock.now();
        let next = self.ticked.after(BUSY_TICK);
        if next <= now {
            self.tick(context);
        } else if self.due > now.after(BUSY_TICK) {
            self.tick_after(next.since(now), context);
        }
    }

    /// Ticks if the timer is overdue, so that the monitor knows of a pause before it sees the replies that have waited.
    fn notice_a_pause(&mut self, context: &mut Context<Self>) {
        if self.parts.clock.now() >= self.due.after(BUSY_TICK) {
            self.tick(context);
        }
    }

    /// Gives the monitor the members and their incarnations. A closed on-demand link is no sign of a failure, so its
    /// peer is monitored only once a request waits for it.
    fn update_members(&mut self) {
        let (ring, own) = (self.parts.ring.read(), self.parts.peers.own());
        let (mut members, mut closed) = (BTreeMap::new(), 0);
        let links = self.parts.peers.links();
        for member in ring.layout().members().iter().filter(|member| !ring.layout().lineage().has_lost(member.node)) {
            let link = if member.node == own { None } else { links.get(&member.node) };
            let incarnation = link.and_then(|link| link.incarnation());
            if incarnation.is_none() && link.is_some_and(|link| link.is_up()) {
                closed += 1;
                if !self.awaited.contains(&member.node) {
                    continue;
                }
            } else {
                self.awaited.remove(&member.node);
            }
            members.insert(member.node, incarnation);
        }
        self.machine.set_members(&members);
        self.machine.set_closed(closed);
    }

    /// Opens the link to a peer whose reply is late, or counts the peer as silent while the link is opening. The late
    /// request may be on another lane.
    fn await_link(&mut self, peer: NodeId, context: &mut Context<Self>) {
        let Some(link) = self.parts.peers.link(peer).filter(|link| link.is_up() && !link.is_open()) else {
            return;
        };
        if link.is_opening() {
            self.awaited.insert(peer);
        } else {
            context.spawn(async move { _ = link.is_responsive().await }.into_actor(self));
        }
    }

    fn probe(&self, peer: NodeId, report: Probe, context: &mut Context<Self>) {
        let peers = self.parts.peers.clone();
        // The link of a silent peer ends long before this timeout.
        let call = async move { peers.call_within(peer, report, REQUEST_TIMEOUT_MAX).await };
        context.spawn(call.into_actor(self).map(move |reply, actor, context| {
            actor.notice_a_pause(context);
            actor.machine.on_reply(peer, reply.ok(), actor.parts.clock.now());
            actor.wake(context);
        }));
    }

    fn publish(&self, now: Moment) {
        let ranking = self.machine.ranking(now);
        let published = self.parts.handle.ranking.current();
        if ranking == *published {
            return;
        }
        let have_ranks_changed = ranking.ranks != published.ranks || ranking.bad_links != published.bad_links;
        if have_ranks_changed {
            tracing::debug!(ranks = ?ranking.ranks, sickness = ?ranking.sickness, "the ranking of peers has changed");
        }
        if ranking.lasting_sickness != published.lasting_sickness {
            match ranking.lasting_sickness {
                Some(sickness) => tracing::warn!(cause = sickness.name(), "this node is sick"),
                None => tracing::info!("this node is no longer sick"),
            }
        }
        self.parts.handle.ranking.replace(ranking);
        if have_ranks_changed {
            for coordinator in &self.parts.coordinators {
                // If the mailbox is full, the coordinator's next sweep reads the ranking.
                let _ = coordinator.try_send(RanksChanged);
            }
        }
    }
}

impl Actor for MonitorActor {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        self.tick_after(IDLE_TICK, context);
    }
}

impl Supervised for MonitorActor {
    fn restarting(&mut self, _: &mut Self::Context) {
        *self = Self::new(self.parts.clone());
    }
}

/// The rank of a node has changed, so late requests may have a better route.
#[derive(actix::Message)]
#[rtype(result = "()")]
pub struct RanksChanged;

#[derive(actix::Message)]
#[rtype(result = "()")]
struct Concerns(BTreeMap<NodeId, Concern>);

impl Handler<Concerns> for MonitorActor {
    type Result = ();

    fn handle(&mut self, Concerns(concerns): Concerns, context: &mut Self::Context) {
        let now = self.parts.clock.now();
        for (peer, concern) in concerns {
            if concern == Concern::Late {
                self.await_link(peer, context);
            }
            self.machine.watch(peer, concern, now);
        }
        self.wake(context);
    }
}

impl Handler<Call<Probe>> for MonitorActor {
    type Result = Result<Probe, RequestError>;

    fn handle(&mut self, Call(report): Call<Probe>, context: &mut Self::Context) -> Self::Result {
        self.machine.on_probe(report, self.parts.clock.now());
        self.wake(context);
        Ok(self.machine.report(self.parts.clock.now()))
    }
}
