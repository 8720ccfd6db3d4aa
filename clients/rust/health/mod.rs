//! Health of the endpoints as this client sees it, which determines the endpoint for the next request.
//!
//! | state | requests |
//! |---|---|
//! | up | round-robin |
//! | slow | only if no healthier endpoint is available |
//! | down | only if no other endpoint is available; the earliest end of a pause first |
//!
//! A slow or failed endpoint has a *setback*: the client avoids it for a backoff pause with jitter. After the pause the
//! endpoint gets one probe request: a good reply ends the setback, and a bad reply doubles the pause. If the endpoint
//! fails again soon, the backoff continues from the last pause, so a flapping node gets ever fewer requests.
//!
//! Many requests are in flight when an endpoint fails, and all of them fail with it. Only requests that began after the
//! last setback count as a new setback.

mod endpoint;

use std::time::Duration;

use cartwheel_wire::entropy::Entropy;
use cartwheel_wire::failure::{Latencies, PeerState};
use cartwheel_wire::message::Access;
use cartwheel_wire::time::Moment;
use endpoint::Endpoint;

/// The first backoff pause of a slow endpoint. The pause is long because each probe slows down a real request.
const SLOW_PAUSE: Duration = Duration::from_secs(1);

/// The health of all endpoints, by index.
#[derive(Debug)]
pub(crate) struct Health(Vec<Endpoint>);

/// An endpoint's rank for the next request, the best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rank {
    /// The endpoint's backoff pause is over, so the next request probes the endpoint.
    Due,
    Up,
    Slow,
    /// The endpoint counts as down until this time.
    Down(Moment),
}

impl Health {
    pub(crate) fn new(endpoints: usize) -> Self {
        Self((0..endpoints).map(|_| Endpoint::default()).collect())
    }

    /// The rank of an endpoint. A retry is never used as a probe.
    pub(crate) fn rank(&self, endpoint: usize, is_retry: bool, now: Moment) -> Rank {
        let endpoint = &self.0[endpoint];
        match endpoint.state {
            PeerState::Up => Rank::Up,
            _ if !is_retry && endpoint.next_try() <= now => Rank::Due,
            PeerState::Slow => Rank::Slow,
            PeerState::Down => Rank::Down(endpoint.next_try()),
        }
    }

    /// Records that a request is sent to an endpoint. If the request is a probe, the next probe is postponed.
    pub(crate) fn sent(&mut self, endpoint: usize, now: Moment) {
        self.0[endpoint].take_try(now);
    }

    /// Records a good reply to a request that was sent at `sent`. Latencies are compared only for single-key requests,
    /// which have an `access`; other requests vary too much in size.
    pub(crate) fn replied(
        &mut self,
        endpoint: usize,
        access: Option<Access>,
        sent: Moment,
        now: Moment,
        entropy: &mut dyn Entropy,
    ) {
        if let Some(access) = access {
            self.0[endpoint].observe(access, now.since(sent), now);
        }
        if !self.0[endpoint].take_judgement(sent, now) {
            return;
        }
        if self.is_slower(endpoint, now) {
            self.0[endpoint].put_back(PeerState::Slow, SLOW_PAUSE, now, entropy);
        } else {
            self.0[endpoint].recover();
        }
    }

    /// Records the failure of a request or connection that began at `began`. The endpoint's first backoff pause lasts
    /// at least `cost`.
    pub(crate) fn failed(
        &mut self,
        endpoint: usize,
        began: Moment,
        cost: Duration,
        now: Moment,
        entropy: &mut dyn Entropy,
    ) {
        if self.0[endpoint].is_news(began) {
            self.0[endpoint].put_back(PeerState::Down, cost, now, entropy);
        }
    }

    /// The endpoint in `among` whose pause ends first, and when.
    pub(crate) fn next_try(&self, among: &[usize]) -> (usize, Moment) {
        let tries = among.iter().map(|number| (*number, self.0[*number].next_try()));
        tries.min_by_key(|(_, time)| *time).unwrap_or_default()
    }

    /// Shortens all backoff pauses to `pause`, because requests are waiting and no endpoint is available.
    pub(crate) fn hurry(&mut self, pause: Duration) {
        self.0.iter_mut().for_each(|endpoint| endpoint.hurry(pause));
    }

    /// Whether the endpoint's reads or writes are much slower than the median of the other endpoints.
    fn is_slower(&self, endpoint: usize, now: Moment) -> bool {
        let own = &self.0[endpoint];
        let was_slower = own.state == PeerState::Slow;
        [Access::Read, Access::Write].into_iter().any(|access| {
            let all = self.0.iter().filter_map(|one| one.latency(access, now));
            let all = Latencies::new(all.collect());
            let own = own.latency(access, now);
            own.is_some_and(|own| all.exceeded_by(own, was_slower).is_some())
        })
    }
}

#[cfg(test)]
mod tests;
