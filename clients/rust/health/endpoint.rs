//! One endpoint: its latency, and its pause after a setback.

use std::time::Duration;

use cartwheel_wire::entropy::Entropy;
use cartwheel_wire::failure::{Latency, PeerState};
use cartwheel_wire::message::Access;
use cartwheel_wire::time::Moment;

/// The shortest pause: a node restarts in a second or two.
const PAUSE_MIN: Duration = Duration::from_millis(20);

/// The longest pause. Jitter adds up to half of it.
const PAUSE_MAX: Duration = Duration::from_secs(8);

/// An endpoint that was up for so long since its last setback begins with a short pause again.
const STEADY_AFTER: Duration = Duration::from_secs(30);

/// The time between two comparisons of an endpoint that is up with the others.
const JUDGE_EVERY: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
pub(super) struct Endpoint {
    pub(super) state: PeerState,
    /// The time of the last setback.
    set_back: Moment,
    /// The last pause, without its jitter.
    pause: Duration,
    /// The end of the pause.
    next_try: Moment,
    reads: Latency,
    writes: Latency,
    judged: Moment,
}

impl Endpoint {
    /// Ends in a pause: at least `least`, and twice the last one unless that is long ago.
    pub(super) fn put_back(
        &mut self,
        state: PeerState,
        least: Duration,
        now: Moment,
        entropy: &mut dyn Entropy,
    ) {
        let is_steady = self.state == PeerState::Up && now.since(self.set_back) >= STEADY_AFTER;
        let doubled = if is_steady {
            Duration::ZERO
        } else {
            self.pause * 2
        };
        self.pause = doubled.max(least).clamp(PAUSE_MIN, PAUSE_MAX);
        self.next_try = now.after(self.pause + jitter(self.pause, entropy));
        self.state = state;
        self.set_back = now;
    }

    pub(super) fn recover(&mut self) {
        self.state = PeerState::Up;
    }

    /// Whether something that began at this time tells more than the last setback.
    pub(super) fn is_news(&self, began: Moment) -> bool {
        began >= self.set_back
    }

    /// When the next request may go to it although there are better ones; at once if it is up.
    pub(super) fn next_try(&self) -> Moment {
        match self.state {
            PeerState::Up => Moment::default(),
            PeerState::Slow | PeerState::Down => self.next_try,
        }
    }

    /// Puts the next try off if this is one.
    pub(super) fn take_try(&mut self, now: Moment) {
        if self.next_try <= now {
            self.next_try = now.after(self.pause);
        }
    }

    /// Shortens the pause.
    pub(super) fn hurry(&mut self, pause: Duration) {
        self.next_try = self.next_try.min(self.set_back.after(pause));
    }

    pub(super) fn observe(&mut self, access: Access, latency: Duration, now: Moment) {
        let is_rare = self.state != PeerState::Up;
        let latencies = match access {
            Access::Read => &mut self.reads,
            Access::Write => &mut self.writes,
        };
        latencies.observe(latency, is_rare, now);
    }

    /// The usual latency in microseconds, if there were enough requests lately.
    pub(super) fn latency(&self, access: Access, now: Moment) -> Option<u32> {
        match access {
            Access::Read => self.reads.micros(now),
            Access::Write => self.writes.micros(now),
        }
    }

    /// Whether a reply is to decide on the state: after a setback each that tells more, otherwise one now and
    /// then.
    pub(super) fn take_judgement(&mut self, sent: Moment, now: Moment) -> bool {
        let is_due = match self.state {
            PeerState::Up => now.since(self.judged) >= JUDGE_EVERY,
            PeerState::Slow | PeerState::Down => self.is_news(sent),
        };
        if is_due {
            self.judged = now;
        }
        is_due
    }
}

/// Up to half of a pause, so that clients don't come back at the same time.
fn jitter(pause: Duration, entropy: &mut dyn Entropy) -> Duration {
    let share = u32::from(entropy.next_u64() as u16);
    pause * share / (2 * u32::from(u16::MAX))
}
