//! Health of the endpoints, as this client sees it: which of them gets the next request.
//!
//! | state | requests |
//! |---|---|
//! | up | by turns |
//! | slow | those that no better endpoint can take |
//! | down | those that no other endpoint can take, first where the pause ends first |
//!
//! A slow or failed endpoint is put back for a pause with jitter. The next request after the pause is its
//! try, alone: a good reply ends the setback, a bad one doubles the pause. One that fails again soon after a
//! good reply continues with the pause that it had, so that flapping costs less and less.
//!
//! Many requests are in flight when an endpoint fails, and all of them fail with it. Only what began after
//! the last setback counts as another.

mod endpoint;

use std::time::Duration;

use cartwheel_wire::entropy::Entropy;
use cartwheel_wire::failure::{Latencies, PeerState};
use cartwheel_wire::message::Access;
use cartwheel_wire::time::Moment;
use endpoint::Endpoint;

/// The first pause of a slow endpoint: each of its tries costs a request some time.
const SLOW_PAUSE: Duration = Duration::from_secs(1);

/// The health of all endpoints, by their numbers.
#[derive(Debug)]
pub(crate) struct Health(Vec<Endpoint>);

/// The place of an endpoint among those that could get a request, the best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rank {
    /// Its pause is over: the request is its try.
    Due,
    Up,
    Slow,
    /// Down until this moment.
    Down(Moment),
}

impl Health {
    /// The health of so many endpoints, all of them up.
    pub(crate) fn new(endpoints: usize) -> Self {
        Self((0..endpoints).map(|_| Endpoint::default()).collect())
    }

    /// The rank of an endpoint. A request that has failed elsewhere is nobody's try.
    pub(crate) fn rank(&self, endpoint: usize, is_retry: bool, now: Moment) -> Rank {
        let endpoint = &self.0[endpoint];
        match endpoint.state {
            PeerState::Up => Rank::Up,
            _ if !is_retry && endpoint.next_try() <= now => Rank::Due,
            PeerState::Slow => Rank::Slow,
            PeerState::Down => Rank::Down(endpoint.next_try()),
        }
    }

    /// Notes that a request goes to an endpoint. If it is a try, the next one has to wait.
    pub(crate) fn sent(&mut self, endpoint: usize, now: Moment) {
        self.0[endpoint].take_try(now);
    }

    /// Notes a good reply to a request that was sent at `sent`. Latencies are compared for requests of one
    /// key, which have an `access`; others differ too much in length.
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

    /// Notes the failure of a request or connection that began at `began`. The first pause is at least as
    /// long as `cost`.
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

    /// The endpoint of these whose pause ends first, and when.
    pub(crate) fn next_try(&self, among: &[usize]) -> (usize, Moment) {
        let tries = among
            .iter()
            .map(|number| (*number, self.0[*number].next_try()));
        tries.min_by_key(|(_, time)| *time).unwrap_or_default()
    }

    /// Shortens all pauses to `pause`, for requests that no endpoint can take.
    pub(crate) fn hurry(&mut self, pause: Duration) {
        self.0.iter_mut().for_each(|endpoint| endpoint.hurry(pause));
    }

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
