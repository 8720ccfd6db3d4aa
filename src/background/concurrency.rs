//! The limit on concurrent background deliveries. The limit keeps deliveries from slowing client requests.
//!
//! As in Dynamo (section 6.5), the limit follows the latency of client requests: the limit rises by a step while few
//! requests are slow, and is halved once too many are slow. This rule finds a fair share of an unknown capacity (Chiu
//! and Jain, "Analysis of the increase and decrease algorithms for congestion avoidance in computer networks", 1989).

use crate::limits::HANDOFFS_MAX;

/// One in this many client requests may be slow, so the limit follows the 98th percentile of latency.
const REQUESTS_PER_SLOW_ONE: u64 = 50;

/// One in this many deliveries may fail: more failures mean that the owner is overloaded or out of credits.
const DELIVERIES_PER_FAILURE: u64 = 4;

/// The initial limit, and the amount by which the limit rises after a pull during which no client request was slow.
const STEP: u16 = HANDOFFS_MAX / 16;

/// Counts of client requests since the node's start.
#[derive(derive_more::AddAssign, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClientLoad {
    /// Requests that got a reply.
    pub answered: u64,
    /// Requests whose reply took too long.
    pub slow: u64,
}

impl ClientLoad {
    /// The requests since an earlier count.
    pub fn since(self, earlier: Self) -> Self {
        Self { answered: self.answered.saturating_sub(earlier.answered), slow: self.slow.saturating_sub(earlier.slow) }
    }

    /// Whether so many requests are slow that background jobs must yield.
    pub(super) fn is_slow(self) -> bool {
        self.slow * REQUESTS_PER_SLOW_ONE > self.answered
    }

    /// Whether a transfer must back off. Under light load a single slow request would exceed the allowed share.
    pub fn is_often_slow(self) -> bool {
        self.slow > 1 && self.is_slow()
    }
}

/// The last counts of answered and slow client requests that a peer has reported.
#[derive(Debug, Default)]
pub struct RemoteLoad(Option<ClientLoad>);

impl RemoteLoad {
    /// Stores the peer's totals of answered and slow client requests. Returns their increase since the last call.
    pub fn observe(&mut self, (answered, slow): (u64, u64)) -> ClientLoad {
        let totals = ClientLoad { answered, slow };
        totals.since(self.0.replace(totals).unwrap_or(totals))
    }
}

/// The outcome of a batch of deliveries.
#[derive(derive_more::AddAssign, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Delivered {
    /// Records that were sent to an owner.
    pub tried: u32,
    /// Records that the owner has stored.
    pub delivered: u32,
}

/// Controls how many records are delivered at the same time.
#[derive(Debug)]
pub struct ConcurrencyLimit {
    at_once: u16,
    /// Whether the last pull slowed client requests.
    is_yielding: bool,
    /// The counts of client requests at the end of the last pull.
    seen: ClientLoad,
}

impl Default for ConcurrencyLimit {
    fn default() -> Self {
        Self { at_once: STEP, is_yielding: false, seen: ClientLoad::default() }
    }
}

impl ConcurrencyLimit {
    /// The deliveries allowed at the same time, from 1 to [`HANDOFFS_MAX`].
    pub fn at_once(&self) -> u16 {
        self.at_once
    }

    /// Whether the limit was lowered because client requests were slow.
    pub fn is_yielding(&self) -> bool {
        self.is_yielding
    }

    /// Adjusts the limit, given the outcome of a batch of deliveries and the client request counts after the batch.
    pub fn observe(&mut self, outcome: Delivered, requests: ClientLoad) {
        let seen = std::mem::replace(&mut self.seen, requests);
        let (tried, delivered) = (u64::from(outcome.tried), u64::from(outcome.delivered));
        let failed = tried.saturating_sub(delivered);
        self.is_yielding = requests.since(seen).is_slow();
        let too_many = self.is_yielding || failed * DELIVERIES_PER_FAILURE > tried;
        self.at_once = if too_many { (self.at_once / 2).max(1) } else { (self.at_once + STEP).min(HANDOFFS_MAX) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pulled(delivered: u32) -> Delivered {
        Delivered { tried: 100, delivered }
    }

    /// The pace after so many pulls, with as many requests during each, some of them slow.
    fn after(throttle: &mut ConcurrencyLimit, pulls: u64, answered: u64, slow: u64) -> u16 {
        for _ in 0..pulls {
            let requests = ClientLoad { answered: throttle.seen.answered + answered, slow: throttle.seen.slow + slow };
            throttle.observe(pulled(100), requests);
        }
        throttle.at_once()
    }

    #[test]
    fn handoff_concurrency_halves_on_slow_client_requests_and_recovers() {
        let mut throttle = ConcurrencyLimit::default();
        assert_eq!(after(&mut throttle, 100, 1000, 20), HANDOFFS_MAX, "one in 50");
        assert_eq!(after(&mut throttle, 1, 1000, 21), HANDOFFS_MAX / 2);
        assert_eq!(after(&mut throttle, 100, 1000, 1000), 1, "never none");
        assert_eq!(after(&mut throttle, 1, 1000, 0), 1 + STEP);
    }

    #[test]
    fn a_single_slow_request_makes_no_transfer_back_off() {
        let backs_off = |(answered, slow)| ClientLoad { answered, slow }.is_often_slow();
        assert_eq!([(20, 1), (20, 2), (100, 2)].map(backs_off), [false, true, false]);
    }

    #[test]
    fn handoff_concurrency_reaches_its_maximum_without_client_load() {
        let mut throttle = ConcurrencyLimit::default();
        assert_eq!(after(&mut throttle, 100, 0, 0), HANDOFFS_MAX);
    }

    #[test]
    fn handoff_concurrency_halves_when_too_few_records_are_delivered() {
        let mut throttle = ConcurrencyLimit::default();
        after(&mut throttle, 100, 0, 0);
        throttle.observe(pulled(75), throttle.seen);
        assert_eq!(throttle.at_once(), HANDOFFS_MAX);
        throttle.observe(pulled(74), throttle.seen);
        assert_eq!(throttle.at_once(), HANDOFFS_MAX / 2);
    }
}
