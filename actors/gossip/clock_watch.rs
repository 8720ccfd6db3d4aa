//! The actor that measures the offsets of the peers' clocks.
//!
//! Coordinators read the offsets from a snapshot. A restarted actor keeps the newest snapshot, and measures again.

use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, AsyncContext, Context, Supervised};
use cartwheel::consensus::cdc::{ClockFalls, ClockSteps, retention_time};
use cartwheel::gossip::clock_jumps::RecentJump;
use cartwheel::gossip::clock_offset::{ClockExchange, ClockOffsets};
use cartwheel::gossip::messages::clock::{ClockQuery, ClockReading};
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;
use cartwheel::time::WallTime;
use cartwheel::version::FeedTime;
use futures::future::join_all;

use crate::bridge::{Peers, Router};
use crate::runtime::{Clock, SharedStats, Snapshot};

/// How often the actor checks whether a round of measurements is due. After a suspend, a round is due at once.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// The longest wait for a peer's clock. A frozen peer delays the readings of the others by this time.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);
#[derive(Clone)]
pub struct ClockWatch {
    pub peers: Peers,
    /// The ring, for the members: a majority of the members must verify the local clock.
    pub ring: Snapshot<Ring>,
    pub clock: Arc<dyn Clock>,
    /// The measured offsets, as coordinators read them.
    pub snapshot: Snapshot<Option<ClockOffsets>>,
    pub offsets: ClockOffsets,
    /// Whether last-writer-wins writes were refused after the last round.
    pub refuses: bool,
}

impl ClockWatch {
    /// Adds the handler that replies with this node's time.
    pub fn routes(router: &mut Router, clock: ClusterClock, ring: Snapshot<Ring>) {
        router.route(move |_: ClockQuery| {
            let WallTime(wall_ms) = clock.clock.wall();
            let verified_ms = clock.verified().map(|time| time.0);
            let jump = Option::as_ref(&clock.offsets.read())
                .and_then(|offsets| {
                    offsets.recent_jump(ring.read().active_version(), clock.clock.now(), WallTime(wall_ms))
                })
                .map(|jump| (jump.unjumped.0, jump.age.as_millis() as u64));
            async move { Ok(ClockReading { wall_ms, verified_ms, jump }) }
        });
    }

    /// Measures the offset of every peer once, unless the neighbours in a large cluster confirm this node's time.
    pub async fn round(&mut self) {
        if self.ring.read().layout().is_large() && self.is_confirmed_by_neighbours().await {
            return;
        }
        let asked = self.peers.nodes().map(|peer| self.ask(peer));
        let readings = join_all(asked).await.into_iter().flatten().collect();
        let ring = self.ring.current();
        let members: Vec<_> = ring.layout().members().iter().map(|member| member.node).collect();
        let (now, wall) = (self.clock.now(), self.clock.wall());
        self.offsets.round_ended(self.peers.own(), &members, readings, (now, wall));
        self.log_changes();
        self.snapshot.replace(Some(self.offsets.clone()));
    }

    /// Whether the watched members confirm this node's time, and fewer than half of all members are silent. All watched
    /// peers are asked, since the queries also detect silent links.
    async fn is_confirmed_by_neighbours(&self) -> bool {
        let (ring, watched) = (self.ring.current(), self.peers.watched());
        let readings = join_all(watched.iter().map(|peer| self.ask(*peer))).await;
        let (mut sample, mut silent) = (Vec::new(), 0);
        for (_, reading) in watched.into_iter().zip(readings).filter(|(peer, _)| ring.layout().member(*peer).is_some())
        {
            match reading {
                Some((_, reading)) => sample.push(reading),
                None => silent += 1,
            }
        }
        // Every member that is down is watched, so a node in a minority soon fails this check.
        2 * silent < ring.layout().members().len()
            && self.offsets.is_confirmed_by(&sample, (self.clock.now(), self.clock.wall()))
    }

    /// Logs when writes start or stop being refused.
    fn log_changes(&mut self) {
        let checked = self.offsets.check(self.clock.now(), self.clock.wall());
        if checked.is_err() == self.refuses {
            return;
        }
        self.refuses = checked.is_err();
        match checked {
            Err(error) => tracing::warn!(%error, "last-writer-wins writes are refused"),
            Ok(()) => tracing::info!("last-writer-wins writes are accepted again"),
        }
    }

    async fn ask(&self, peer: NodeId) -> Option<(NodeId, ClockExchange)> {
        let asked = self.clock.now();
        let asked_wall = self.clock.wall();
        // A peer that is down is measured again in the next round.
        let ClockReading { wall_ms, verified_ms, jump } =
            self.peers.call_within(peer, ClockQuery {}, REPLY_TIMEOUT).await.ok()?;
        let exchange = ClockExchange {
            asked,
            asked_wall,
            answered: self.clock.now(),
            wall: WallTime(wall_ms),
            verified: verified_ms.map(WallTime),
            jump: jump.map(|(time_ms, age_ms)| RecentJump {
                unjumped: WallTime(time_ms),
                age: Duration::from_millis(age_ms),
            }),
        };
        Some((peer, exchange))
    }

    async fn run(mut self) {
        let mut measured = self.clock.now();
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            let now = self.clock.now();
            if now.since(measured) >= self.offsets.round_interval(now, self.clock.wall()) {
                self.round().await;
                measured = self.clock.now();
            }
        }
    }
}

impl Actor for ClockWatch {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        // The actor runs this single future, so a panic in the future restarts the actor.
        context.spawn(actix::fut::wrap_future(self.clone().run()));
    }
}

impl Supervised for ClockWatch {
    fn restarting(&mut self, _: &mut Self::Context) {
        if let Some(newest) = &**self.snapshot.read() {
            self.offsets = newest.clone();
        }
    }
}
/// A clock that agrees on all nodes to within half a round trip, once a majority of the wall clocks has agreed.
#[derive(Clone)]
pub struct ClusterClock {
    pub clock: Arc<dyn Clock>,
    /// The offsets of the peers' clocks; `None` until the first measurement.
    pub offsets: Snapshot<Option<ClockOffsets>>,
    pub falls: Arc<SharedStats<ClockFalls>>,
}

impl ClusterClock {
    /// Reads the verified time, and returns the ranges of its recent falls.
    pub fn recent_falls(&self) -> Vec<(u64, u64)> {
        let mut falls = self.falls.lock();
        let now = self.clock.now();
        if let Some(offsets) = Option::as_ref(&self.offsets.read())
            && let Some((time, start)) = offsets.verified_time(now, self.clock.wall()).zip(offsets.start())
        {
            falls.note(now, time, ClockSteps::tolerance_ms(offsets.limit()), start);
        }
        falls.recent()
    }

    /// The cluster time of `span` ago, which is earlier than it seems if the time has jumped ahead meanwhile.
    pub fn time_before(&self, span: Duration) -> WallTime {
        let (time, offsets) = (self.now(), self.offsets.read());
        let unjumped =
            Option::as_ref(&offsets).and_then(|offsets| offsets.time_before_jumps(span, self.clock.now(), time));
        WallTime(unjumped.unwrap_or(time).0.saturating_sub(span.as_millis() as u64))
    }

    /// See [`retention_time`].
    pub fn retention_time(&self, retention: Duration) -> Option<WallTime> {
        retention_time(Option::as_ref(&self.offsets.read())?, retention, (self.clock.now(), self.clock.wall()))
    }

    /// How long ago a message was sent, by the cluster time.
    pub fn age_ms(&self, sent: WallTime) -> u64 {
        self.now().0.saturating_sub(sent.0)
    }

    pub fn now(&self) -> WallTime {
        let (now, wall) = (self.clock.now(), self.clock.wall());
        match &**self.offsets.read() {
            Some(offsets) => offsets.cluster_time(now, wall),
            None => wall,
        }
    }

    /// The time by which values expire; `None` while this node has no verified time.
    pub fn verified(&self) -> Option<WallTime> {
        Option::as_ref(&self.offsets.read())?.verified_time(self.clock.now(), self.clock.wall())
    }

    /// A time that no node's verified time has reached; `None` while this node has no verified time.
    pub fn latest(&self) -> Option<WallTime> {
        let limit = Option::as_ref(&self.offsets.read())?.limit();
        Some(WallTime(self.verified()?.0.saturating_add(limit.as_millis() as u64)))
    }

    /// The setting `lww.max_offset_ms`; `None` until the first measurement.
    pub fn max_offset(&self) -> Option<Duration> {
        Option::as_ref(&self.offsets.read()).map(ClockOffsets::limit)
    }

    pub fn feed_time(&self) -> FeedTime {
        self.verified().map_or_else(|| FeedTime::new(self.now(), false), |time| FeedTime::new(time, true))
    }

    /// A time that has certainly passed; `None` unless a majority of the members confirms this node's clock.
    pub fn certain(&self) -> Option<WallTime> {
        let (now, wall, offsets) = (self.clock.now(), self.clock.wall(), self.offsets.read());
        let is_confirmed =
            |offsets: &&ClockOffsets| offsets.stamp_limit(now, wall).is_none() && offsets.check(now, wall).is_ok();
        let offsets = Option::as_ref(&offsets).filter(is_confirmed)?;
        Some(WallTime(offsets.cluster_time(now, wall).0.saturating_sub(offsets.limit().as_millis() as u64)))
    }
}
