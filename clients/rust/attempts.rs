//! Attempts of one request, and their combined outcome.

use std::sync::Arc;
use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBackoff, ExponentialBuilder};
use cartwheel_wire::limits::REQUEST_TIMEOUT_MAX;
use cartwheel_wire::message::client::RequestError;
use cartwheel_wire::message::frame::Flags;
use cartwheel_wire::message::{Access, Kind};
use tokio::time::{Instant, sleep};
use tracing::debug;

use crate::attempt::{Attempt, AttemptError, Failure, Listed};
use crate::connection_error::BadAnswer;
use crate::error::Error;
use crate::settings::Settings;
use crate::time_limit::TimeLimit;

/// Whether a lost reply leaves the outcome unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// The request changes nothing.
    Read,
    /// The request may have been applied although its reply was lost.
    Write,
}

impl Effect {
    /// Whether a message kind reads or writes, according to the message table. An extension's message may write.
    pub(crate) fn of(kind: Kind) -> Self {
        match kind.entry().map(|entry| entry.access) {
            Some(Access::Read) => Self::Read,
            Some(Access::Write) | None => Self::Write,
        }
    }
    /// Caps a write's timeout: dedup ids expire, so a later retry could resurrect a replaced value.
    fn limit(self, mut time: TimeLimit) -> TimeLimit {
        if self == Self::Write {
            time.timeout = time.timeout.min(REQUEST_TIMEOUT_MAX);
        }
        time
    }
}

/// The failed attempts of one request, and the limits on further retries.
pub(crate) struct Attempts {
    settings: Arc<Settings>,
    effect: Effect,
    time: TimeLimit,
    /// Whether the caller may have sent the request before.
    repeated: bool,
    failed: Vec<Attempt>,
    pauses: Pauses,
}

impl Attempts {
    pub(crate) fn new(settings: &Arc<Settings>, effect: Effect, repeated: bool, time: TimeLimit) -> Self {
        Self {
            settings: settings.clone(),
            effect,
            time: effect.limit(time),
            repeated,
            failed: Vec::new(),
            pauses: Pauses::new(settings),
        }
    }

    pub(crate) fn deadline(&self) -> Instant {
        self.time.deadline()
    }

    /// Frame flags for the next attempt: `REPEATED` if the caller or an earlier attempt may have applied the write.
    pub(crate) fn flags(&self) -> Flags {
        if self.repeated || Attempt::any_in_doubt(&self.failed) { Flags::REPEATED } else { Flags::REQUEST }
    }

    /// Deadline of an attempt that starts now. The last attempt may use all of the request's remaining time.
    pub(crate) fn attempt_deadline(&self) -> Instant {
        let attempt = if self.pauses.are_spent() { self.time.timeout } else { self.settings.attempt_timeout };
        self.deadline().min(Instant::now() + attempt + self.time.wait)
    }

    pub(crate) fn has_retries(&self) -> bool {
        !self.pauses.are_spent()
    }

    /// Records an attempt whose reply no longer counts, because its hedge has taken its place. Uses up no retry.
    pub(crate) fn supersede(&mut self, endpoint: Arc<str>, duration: Duration) {
        let in_doubt = self.effect == Effect::Write;
        self.failed.push(Attempt { endpoint, cause: AttemptError::NoReply, duration, in_doubt });
    }

    pub(crate) fn failed(&self) -> &[Attempt] {
        &self.failed
    }

    /// The history of a request whose last attempt got a reply from `endpoint`. Logs the failed attempts.
    pub(crate) fn into_route(self, endpoint: Arc<str>, duration: Duration) -> Route {
        if !self.failed.is_empty() {
            let failed = Listed(&self.failed);
            debug!(%endpoint, "a request got its reply after {failed}");
        }
        Route { failed: self.failed, endpoint, duration }
    }

    /// Backs off after a failed attempt, or ends the request with an error that lists all attempts.
    pub(crate) async fn next(
        &mut self,
        endpoint: Arc<str>,
        duration: Duration,
        Failure { cause, sent }: Failure,
    ) -> Result<(), Error> {
        let failed = Attempt { endpoint, cause, duration, in_doubt: sent && self.effect == Effect::Write };
        let pause = match &failed.cause {
            AttemptError::Refused(refusal) => self.pauses.after(refusal),
            // Retry at once: the pool waits for a connection, and the next attempt goes to another node.
            AttemptError::Connection(_) | AttemptError::NoReply => self.pauses.none(),
            AttemptError::BadAnswer(_) => None,
        };
        let Some(pause) = pause.filter(|pause| self.time.allows(*pause)) else {
            return Err(self.end(failed));
        };
        self.failed.push(failed);
        sleep(pause).await;
        Ok(())
    }

    /// The error of the request if there was no connection for its last attempt.
    pub(crate) fn unconnected(&mut self, last: Vec<Attempt>) -> Error {
        self.failed.extend(last);
        Error::of(std::mem::take(&mut self.failed))
    }

    fn end(&mut self, last: Attempt) -> Error {
        let after = match &last.cause {
            // The node's timeout error covers only the last attempt, so report the whole request's time.
            AttemptError::Refused(RequestError::TimedOut { .. }) if !self.failed.is_empty() => {
                Some(self.time.elapsed())
            }
            AttemptError::NoReply => Some(self.time.timeout),
            _ => None,
        };
        self.failed.push(last);
        let attempts = std::mem::take(&mut self.failed);
        match after {
            Some(after) => Error::TimedOut { after, attempts },
            None => Error::of(attempts),
        }
    }
}
#[derive(Debug)]
pub(crate) struct Pauses {
    left: u32,
    /// The backoff delays, created at the first pause because most requests never pause.
    delays: Option<ExponentialBackoff>,
    settings: Arc<Settings>,
}

impl Pauses {
    pub(crate) fn new(settings: &Arc<Settings>) -> Self {
        Self { left: settings.retries, delays: None, settings: settings.clone() }
    }

    pub(crate) fn are_spent(&self) -> bool {
        self.left == 0
    }

    /// Uses up one retry, with a pause of zero. Returns `None` if no retry is left.
    pub(crate) fn none(&mut self) -> Option<Duration> {
        self.left = self.left.checked_sub(1)?;
        Some(Duration::ZERO)
    }

    /// Uses up one retry after a refusal, and returns the pause before it; `None` if the request must not be retried.
    pub(crate) fn after(&mut self, refusal: &RequestError) -> Option<Duration> {
        if !refusal.is_retryable() {
            return None;
        }
        // `RateLimited` gives its retry back, so only the request's timeout ends such retries.
        self.left = self.left.checked_sub(1)? + u32::from(matches!(refusal, RequestError::RateLimited { .. }));
        let settings = &self.settings;
        let delays = self.delays.get_or_insert_with(|| growing(settings.entropy.seed()));
        let delay = delays.next().unwrap_or_default();
        match refusal {
            // Jitter spreads the retries: an overloaded node would refuse them again if all arrived together.
            RequestError::Overloaded { retry_after_ms } | RequestError::RateLimited { retry_after_ms, .. } => {
                Some(Duration::from_millis(u64::from(*retry_after_ms)) + delay)
            }
            _ => Some(delay),
        }
    }
}

/// Exponential backoff with jitter, so that clients do not retry at the same time. Four delays span two seconds.
fn growing(seed: u64) -> ExponentialBackoff {
    ExponentialBuilder::new()
        .with_factor(4.0)
        .with_min_delay(Duration::from_millis(20))
        .with_max_delay(Duration::from_secs(1))
        .without_max_times()
        .with_jitter()
        .with_jitter_seed(seed)
        .build()
}

/// The attempts of a request that got a reply.
pub(crate) struct Route {
    pub(crate) failed: Vec<Attempt>,
    pub(crate) endpoint: Arc<str>,
    /// How long the last attempt took.
    pub(crate) duration: Duration,
}

impl Route {
    /// Whether an earlier, failed attempt of the write may have been applied too.
    pub(crate) fn is_in_doubt(&self) -> bool {
        Attempt::any_in_doubt(&self.failed)
    }

    /// Describes the request's last attempt as failed, when its reply turns out to be an error.
    pub(crate) fn last(&self, cause: AttemptError, in_doubt: bool) -> Attempt {
        Attempt { endpoint: self.endpoint.clone(), cause, duration: self.duration, in_doubt }
    }

    pub(crate) fn bad_answer(mut self, cause: BadAnswer, effect: Effect) -> Error {
        let last = self.last(AttemptError::BadAnswer(cause), effect == Effect::Write);
        self.failed.push(last);
        Error::of(self.failed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_grow_to_their_limit_and_are_the_same_for_the_same_seed() {
        let delays: Vec<Duration> = growing(7).take(20).collect();
        assert!(delays[0] < Duration::from_millis(40));
        assert!(delays.iter().all(|delay| *delay < Duration::from_secs(2)));
        assert!(delays[19] >= Duration::from_secs(1));
        assert_eq!(delays, growing(7).take(20).collect::<Vec<_>>());
        assert_ne!(delays, growing(8).take(20).collect::<Vec<_>>());
    }
}
