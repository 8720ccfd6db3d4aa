//! The health of one endpoint: its latency, and its backoff after a setback (a failure or slow replies).

use std::time::Duration;

use cartwheel_wire::entropy::Entropy;
use cartwheel_wire::failure::{Latency, PeerState};
use cartwheel_wire::message::Access;
use cartwheel_wire::time::Moment;

/// The shortest backoff pause. It is short because a node restarts in a second or two.
const PAUSE_MIN: Duration = Duration::from_millis(20);

/// The longest backoff pause, before jitter adds up to 50 %.
const PAUSE_MAX: Duration = Duration::from_secs(8);

/// After this long without a setback, an endpoint's backoff starts from the minimum again.
const STEADY_AFTER: Duration = Duration::from_secs(30);

/// Interval between checks of a healthy endpoint's latency against the other endpoints.
const JUDGE_EVERY: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
pub(super) struct Endpoint {
    pub(super) state: PeerState,
    set_back: Moment,
    /// The last backoff pause, without jitter.
    pause: Duration,
    /// The end of the current backoff pause.
    next_try: Moment,
    reads: Latency,
    writes: Latency,
    judged: Moment,
}

impl Endpoint {
    /// Starts a backoff pause of at least `least`. The pause doubles if the endpoint had another recent setback.
    pub(super) fn put_back(&mut self, state: PeerState, least: Duration, now: Moment, entropy: &mut dyn Entropy) {
        let is_steady = self.state == PeerState::Up && now.since(self.set_back) >= STEADY_AFTER;
        let doubled = if is_steady { Duration::ZERO } else { self.pause * 2 };
        self.pause = doubled.max(least).clamp(PAUSE_MIN, PAUSE_MAX);
        self.next_try = now.after(self.pause + jitter(self.pause, entropy));
        self.state = state;
        self.set_back = now;
    }

    pub(super) fn recover(&mut self) {
        self.state = PeerState::Up;
    }

    /// Whether `began`, the start of a request or connection, is no earlier than the endpoint's last setback.
    pub(super) fn is_news(&self, began: Moment) -> bool {
        began >= self.set_back
    }

    /// When the endpoint is due for its next probe; an endpoint that is up is due at once.
    pub(super) fn next_try(&self) -> Moment {
        match self.state {
            PeerState::Up => Moment::default(),
            PeerState::Slow | PeerState::Down => self.next_try,
        }
    }

    /// Records a request. If a probe was due, the request is that probe, and the next one waits for another pause.
    pub(super) fn take_try(&mut self, now: Moment) {
        if self.next_try <= now {
            self.next_try = now.after(self.pause);
        }
    }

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

    /// The typical latency in microseconds, if there were enough recent requests.
    pub(super) fn latency(&self, access: Access, now: Moment) -> Option<u32> {
        match access {
            Access::Read => self.reads.micros(now),
            Access::Write => self.writes.micros(now),
        }
    }

    /// Whether a reply should update the endpoint's state. After a setback, every reply to a request sent since the
    /// setback does so; otherwise only one reply per `JUDGE_EVERY` does.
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

/// A random delay of up to half the pause, so that clients don't retry at the same time.
fn jitter(pause: Duration, entropy: &mut dyn Entropy) -> Duration {
    let share = u32::from(entropy.next_u64() as u16);
    pause * share / (2 * u32::from(u16::MAX))
}
