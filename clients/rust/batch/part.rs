//! Part of a batch, retried until each item has its outcome.

use std::sync::Arc;
use std::time::Duration;

use cartwheel_wire::message::client::{Outcomes, RequestError};
use tokio::time::sleep;

use super::Item;
use crate::attempt::{Attempt, AttemptError};
use crate::attempts::{Effect, Pauses, Route};
use crate::connection_error::BadAnswer;
use crate::error::Error;
use crate::exchange::Exchange;
use crate::restamping::RESTAMPS_MAX;
use crate::settings::Settings;
use crate::time_limit::TimeLimit;
use crate::write_clock::WriteClock;

/// The items of one frame with their current state.
pub(super) struct Part<I: Item> {
    places: Vec<Place<I>>,
    pauses: Pauses,
}

struct Place<I: Item> {
    item: I,
    state: State<I::Done>,
    failed: Vec<Attempt>,
    restamps: u32,
}

enum State<Done> {
    Waiting,
    /// A node refused the item, possibly temporarily.
    Refused(RequestError),
    /// A node refused the item, and the item has a new timestamp for the next attempt.
    Restamped,
    Stable(Result<Done, Error>),
}

impl<I: Item> Part<I> {
    pub(super) fn new(items: Vec<I>, settings: &Arc<Settings>) -> Self {
        let places =
            items.into_iter().map(|item| Place { item, state: State::Waiting, failed: Vec::new(), restamps: 0 });
        Self { places: places.collect(), pauses: Pauses::new(settings) }
    }

    /// Sends all items, and retries the items that were refused temporarily.
    pub(super) async fn ask(
        mut self,
        exchange: &Exchange,
        mut repeated: bool,
        time: TimeLimit,
    ) -> Vec<Result<I::Output, Error>> {
        loop {
            let items: Vec<I> = self.unsettled().map(|place| place.item.clone()).collect();
            let asked = items.len();
            match ask_once(exchange, items, repeated, time).await {
                Ok((outcomes, route)) => self.take(outcomes, &route, exchange.clock()),
                Err(error) => self.settle_all(&error),
            }
            let is_restamped = self.unsettled().any(|place| matches!(place.state, State::Restamped));
            let pause = self.pause(asked).or(is_restamped.then_some(Duration::ZERO));
            match pause.filter(|pause| time.allows(*pause)) {
                Some(pause) => sleep(pause).await,
                None => return self.outcomes(),
            }
            self.unsettled().for_each(Place::begin_again);
            repeated |= self.unsettled().any(|place| place.is_in_doubt());
        }
    }

    fn unsettled(&mut self) -> impl Iterator<Item = &mut Place<I>> {
        self.places.iter_mut().filter(|place| !matches!(place.state, State::Stable(_)))
    }

    fn take(&mut self, outcomes: Outcomes<I::Done>, route: &Route, clock: &WriteClock) {
        for (place, outcome) in self.unsettled().zip(outcomes.items) {
            // A failed attempt to send this part counts as a failed attempt of each item in the part.
            place.failed.extend(route.failed.iter().cloned());
            place.state = match outcome {
                Ok(done) => State::Stable(Ok(done)),
                Err(refusal) => place.refuse(refusal, route, clock),
            };
        }
    }

    fn settle_all(&mut self, error: &Error) {
        for place in self.unsettled() {
            let earlier = std::mem::take(&mut place.failed);
            place.state = State::Stable(Err(error.clone().after(earlier)));
        }
    }

    /// The pause before the refused items are retried, out of `asked` items sent; `None` if a retry is useless.
    fn pause(&mut self, asked: usize) -> Option<Duration> {
        let refusals: Vec<RequestError> = self.refusals().cloned().collect();
        let too_large = |refusal: &RequestError| matches!(refusal, RequestError::AnswerTooLarge { .. });
        if refusals.iter().all(too_large) {
            // Items that did not fit into the reply are retried without the others. These retries end, since each round
            // completes some items.
            let fewer = !refusals.is_empty() && refusals.len() < asked;
            return fewer.then_some(Duration::ZERO);
        }
        let slowest = refusals.iter().filter(|refusal| !too_large(refusal));
        let slowest = slowest.max_by_key(|refusal| retry_after_ms(refusal))?;
        self.pauses.after(slowest)
    }

    fn refusals(&self) -> impl Iterator<Item = &RequestError> {
        self.places.iter().filter_map(|place| match &place.state {
            State::Refused(refusal) => Some(refusal),
            _ => None,
        })
    }

    fn outcomes(self) -> Vec<Result<I::Output, Error>> {
        self.places.into_iter().filter_map(Place::outcome).collect()
    }
}

impl<I: Item> Place<I> {
    fn is_in_doubt(&self) -> bool {
        Attempt::any_in_doubt(&self.failed)
    }

    fn begin_again(&mut self) {
        if let State::Refused(RequestError::AnswerTooLarge { .. }) = self.state {
            // The reply was full, which does not count as a failure of this item.
            self.failed.pop();
        }
        self.state = State::Waiting;
    }

    /// Records a refusal as a failed attempt, and returns the item's next state.
    fn refuse(&mut self, refusal: RequestError, route: &Route, clock: &WriteClock) -> State<I::Done> {
        let in_doubt = I::EFFECT == Effect::Write && refusal.is_ambiguous();
        let cause = AttemptError::Refused(refusal.clone());
        self.failed.push(route.last(cause, in_doubt));
        let in_doubt = self.is_in_doubt();
        if self.restamps < RESTAMPS_MAX && self.item.restamps(&refusal, in_doubt, clock) {
            self.restamps += 1;
            State::Restamped
        } else if may_change(&refusal) {
            State::Refused(refusal)
        } else {
            State::Stable(Err(Error::of(std::mem::take(&mut self.failed))))
        }
    }

    fn outcome(self) -> Option<Result<I::Output, Error>> {
        let in_doubt = self.is_in_doubt();
        match self.state {
            State::Stable(outcome) => Some(outcome.map(|done| I::output(done, in_doubt))),
            State::Refused(_) | State::Restamped => Some(Err(Error::of(self.failed))),
            // Unreachable: every round completes or refuses all items that it sent.
            State::Waiting => None,
        }
    }
}

fn may_change(refusal: &RequestError) -> bool {
    refusal.is_retryable() || matches!(refusal, RequestError::AnswerTooLarge { .. })
}

fn retry_after_ms(refusal: &RequestError) -> u32 {
    match refusal {
        RequestError::Overloaded { retry_after_ms } | RequestError::RateLimited { retry_after_ms, .. } => {
            *retry_after_ms
        }
        _ => 0,
    }
}

async fn ask_once<I: Item>(
    exchange: &Exchange,
    items: Vec<I>,
    repeated: bool,
    time: TimeLimit,
) -> Result<(Outcomes<I::Done>, Route), Error> {
    let asked = items.len();
    let batch = I::batch(items);
    let outcomes = exchange.ask_with_route(&batch, &[], repeated, time);
    let (outcomes, route) = outcomes.await?;
    let answered = outcomes.items.len();
    if answered != asked {
        return Err(route.bad_answer(BadAnswer::Outcomes { asked, answered }, I::EFFECT));
    }
    Ok((outcomes, route))
}
