//! Peer states, and the latencies from which nodes and clients derive these states.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::time::Moment;

/// Samples needed before an estimate is used.
const SAMPLES_MIN: u8 = 8;

/// The age at which an estimate expires.
const STALE_AFTER: Duration = Duration::from_secs(30);

/// A peer is slow if its latency is this many times the other peers' median, and exceeds the median by the margin.
const SLOWER_TIMES: u32 = 4;
const SLOWER_MARGIN_US: u32 = 2_000;

/// A slow peer recovers once its latency is at most this many times the median, or within the margin of the median.
const SLOWER_STILL_TIMES: u32 = 2;
const SLOWER_STILL_MARGIN_US: u32 = 1_000;

/// An exponentially weighted moving average of latencies.
#[derive(Clone, Copy, Debug, Default)]
pub struct Latency {
    micros: u32,
    samples: u8,
    at: Moment,
}

impl Latency {
    /// Adds a latency sample to the average, with a weight of 1/8, or 1/2 if samples are `rare`.
    pub fn observe(&mut self, sample: Duration, rare: bool, now: Moment) {
        let sample = u32::try_from(sample.as_micros()).unwrap_or(u32::MAX);
        if now.since(self.at) > STALE_AFTER {
            self.samples = 0;
        }
        let shift = if rare { 1 } else { 3 };
        self.micros = match self.samples {
            0 => sample,
            _ => self.micros - (self.micros >> shift) + (sample >> shift),
        };
        self.samples = self.samples.saturating_add(1);
        self.at = now;
    }

    /// The average latency in microseconds; `None` without enough recent samples.
    pub fn micros(&self, now: Moment) -> Option<u32> {
        let counts = self.samples >= SAMPLES_MIN && now.since(self.at) <= STALE_AFTER;
        counts.then_some(self.micros)
    }

    /// A coarse latency rank for choosing between peers: the rank grows by one each time the latency doubles. An
    /// unknown latency, or a latency below 0.25 ms, has the lowest rank.
    pub fn magnitude(&self, now: Moment) -> u32 {
        let micros = self.micros(now).unwrap_or(0);
        micros.max(256).ilog2()
    }
}

/// The latencies of all peers in microseconds.
#[derive(Clone, Debug)]
pub struct Latencies(Vec<u32>);

impl Latencies {
    /// Takes the latencies in any order.
    pub fn new(mut micros: Vec<u32>) -> Self {
        micros.sort_unstable();
        Self(micros)
    }

    /// Returns the median latency of the other peers if a peer with the latency `own` is slow compared with them.
    pub fn exceeded_by(&self, own: u32, was_slower: bool) -> Option<u32> {
        let (times, margin) =
            if was_slower { (SLOWER_STILL_TIMES, SLOWER_STILL_MARGIN_US) } else { (SLOWER_TIMES, SLOWER_MARGIN_US) };
        let others = self.median_without(own)?;
        let (scaled, raised) = (others.saturating_mul(times), others.saturating_add(margin));
        (own > scaled.max(raised)).then_some(others)
    }

    /// The lower median of all latencies but `own`.
    fn median_without(&self, own: u32) -> Option<u32> {
        let middle = self.0.len().checked_sub(2)? / 2;
        // If `own` is in the lower half, leaving `own` out moves the median up by one position.
        let is_lower = own <= self.0[middle];
        Some(self.0[middle + usize::from(is_lower)])
    }
}

/// Why a node that still runs is unfit for requests (a gray failure).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum Sickness {
    /// The node's syncs or reads take much longer than those of its peers.
    Disk,
    /// The node's event loops lag much more than those of its peers.
    Cpu,
    /// The node's links reach a majority of the members, but too many of these links stall.
    Network,
    /// The node's links reach no majority of the members.
    NoQuorum,
}

impl Sickness {
    pub const ALL: [Self; 4] = [Self::Disk, Self::Cpu, Self::Network, Self::NoQuorum];

    /// The name in JSON, logs and metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Disk => "disk",
            Self::Cpu => "cpu",
            Self::Network => "network",
            Self::NoQuorum => "no_quorum",
        }
    }

    /// Whether the cause is certainly in the node itself. Bad links may be the fault of the peers.
    pub fn is_local(self) -> bool {
        matches!(self, Self::Disk | Self::Cpu)
    }
}

/// The state of a peer, ordered from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum PeerState {
    /// The peer gets every request.
    #[default]
    Up,
    /// The peer gets all writes, but only the reads that no other peer can answer.
    Slow,
    /// The peer gets only probes, and requests that no other peer can answer.
    Down,
}

impl fmt::Display for PeerState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Up => "up",
            Self::Slow => "slow",
            Self::Down => "down",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Moment {
        Moment::from_micros(millis * 1000)
    }

    #[test]
    fn an_estimate_follows_its_samples_and_grows_stale() {
        let mut latency = Latency::default();
        for millis in 0..60 {
            assert_eq!(latency.micros(at(millis)).is_some(), millis >= 8);
            latency.observe(Duration::from_micros(800), false, at(millis));
        }
        (60..160).for_each(|millis| {
            latency.observe(Duration::from_micros(3_200), false, at(millis));
        });
        let micros = latency.micros(at(160)).unwrap();
        assert!((3_100..=3_200).contains(&micros), "{micros}");
        assert_eq!(latency.micros(at(40_000)), None);
        latency.observe(Duration::from_micros(500), false, at(40_000));
        assert_eq!(latency.micros, 500, "stale samples don't count");
    }

    #[test]
    fn the_median_peer_latency_excludes_the_peer_being_judged() {
        let median = |all: &[u32], own| Latencies::new(all.to_vec()).median_without(own);
        assert_eq!(median(&[7], 7), None);
        assert_eq!(median(&[7, 3], 7), Some(3));
        assert_eq!(median(&[7, 3], 3), Some(7));
        assert_eq!(median(&[1, 2, 9], 9), Some(1));
        assert_eq!(median(&[1, 2, 3, 9], 9), Some(2));
        assert_eq!(median(&[1, 2, 3, 9], 1), Some(3));
    }

    #[test]
    fn the_slow_peer_threshold_has_hysteresis() {
        let all = Latencies::new(vec![1_000, 1_000, 3_000, 5_000]);
        let exceeds = |own, was_slower| all.exceeded_by(own, was_slower).is_some();
        assert!(exceeds(5_000, false));
        assert!(!exceeds(3_000, false) && exceeds(3_000, true));
        assert!(!exceeds(1_000, true));
        let fast = Latencies::new(vec![100, 1_900]);
        assert!(fast.exceeded_by(1_900, false).is_none(), "nobody feels it");
    }
}
