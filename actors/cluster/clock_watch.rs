//! The actor that measures the offsets of the peers' clocks.
//!
//! Coordinators read the offsets from a snapshot. A restarted actor keeps the newest snapshot, and measures again.

use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, AsyncContext, Context, Supervised};
use cartwheel::clock_offset::{ClockExchange, ClockOffsets};
use cartwheel::message::clock::{ClockQuery, ClockReading};
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;
use cartwheel::time::WallTime;
use cartwheel::version::FeedTime;
use futures::future::join_all;

use crate::bridge::{Peers, Router};
use crate::runtime::{Clock, Snapshot};

/// The time between two rounds of measurements. In this time a clock drifts by far less than the allowed offset.
const ROUND: Duration = Duration::from_secs(3);

/// The interval until a majority verifies this node's clock. Until then, write timestamps are capped.
const UNVERIFIED_ROUND: Duration = Duration::from_millis(500);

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
    pub fn routes(router: &mut Router, clock: ClusterClock) {
        router.route(move |_: ClockQuery| {
            let WallTime(wall_ms) = clock.clock.wall();
            let verified_ms = clock.verified().map(|time| time.0);
            async move { Ok(ClockReading { wall_ms, verified_ms }) }
        });
    }

    /// Measures the offset of every peer once. Returns the time until the next round.
    pub async fn round(&mut self) -> Duration {
        let asked = self.peers.nodes().map(|peer| self.ask(peer));
        let readings = join_all(asked).await.into_iter().flatten().collect();
        let ring = self.ring.current();
        let members: Vec<_> = ring.layout().members().iter().map(|member| member.node).collect();
        let (now, wall) = (self.clock.now(), self.clock.wall());
        let is_verified = self.offsets.round_ended(self.peers.own(), &members, readings, (now, wall));
        self.log_changes();
        self.snapshot.replace(Some(self.offsets.clone()));
        if is_verified { ROUND } else { UNVERIFIED_ROUND }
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
        // A peer that is down is measured again in the next round.
        let ClockReading { wall_ms, verified_ms } = self.peers.call(peer, ClockQuery {}).await.ok()?;
        let exchange = ClockExchange {
            asked,
            answered: self.clock.now(),
            wall: WallTime(wall_ms),
            verified: verified_ms.map(WallTime),
        };
        Some((peer, exchange))
    }

    async fn run(mut self) {
        let mut delay = UNVERIFIED_ROUND;
        loop {
            tokio::time::sleep(delay).await;
            delay = self.round().await;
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
}

impl ClusterClock {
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

    /// The time by which values expire; `None` if this node never had a verified time.
    pub fn verified(&self) -> Option<WallTime> {
        Option::as_ref(&self.offsets.read())?.verified_time(self.clock.now(), self.clock.wall())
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
