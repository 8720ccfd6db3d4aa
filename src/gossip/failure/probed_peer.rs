//! What the monitor knows of one member: the round trips of its probes, and its last report.

use std::time::Duration;

use super::peak::Peak;
use super::ranking::{Concern, LATE_AFTER, Rank};
use super::stalls::Stalls;
use crate::gossip::messages::probe::Probe;
use crate::node::{IncarnationId, NodeId};
use crate::time::Moment;

/// A concern keeps a peer probed for this long, at this interval.
const WATCH_FOR: Duration = Duration::from_secs(2);
const PROBE_EVERY: Duration = Duration::from_millis(100);

/// The probes of a new peer, which measure its baseline.
const FIRST_PROBES: u32 = 3;

/// The baseline of a peer that has not replied yet: longer than a round trip around the earth.
const UNKNOWN_BASELINE: Duration = Duration::from_millis(500);

/// A longer round trip becomes the baseline after two such periods, as it must after a change of the route.
const BASELINE_PERIOD: Duration = Duration::from_secs(300);

/// A longer round trip becomes the baseline at once after this many probes in a row that were late, but did not stall
/// because the other links were as slow.
const REBASE_AFTER_PROBES: u32 = 8;

/// A report or a reply counts for this long, plus two round trips.
const FRESH_FOR: Duration = Duration::from_millis(500);

/// How late the reply to the probe in flight is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Lateness {
    #[default]
    InTime,
    /// Half of the tolerance has passed.
    Doubtful,
    Stalled,
}

#[derive(Debug, Default)]
pub(super) struct ProbedPeer {
    /// The process to which the link was last up.
    incarnation: Option<IncarnationId>,
    pub(super) is_linked: bool,
    watched_until: Moment,
    is_urgent: bool,
    /// When the last probe was sent.
    pub(super) probed: Moment,
    pub(super) is_probing: bool,
    pub(super) lateness: Lateness,
    replied: Moment,
    replies: u32,
    /// The shortest round trips of the current and the previous period.
    baselines: Option<(Duration, Duration)>,
    period_began: Moment,
    /// The probes in a row that were late without a stall.
    late_probes: u32,
    /// By how much the round trips have exceeded the baseline.
    pub(super) jitter: Peak<2000>,
    pub(super) stalls: Stalls,
    /// Since when the peer is connected, but not healthy.
    pub(super) slow_since: Option<Moment>,
    report: Option<(Probe, Moment)>,
}

impl ProbedPeer {
    /// Notes the process at the other end of the link; `None` if the link is down. A new process has no history.
    pub(super) fn set_link(&mut self, incarnation: Option<IncarnationId>) {
        if incarnation.is_some() && incarnation != self.incarnation {
            *self = Self { incarnation, probed: self.probed, is_probing: self.is_probing, ..Self::default() };
        }
        self.is_linked = incarnation.is_some();
    }

    pub(super) fn watch(&mut self, concern: Concern, now: Moment) {
        self.watched_until = now.after(WATCH_FOR);
        self.is_urgent |= concern == Concern::Late;
    }

    pub(super) fn is_probe_due(&self, now: Moment) -> bool {
        let is_wanted = now < self.watched_until || !self.is_measured();
        let interval = if self.is_urgent { LATE_AFTER } else { PROBE_EVERY };
        self.is_linked && is_wanted && !self.is_probing && now.since(self.probed) >= interval
    }

    pub(super) fn start_probe(&mut self, now: Moment) {
        self.is_probing = true;
        self.is_urgent = false;
        self.probed = now;
    }

    /// Sets `lateness` by how far the probe in flight is over twice the baseline round trip, not counting the time
    /// before `resumed`, when this node was paused. `presumed` caps the baseline until the first probes have returned.
    pub(super) fn judge(&mut self, tolerance: Duration, presumed: Option<Duration>, resumed: Moment, now: Moment) {
        if !self.is_probing || self.lateness == Lateness::Stalled {
            return;
        }
        let mut baseline = self.baseline().unwrap_or(UNKNOWN_BASELINE);
        if let Some(presumed) = presumed
            && !self.is_measured()
        {
            baseline = baseline.min(presumed);
        }
        let expected = 2 * baseline;
        let late = now.since(self.probed.max(resumed)).saturating_sub(expected);
        if late >= tolerance {
            self.lateness = Lateness::Stalled;
        } else if late >= tolerance / 2 {
            self.lateness = Lateness::Doubtful;
        }
    }

    /// Whether the probe in flight is doubtful or stalled, and was sent recently.
    pub(super) fn has_just_stalled(&self, now: Moment) -> bool {
        self.lateness != Lateness::InTime && self.is_fresh(self.probed, now)
    }

    /// Whether a probe must soon be sent or judged.
    pub(super) fn needs_tick(&self, now: Moment) -> bool {
        if self.is_probing {
            self.lateness != Lateness::Stalled || self.has_just_stalled(now)
        } else {
            self.is_urgent && self.is_linked && now < self.watched_until
        }
    }

    pub(super) fn end_probe(&mut self, now: Moment) {
        if self.lateness == Lateness::Stalled {
            self.stalls.count(now);
            self.late_probes = 0;
        }
        self.is_probing = false;
        self.lateness = Lateness::InTime;
    }

    /// Updates the baseline and the jitter with the round trip of the probe that has just been answered.
    pub(super) fn measure(&mut self, now: Moment) {
        let round_trip = now.since(self.probed);
        let (mut current, mut previous) = self.baselines.unwrap_or((round_trip, round_trip));
        if now.since(self.period_began) >= BASELINE_PERIOD {
            self.period_began = now;
            previous = current;
            current = round_trip;
        }
        let is_late = round_trip > current.min(previous) + 2 * LATE_AFTER;
        self.late_probes = if is_late { self.late_probes + 1 } else { 0 };
        if self.late_probes >= REBASE_AFTER_PROBES {
            self.late_probes = 0;
            (current, previous) = (round_trip, round_trip);
        }
        current = current.min(round_trip);
        self.baselines = Some((current, previous));
        self.jitter.observe(round_trip - current.min(previous), now);
        self.replied = now;
        self.replies = self.replies.saturating_add(1);
    }

    /// The shortest recent round trip; `None` before the first reply.
    pub(super) fn baseline(&self) -> Option<Duration> {
        self.baselines.map(|(current, previous)| current.min(previous))
    }

    pub(super) fn is_measured(&self) -> bool {
        self.replies >= FIRST_PROBES
    }

    pub(super) fn has_just_replied(&self, now: Moment) -> bool {
        self.replies > 0 && self.is_fresh(self.replied, now)
    }

    pub(super) fn set_report(&mut self, report: Probe, now: Moment) {
        self.report = Some((report, now));
    }

    /// The peer's report if it is fresh, and the time since the peer has sent it.
    pub(super) fn report(&self, now: Moment) -> Option<(&Probe, Duration)> {
        let (report, received) = self.report.as_ref()?;
        if !self.is_fresh(*received, now) {
            return None;
        }
        Some((report, now.since(*received) + self.baseline().unwrap_or_default() / 2))
    }

    pub(super) fn reports_sickness(&self, now: Moment) -> bool {
        self.report(now).is_some_and(|(report, _)| report.sickness.is_some())
    }

    /// Whether this node's own probes find the link down or slow.
    pub(super) fn is_avoided(&self, now: Moment) -> bool {
        !self.is_linked || self.lateness == Lateness::Stalled || self.stalls.is_held_down(now)
    }

    /// Whether either end finds the link down or slow. A node with a faulty network card sees all its peers as equally
    /// slow, and learns of the fault only from them.
    pub(super) fn has_bad_link(&self, local: NodeId, now: Moment) -> bool {
        self.is_avoided(now) || self.report(now).is_some_and(|(report, _)| report.avoids.contains(&local))
    }

    pub(super) fn rank(&self, local: NodeId, now: Moment) -> Rank {
        if !self.is_linked || self.lateness == Lateness::Stalled {
            Rank::Silent
        } else if self.reports_sickness(now) {
            Rank::Sick
        } else if self.has_bad_link(local, now) {
            Rank::SlowLink
        } else {
            Rank::Healthy
        }
    }

    fn is_fresh(&self, at: Moment, now: Moment) -> bool {
        now.since(at) < FRESH_FOR + 2 * self.baseline().unwrap_or_default()
    }
}
