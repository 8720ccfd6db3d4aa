//! The monitor of gray failures: finds out whether this node, a peer or a link is much slower than the rest
//! (SICK_NODES.md).
//!
//! A node judges its own disk and event loop, as in Lifeguard (Dadgar, Phillips and Currey, 2018), and its links by
//! probes. A short delay is judged relative to the other nodes, so a cluster that is overloaded as a whole has no sick node.
//! Probes are sent on demand: a cluster whose replies come in time sends none.

use std::collections::BTreeMap;
use std::time::Duration;

use cartwheel_wire::failure::Sickness;

use super::peak::Peak;
use super::probed_peer::{Lateness, ProbedPeer};
use super::ranking::{Concern, Rank, Ranking};
use super::stalls::Stalls;
use crate::failpoints::{self, PlantedBug};
use crate::gossip::messages::probe::Probe;
use crate::node::{IncarnationId, NodeId};
use crate::time::Moment;

/// A delay is a stall if it exceeds the tolerance, and this multiple of the other nodes' delays.
const OUTLIER_FACTOR: u32 = 4;

/// A delay of this many tolerances is a stall whatever the other nodes do: two seconds by default.
const HANG_FACTOR: u32 = 40;

/// The number of peers that are probed for comparison, for each link that has just stalled.
const WITNESSES: usize = 4;

/// The most suspicions of other nodes that shorten a probe's timeout: the default of Lifeguard's K.
const SUSPICIONS_MAX: u32 = 3;

/// Bounds the cost of probes in a large cluster in which all replies are late.
const PROBES_PER_TICK: usize = 8;

/// The time after which bad links need an operator. The hold-down after two stalls is shorter.
const LASTING_AFTER: Duration = Duration::from_secs(5);

/// The shortest delay that can count as a stall, for the setting `coordination.silent_ms`. Healthy disks and schedulers
/// cause shorter delays, and a failover would cost more than it saves.
pub fn stall_tolerance(silent_after: Duration) -> Duration {
    (silent_after / 20).max(Duration::from_millis(50))
}

/// The longest delays of this node since the last tick, including those of unfinished work.
#[derive(Clone, Copy, Debug, Default)]
pub struct Delays {
    /// Of a sync or a read.
    pub disk: Duration,
    /// Of a timer of any shard's event loop.
    pub lag: Duration,
}

/// One node's monitor. The caller sends the probes that [`Self::tick`] asks for, and publishes the [`Ranking`].
#[derive(Debug)]
pub struct Monitor {
    node: NodeId,
    tolerance: Duration,
    /// The other members of the layout.
    peers: BTreeMap<NodeId, ProbedPeer>,
    /// The further members, whose links on demand are closed.
    closed: usize,
    is_member: bool,
    /// A delay is kept until the peers' reports have arrived, with which it is compared.
    disk: Peak<150>,
    lag: Peak<150>,
    /// The delay with which the peers compare theirs.
    reported_delay: Peak<2000>,
    disk_stalls: Stalls,
    cpu_stalls: Stalls,
    /// When the disk last had a delay that no request outlasts.
    disk_hung_at: Option<Moment>,
    /// Since when every tick has been late by the tolerance.
    lagging_since: Option<Moment>,
    /// When this node last resumed after a pause.
    resumed: Moment,
    /// Since when the good links reach no majority of the members.
    cut_off_since: Option<Moment>,
    /// When the open links last reached no majority of the members.
    lacked_quorum_at: Option<Moment>,
}

impl Monitor {
    /// No delay below `tolerance` counts as a stall.
    pub fn new(node: NodeId, tolerance: Duration) -> Self {
        Self {
            node,
            tolerance,
            peers: BTreeMap::new(),
            closed: 0,
            is_member: true,
            disk: Peak::default(),
            lag: Peak::default(),
            reported_delay: Peak::default(),
            disk_stalls: Stalls::default(),
            cpu_stalls: Stalls::default(),
            disk_hung_at: None,
            lagging_since: None,
            resumed: Moment::default(),
            cut_off_since: None,
            lacked_quorum_at: None,
        }
    }

    /// Sets the members of the layout, each with the incarnation at the other end of its link; `None` if that is down.
    pub fn set_members(&mut self, members: &BTreeMap<NodeId, Option<IncarnationId>>) {
        self.is_member = members.contains_key(&self.node);
        self.peers.retain(|node, _| members.contains_key(node));
        for (node, incarnation) in members {
            if *node != self.node {
                self.peers.entry(*node).or_default().set_link(*incarnation);
            }
        }
    }

    /// Sets the number of members that are not monitored, because their on-demand links are closed or opening.
    pub fn set_closed(&mut self, members: usize) {
        self.closed = members;
    }

    /// Keeps probing a member for the next seconds. Ignores non-members and this node.
    pub fn watch(&mut self, node: NodeId, concern: Concern, now: Moment) {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.watch(concern, now);
        }
    }

    /// Records the report in a peer's probe, and watches the nodes that it suspects. The reply is [`Self::report`].
    pub fn on_probe(&mut self, report: Probe, now: Moment) {
        for accused in report.doubts.iter().chain(&report.avoids) {
            self.watch(*accused, Concern::Late, now);
        }
        let Some(peer) = self.peers.get_mut(&report.node) else {
            return;
        };
        // Only a reply may clear a reported sickness: a probe may have hung in its connection since before the
        // sickness.
        if peer.reports_sickness(now) && report.sickness.is_none() {
            return;
        }
        peer.set_report(report, now);
    }

    /// Ends the probe of a peer. `report` is `None` if the probe has failed.
    pub fn on_reply(&mut self, from: NodeId, report: Option<Probe>, now: Moment) {
        let Some(peer) = self.peers.get_mut(&from) else {
            return;
        };
        if !peer.is_probing {
            return;
        }
        peer.end_probe(now);
        if let Some(report) = report {
            if peer.probed >= self.resumed {
                peer.measure(now);
            }
            peer.set_report(report, now);
            // Judge now: a starved node may be paused again before its next tick, and would only ever see old reports.
            self.judge_itself(now);
        }
    }

    /// Judges this node and its links. Returns the peers to which the caller must send [`Self::report`] as a probe.
    pub fn tick(&mut self, delays: Delays, now: Moment) -> Vec<NodeId> {
        if delays.lag >= self.tolerance / 2 {
            self.resumed = now;
        }
        self.disk.observe(delays.disk, now);
        self.lag.observe(delays.lag, now);
        self.reported_delay.observe(delays.disk.max(delays.lag), now);
        self.judge_hangs(delays, now);
        self.judge_itself(now);
        self.judge_links(now);
        self.watch_troubles(now);
        let mut due = Vec::from_iter(self.peers.iter_mut().filter(|(_, peer)| peer.is_probe_due(now)));
        due.sort_by_key(|(_, peer)| peer.probed);
        let mut probed = Vec::new();
        for (node, peer) in due.into_iter().take(PROBES_PER_TICK) {
            peer.start_probe(now);
            probed.push(*node);
        }
        probed
    }

    /// Whether a judgement is near, so that ticks should be a few milliseconds apart. Otherwise 100 ms are enough.
    pub fn is_busy(&self, now: Moment) -> bool {
        self.doubts_itself(now) || self.peers.values().any(|peer| peer.needs_tick(now))
    }

    /// This node's delay and sickness, and the peers that it avoids, doubts or reaches: a probe, or the reply to one.
    pub fn report(&self, now: Moment) -> Probe {
        let mut report = Probe {
            node: self.node,
            delay_ms: millis(self.reported_delay.get(now)),
            sickness: self.sickness(now),
            avoids: Vec::new(),
            doubts: Vec::new(),
            reaches: Vec::new(),
        };
        for (node, peer) in &self.peers {
            if peer.is_avoided(now) {
                report.avoids.push(*node);
            } else if peer.lateness == Lateness::Doubtful {
                report.doubts.push(*node);
            } else if peer.has_just_replied(now) && peer.rank(self.node, now) == Rank::Healthy {
                report.reaches.push(*node);
            }
        }
        report
    }

    /// Ranks all nodes by this node's probes, and derives bad links and possible relays from its healthy peers'
    /// reports.
    pub fn ranking(&self, now: Moment) -> Ranking {
        let mut ranking = Ranking {
            sickness: self.sickness(now),
            lasting_sickness: self.lasting_sickness(now),
            is_disk_hung: self.disk_hung_at.is_some_and(|at| now.since(at) < Duration::from_secs(1)),
            ..Ranking::default()
        };
        for (node, peer) in &self.peers {
            let rank = peer.rank(self.node, now);
            if rank != Rank::Healthy {
                ranking.ranks.insert(*node, rank);
            }
            if let Some(since) = peer.slow_since
                && now.since(since) >= LASTING_AFTER
            {
                ranking.slow_since.insert(*node, since);
            }
            if let Some(baseline) = peer.baseline() {
                ranking.round_trips_ms.insert(*node, millis(baseline));
            }
        }
        for (node, peer) in &self.peers {
            let Some((report, _)) = peer.report(now) else {
                continue;
            };
            ranking.has_healthy_peer |= report.sickness.is_none();
            if !ranking.is_healthy(*node) {
                continue;
            }
            for avoided in &report.avoids {
                if ranking.is_healthy(*avoided) {
                    ranking.bad_links.insert((*node, *avoided));
                }
            }
            if ranking.ranks.is_empty() {
                continue;
            }
            for reached in &report.reaches {
                if matches!(ranking.rank(*reached), Rank::SlowLink | Rank::Silent) {
                    ranking.relays.insert((*node, *reached));
                }
            }
        }
        if ranking.sickness.is_some() {
            ranking.ranks.insert(self.node, Rank::Sick);
        }
        ranking
    }

    /// Counts a stall for a delay that is too long whatever the peers do: they may hang too.
    fn judge_hangs(&mut self, delays: Delays, now: Moment) {
        if failpoints::is_planted(PlantedBug::JudgeOnlyByPeers) {
            return;
        }
        let limit = HANG_FACTOR * self.tolerance;
        if delays.lag >= self.tolerance {
            if now.since(*self.lagging_since.get_or_insert(now)) >= limit {
                self.cpu_stalls.count(now);
            }
            // Don't blame the disk: a paused process is slow to see its syncs end.
            return;
        }
        self.lagging_since = None;
        if delays.disk >= limit {
            self.disk_stalls.count(now);
            self.disk_hung_at = Some(now);
        }
    }

    /// Counts a stall if this node's delay is an outlier for a majority of the peers that have reported theirs.
    fn judge_itself(&mut self, now: Moment) {
        let mut limits = Vec::new();
        let mut sick_peers = 0;
        for (report, age) in self.peers.values().filter_map(|peer| peer.report(now)) {
            // A second slow node must not make the first one look normal.
            if report.sickness.is_some_and(Sickness::is_local) && !failpoints::is_planted(PlantedBug::JudgeOnlyByPeers)
            {
                sick_peers += 1;
                continue;
            }
            // The peer may have stalled too since its report, as on shared storage.
            limits.push(self.limit(Duration::from_millis(report.delay_ms.into())) + age);
        }
        // The few peers that are left may only be idle, while this node has taken over the work of the sick ones.
        if sick_peers > limits.len() {
            return;
        }
        limits.sort_unstable();
        let Some(&limit) = limits.get(limits.len() / 2) else {
            return;
        };
        if self.lag.get(now) >= limit {
            self.cpu_stalls.count(now);
        } else if self.disk.get(now) >= limit {
            // Blame the CPU if the event loop lags too: a starved process is slow to see its syncs end.
            if self.lag.get(now) >= self.tolerance { self.cpu_stalls.count(now) } else { self.disk_stalls.count(now) }
        }
    }

    /// Judges each probe in flight against the jitter of the other links, then updates `slow_since` and
    /// `cut_off_since`.
    fn judge_links(&mut self, now: Moment) {
        let mut jitters = Vec::new();
        let mut accusers: BTreeMap<NodeId, u32> = BTreeMap::new();
        for (node, peer) in &self.peers {
            if peer.has_just_replied(now) {
                jitters.push((peer.jitter.get(now), *node));
            }
            if let Some((report, _)) = peer.report(now)
                && report.sickness.is_none()
            {
                for accused in &report.avoids {
                    *accusers.entry(*accused).or_default() += 1;
                }
            }
        }
        jitters.sort_unstable();
        let farthest = self.peers.values().filter(|peer| peer.is_measured()).filter_map(ProbedPeer::baseline).max();
        for (node, peer) in self.peers.iter_mut().filter(|(_, peer)| peer.is_probing) {
            // The median of the other links: a slow link must not raise its own limit.
            let others = Vec::from_iter(jitters.iter().filter(|(_, other)| other != node));
            let usual = others.get(others.len() / 2).map_or(Duration::ZERO, |(jitter, _)| *jitter);
            let mut limit = self.tolerance.max(OUTLIER_FACTOR * usual);
            // As in Lifeguard, each suspicion of another node shortens the timeout. A request that has waited for the
            // stall of one link is often passed on over another link that is about to stall.
            if let Some(suspicions) = accusers.get(node) {
                let shortened = self.tolerance / (1 + SUSPICIONS_MAX.min(*suspicions));
                // If ordinary jitter or lag counted as a stall, the peers would keep renewing each other's suspicions.
                let reported_ms = peer.report(now).map_or(0, |(report, _)| report.delay_ms);
                let floor = 2 * usual.max(self.lag.get(now)).max(Duration::from_millis(reported_ms.into()));
                limit = shortened.max(floor).min(limit / 2);
            }
            // Cap the baseline of a suspected peer: an on-demand link may open while that peer is slow already, and its
            // first round trips would be mistaken for its distance.
            let presumed = if accusers.get(node).is_some_and(|suspicions| *suspicions > 1) { farthest } else { None };
            peer.judge(limit, presumed, self.resumed, now);
        }
        for peer in self.peers.values_mut() {
            if peer.is_linked && peer.rank(self.node, now) != Rank::Healthy {
                peer.slow_since.get_or_insert(now);
            } else {
                peer.slow_since = None;
            }
        }
        if self.has_majority(|peer| !peer.has_bad_link(self.node, now)) {
            self.cut_off_since = None;
        } else {
            self.cut_off_since.get_or_insert(now);
            if !self.has_majority(|peer| peer.is_linked) {
                self.lacked_quorum_at = Some(now);
            }
        }
    }

    /// Keeps probing the peers that are not healthy, to see them recover, and a few witnesses for comparison.
    fn watch_troubles(&mut self, now: Moment) {
        let mut concern = self.sickness(now).map(|_| Concern::Relay);
        if self.doubts_itself(now) {
            concern = Some(Concern::Late);
        }
        let mut new_stalls = 0;
        for peer in self.peers.values_mut().filter(|peer| peer.is_linked) {
            if peer.rank(self.node, now) != Rank::Healthy {
                peer.watch(Concern::Relay, now);
                concern = concern.max(Some(Concern::Relay));
            }
            // The witnesses must hear of a stall at once, and say whether they still reach the peer.
            if peer.has_just_stalled(now) {
                new_stalls += 1;
                concern = Some(Concern::Late);
            }
        }
        let Some(concern) = concern else {
            return;
        };
        // Each node takes its successors, which spreads the probes over a large cluster.
        let successors = self.peers.range(self.node..).chain(self.peers.range(..self.node));
        // A node whose links all hang must find a majority of them stalled, which takes one timeout for each wave of probes.
        let witnesses = successors.filter(|(_, peer)| !peer.is_avoided(now)).take(WITNESSES * new_stalls.max(1));
        for witness in Vec::from_iter(witnesses.map(|(node, _)| *node)) {
            self.watch(witness, concern, now);
        }
    }

    fn doubts_itself(&self, now: Moment) -> bool {
        self.disk.get(now).max(self.lag.get(now)) >= self.tolerance / 2
    }

    /// The shortest delay that is an outlier if other nodes have the delay `usual`.
    fn limit(&self, usual: Duration) -> Duration {
        self.tolerance.max(OUTLIER_FACTOR * usual)
    }

    /// Whether this node and the peers that satisfy `passes` are a majority of the members. Closed on-demand links pass
    /// if most open links do. They are not taken for down: every node keeps trying to reach each member that is down.
    fn has_majority(&self, passes: impl Fn(&ProbedPeer) -> bool) -> bool {
        let passing = self.peers.values().filter(|peer| passes(peer)).count();
        let open = self.peers.values().filter(|peer| peer.is_linked).count();
        let passing = passing + if 2 * passing > open { self.closed } else { 0 } + usize::from(self.is_member);
        2 * passing > self.peers.len() + self.closed + usize::from(self.is_member)
    }

    fn sickness(&self, now: Moment) -> Option<Sickness> {
        if self.cpu_stalls.is_held_down(now) {
            Some(Sickness::Cpu)
        } else if self.disk_stalls.is_held_down(now) {
            Some(Sickness::Disk)
        } else if self.cut_off_since.is_none() {
            None
        } else if self.has_majority(|peer| peer.is_linked) {
            Some(Sickness::Network)
        } else {
            Some(Sickness::NoQuorum)
        }
    }

    fn lasting_sickness(&self, now: Moment) -> Option<Sickness> {
        if self.cpu_stalls.are_lasting(now) {
            return Some(Sickness::Cpu);
        }
        if self.disk_stalls.are_lasting(now) {
            return Some(Sickness::Disk);
        }
        if now.since(self.cut_off_since?) < LASTING_AFTER {
            return None;
        }
        // The pauses of this node stall its links too, which is no fault of the network.
        let sickness = self.sickness(now).filter(|sickness| !sickness.is_local())?;
        // After an outage, the peers avoid this node until they have reconnected to it.
        if self.lacked_quorum_at.is_some_and(|at| now.since(at) < LASTING_AFTER) {
            return Some(Sickness::NoQuorum);
        }
        Some(sickness)
    }
}

fn millis(duration: Duration) -> u32 {
    u32::try_from(duration.as_millis()).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests;
