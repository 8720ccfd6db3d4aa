//! Decides when to ping, when to hedge, and which endpoints to avoid. Time is an argument.

use std::time::Duration;

use cartwheel_wire::time::Moment;

/// The shortest time after which a request is late. The scheduler of a healthy machine causes shorter delays.
const LATE_MIN: Duration = Duration::from_millis(10);

/// The shortest delay that a node counts as a stall. No write is hedged sooner.
pub(super) const STALL: Duration = Duration::from_millis(50);

/// The shortest time by which a pong must trail the pong of another endpoint for its endpoint to count as silent.
pub(super) const SILENCE_MIN: Duration = Duration::from_millis(30);

/// The hold-down of a sick endpoint is short, since the node damps the flapping of its own verdict.
const SICK_HOLD_DOWN: Duration = Duration::from_secs(1);

/// The hold-down of a silent endpoint doubles, unless the endpoint has not been silent for `STEADY_AFTER`.
const HOLD_DOWN_MIN: Duration = Duration::from_secs(2);
const HOLD_DOWN_MAX: Duration = Duration::from_secs(16);
const STEADY_AFTER: Duration = Duration::from_secs(30);

/// A request earns one token, and a hedge or a ping costs this many: they add at most 4 % to the requests.
const PRICE: u32 = 25;
const TOKENS_MAX: u32 = 100 * PRICE;

/// The tokens that must be left after a mere guess, and after the pings for a stalled request. The tail of a healthy
/// cluster must not use up the tokens that the onset of a fault needs.
const RESERVE_AFTER_GUESS: u32 = TOKENS_MAX / 2;
const RESERVE_AFTER_STALL: u32 = TOKENS_MAX / 4;

/// The number of latencies from which a percentile is taken.
const WINDOW: usize = 64;

/// Requests whose latencies are comparable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    Get,
    /// A small put or delete.
    Write,
    Watch,
    /// A batch, a page of keys, or a large request.
    Bulk,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Well,
    Sick,
    /// An error reply: the node runs.
    Unknown,
    Lost,
}

#[derive(Debug)]
pub(super) struct Policy {
    endpoints: Vec<Endpoint>,
    /// Indexed by [`Class`].
    latencies: [Percentile; 4],
    tokens: u32,
}

#[derive(Clone, Debug, Default)]
struct Endpoint {
    ping: PingState,
    pinged: Moment,
    /// While the endpoint is avoided: the end of its hold-down, after which a ping probes it.
    probe_at: Option<Moment>,
    hold_down: Duration,
    last_silence: Moment,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum PingState {
    #[default]
    Idle,
    Sent,
    /// Another endpoint has replied to its ping, so this pong is due by the given time.
    Due(Moment),
    Overdue,
}

impl Policy {
    pub(super) fn new(endpoints: usize) -> Self {
        Self { endpoints: vec![Endpoint::default(); endpoints], latencies: Default::default(), tokens: TOKENS_MAX }
    }

    pub(super) fn is_avoided(&self, endpoint: usize) -> bool {
        self.endpoints[endpoint].probe_at.is_some()
    }

    pub(super) fn avoided(&self) -> Vec<usize> {
        (0..self.endpoints.len()).filter(|endpoint| self.is_avoided(*endpoint)).collect()
    }

    /// Earns a token for a good reply, and records its latency unless the endpoint is avoided.
    pub(super) fn replied(&mut self, endpoint: usize, class: Class, latency: Duration) {
        self.tokens = TOKENS_MAX.min(self.tokens + 1);
        if !self.is_avoided(endpoint) {
            self.latencies[class as usize].observe(latency);
        }
    }

    pub(super) fn is_late(&self, class: Class, age: Duration) -> bool {
        age >= self.late_after(class)
    }

    pub(super) fn late_after(&self, class: Class) -> Duration {
        match self.latencies[class as usize].p95 {
            Some(p95) => LATE_MIN.max(p95 * 2),
            None => STALL,
        }
    }

    /// Whether a late or refused request may ping its endpoint and a witness now. Pays for both pings.
    pub(super) fn take_pings(&mut self, endpoint: usize, class: Class, age: Duration, now: Moment) -> bool {
        let own = &self.endpoints[endpoint];
        let is_due = matches!(own.ping, PingState::Idle | PingState::Sent)
            && now.since(own.pinged) >= LATE_MIN.max(age / 4)
            && own.probe_at.is_none();
        let is_stalled = age >= STALL && matches!(class, Class::Get | Class::Write);
        is_due && self.spend(2 * PRICE, if is_stalled { RESERVE_AFTER_STALL } else { RESERVE_AFTER_GUESS })
    }

    /// Whether the hold-down of an avoided endpoint is over. If so, the next probe is postponed.
    pub(super) fn take_probe(&mut self, endpoint: usize, now: Moment) -> bool {
        let own = &mut self.endpoints[endpoint];
        let is_due = own.ping == PingState::Idle && own.probe_at.is_some_and(|time| time <= now);
        if is_due {
            own.probe_at = Some(now.after(SICK_HOLD_DOWN));
        }
        is_due
    }

    /// Whether a request that waits at this endpoint may be hedged now. Pays for the hedge.
    pub(super) fn take_hedge(&mut self, endpoint: usize, class: Class, age: Duration) -> bool {
        if class == Class::Write && age < STALL {
            return false;
        }
        if self.is_avoided(endpoint) {
            return self.spend(PRICE, 0);
        }
        class == Class::Get && self.is_late(class, age) && self.spend(PRICE, RESERVE_AFTER_GUESS)
    }

    /// Takes `price` tokens if at least `reserve` tokens remain afterwards. Returns whether it did.
    fn spend(&mut self, price: u32, reserve: u32) -> bool {
        let is_affordable = self.tokens >= price + reserve;
        if is_affordable {
            self.tokens -= price;
        }
        is_affordable
    }

    /// Records a new ping. Returns false if the endpoint has a ping in flight.
    pub(super) fn start_ping(&mut self, endpoint: usize, now: Moment) -> bool {
        let own = &mut self.endpoints[endpoint];
        own.pinged = now;
        if own.ping != PingState::Idle {
            return false;
        }
        own.ping = PingState::Sent;
        true
    }

    /// Avoids an endpoint whose pong is overdue.
    pub(super) fn check_silence(&mut self, endpoint: usize, now: Moment) {
        let own = &mut self.endpoints[endpoint];
        if matches!(own.ping, PingState::Due(time) if time <= now) {
            own.ping = PingState::Overdue;
            own.hold_down(now);
        }
    }

    pub(super) fn end_ping(&mut self, endpoint: usize, verdict: Verdict, round_trip: Duration, now: Moment) {
        let own = &mut self.endpoints[endpoint];
        // `check_silence` has already begun a hold-down, which a late pong does not end.
        if std::mem::take(&mut own.ping) == PingState::Overdue {
            return;
        }
        match verdict {
            Verdict::Lost => own.hold_down(now),
            Verdict::Sick => own.probe_at = Some(now.after(SICK_HOLD_DOWN)),
            Verdict::Well | Verdict::Unknown => {
                own.probe_at = None;
                self.expect_pongs(round_trip, now);
            }
        }
    }

    /// After a pong, sets the deadline of the other pings in flight. It grows with this pong's `round_trip` and with
    /// the usual latency, so that no endpoint counts as silent when the whole cluster or the client is overloaded.
    fn expect_pongs(&mut self, round_trip: Duration, now: Moment) {
        let p95 = |class: Class| self.latencies[class as usize].p95;
        let usual = p95(Class::Get).or(p95(Class::Write)).unwrap_or_default();
        let due = now.after(SILENCE_MIN.max(round_trip * 4).max(usual * 2));
        for other in &mut self.endpoints {
            if other.ping == PingState::Sent {
                other.ping = PingState::Due(due);
            }
        }
    }
}

impl Endpoint {
    fn hold_down(&mut self, now: Moment) {
        let doubled = if now.since(self.last_silence) < STEADY_AFTER { self.hold_down * 2 } else { Duration::ZERO };
        self.hold_down = doubled.clamp(HOLD_DOWN_MIN, HOLD_DOWN_MAX);
        self.last_silence = now;
        self.probe_at = Some(now.after(self.hold_down));
    }
}

/// The 95th percentile of the last full window of latencies, or of the first latencies until a window is full.
#[derive(Debug, Default)]
struct Percentile {
    window: Vec<Duration>,
    was_full: bool,
    p95: Option<Duration>,
}

impl Percentile {
    fn observe(&mut self, latency: Duration) {
        self.window.push(latency);
        let len = self.window.len();
        if len == WINDOW || !self.was_full {
            self.p95 = Some(*self.window.select_nth_unstable(len * 95 / 100).1);
        }
        if len == WINDOW {
            self.window.clear();
            self.was_full = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_gets_stay_within_the_budget_and_leave_tokens_for_a_fault() {
        let mut policy = Policy::new(2);
        let mut hedges = 0;
        for _ in 0..10_000 {
            hedges += u32::from(policy.take_hedge(0, Class::Get, STALL));
            policy.replied(0, Class::Get, Duration::from_millis(1));
        }
        assert!((400..=450).contains(&hedges), "{hedges}");
        policy.end_ping(0, Verdict::Sick, Duration::ZERO, Moment::default());
        assert!((0..50).all(|_| policy.take_hedge(0, Class::Write, STALL)));
    }

    #[test]
    fn no_endpoint_is_silent_while_all_are_slow() {
        let at = |seconds: u64| Moment::from_micros(seconds * 1_000_000);
        let mut policy = Policy::new(2);
        assert!(policy.start_ping(0, at(0)) && policy.start_ping(1, at(0)));
        policy.check_silence(0, at(1));
        policy.end_ping(1, Verdict::Well, Duration::from_secs(1), at(1));
        policy.check_silence(0, at(2));
        assert!(!policy.is_avoided(0));
        policy.check_silence(0, at(5));
        assert!(policy.is_avoided(0));
    }
}
