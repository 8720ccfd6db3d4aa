//! The retries of the requests that a node sends for a client of one of its ports, or for a transaction.
//!
//! One rule holds for all: a request is retried after a [retryable](RequestError::is_retryable) error, or with a new
//! timestamp after `WrongStamp`, with exponential backoff, until the time limit. A sender gives only its
//! [`RetryPolicy`], and a [`RetryRule`] for each error.

use std::time::Duration;

use crate::message::client::{ErrorKind, RequestError};

const BACKOFF_MIN: Duration = Duration::from_millis(4);

#[derive(Clone, Copy, Debug)]
pub struct RetryPolicy {
    /// No retry begins later than this after the first attempt.
    pub time_limit: Duration,
    pub backoff_max: Duration,
}

/// Whether a request is safe to repeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Idempotency {
    /// The request is a read, or a step of a transaction.
    Idempotent,
    /// All attempts of the write have one request id, and only one of them is applied.
    Deduplicated,
    /// The write could be applied twice, so an ambiguous error ends it.
    AtMostOnce,
}

/// How a sender departs from the rule for one error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetryOverride {
    UseDefault,
    NeverRetry,
    /// Retry although the error is not retryable.
    AlwaysRetry,
    /// Retry, but only for this time after the first attempt.
    Within(Duration),
    /// No retry, and the error proves that no earlier attempt was applied.
    Definite,
}

/// How to treat one failed attempt.
pub type RetryRule = (Idempotency, RetryOverride);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// The position of the request in its batch.
    pub index: usize,
    pub kind: AttemptKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AttemptKind {
    First,
    /// No earlier attempt was applied.
    Retry,
    /// No earlier attempt was applied, and the last one was refused for its timestamp.
    RetryWithNewTimestamp,
    /// An earlier attempt may have been applied. The write must keep its timestamp, by which its key tells whether it
    /// may have evicted the dedup entry of that attempt.
    RetryInDoubt,
}

/// The attempts of a batch of requests, whose retries share their backoffs.
#[derive(Debug)]
pub struct Retries<T> {
    policy: RetryPolicy,
    backoff: Duration,
    due: Vec<Attempt>,
    /// The last outcome of each request; empty before the first attempts.
    outcomes: Vec<Result<T, RequestError>>,
}

impl<T> Retries<T> {
    pub fn new(policy: RetryPolicy, requests: usize) -> Self {
        let due = (0..requests).map(|index| Attempt { index, kind: AttemptKind::First }).collect();
        Self { policy, backoff: BACKOFF_MIN.min(policy.backoff_max), due, outcomes: Vec::new() }
    }

    pub fn due(&self) -> &[Attempt] {
        &self.due
    }

    /// Takes one outcome for each [due](Self::due) attempt, `elapsed` after the first attempts began. `rule` gets the
    /// index of a failed request. Returns the backoff before the next attempts, or `None` if all requests have ended.
    pub fn advance(
        &mut self,
        outcomes: Vec<Result<T, RequestError>>,
        elapsed: Duration,
        rule: impl Fn(usize, &RequestError) -> RetryRule,
    ) -> Option<Duration> {
        if self.outcomes.is_empty() {
            self.outcomes = outcomes;
        } else {
            for (attempt, outcome) in self.due.iter().zip(outcomes) {
                self.outcomes[attempt.index] = outcome;
            }
        }
        let backoff = self.backoff;
        self.backoff = self.policy.backoff_max.min(2 * backoff);
        for Attempt { index, kind } in std::mem::take(&mut self.due) {
            let Some(Err(error)) = self.outcomes.get_mut(index) else {
                continue;
            };
            let (idempotency, exception) = rule(index, error);
            let time_limit = match exception {
                RetryOverride::Within(limit) => limit.min(self.policy.time_limit),
                _ => self.policy.time_limit,
            };
            if elapsed + backoff < time_limit
                && let Some(kind) = next_attempt(kind, error, idempotency, exception)
            {
                self.due.push(Attempt { index, kind });
            } else if kind == AttemptKind::RetryInDoubt
                && exception != RetryOverride::Definite
                && !error.is_definite()
                && !error.is_ambiguous()
            {
                // No retry follows, and this error would hide that an earlier attempt may have been applied.
                let message = format!("the write may have been applied: {error}");
                *error = RequestError::Other { kind: ErrorKind::OutcomeUnknown, message };
            }
        }
        (!self.due.is_empty()).then_some(backoff)
    }

    /// The last outcome of each request. The error of a write is ambiguous if any of its attempts may have been applied.
    pub fn into_outcomes(self) -> Vec<Result<T, RequestError>> {
        self.outcomes
    }
}

/// The kind of the retry after an attempt has failed with `error`; `None` if the request must not be retried.
fn next_attempt(
    failed: AttemptKind,
    error: &RequestError,
    idempotency: Idempotency,
    exception: RetryOverride,
) -> Option<AttemptKind> {
    let has_wrong_timestamp = matches!(error, RequestError::WrongStamp { .. });
    let is_retried = match exception {
        RetryOverride::UseDefault => error.is_retryable() || has_wrong_timestamp,
        RetryOverride::AlwaysRetry | RetryOverride::Within(_) => true,
        RetryOverride::NeverRetry | RetryOverride::Definite => false,
    };
    let is_in_doubt =
        failed == AttemptKind::RetryInDoubt || error.is_ambiguous() && idempotency != Idempotency::Idempotent;
    if !is_retried || is_in_doubt && (idempotency == Idempotency::AtMostOnce || has_wrong_timestamp) {
        return None;
    }
    if is_in_doubt {
        return Some(AttemptKind::RetryInDoubt);
    }
    Some(if has_wrong_timestamp { AttemptKind::RetryWithNewTimestamp } else { AttemptKind::Retry })
}

#[cfg(test)]
mod tests {
    use super::AttemptKind::{First, Retry, RetryInDoubt, RetryWithNewTimestamp};
    use super::Idempotency::{AtMostOnce, Deduplicated, Idempotent};
    use super::*;

    const POLICY: RetryPolicy =
        RetryPolicy { time_limit: Duration::from_secs(1), backoff_max: Duration::from_millis(20) };
    const TIMED_OUT: RequestError = RequestError::TimedOut { required: 2, acknowledged: 1, waited_ms: 10 };
    const WRONG_STAMP: RequestError = RequestError::WrongStamp { offset_ms: 1, time_ms: 1 };

    /// The attempts and the outcome of a request that gets these errors, and then succeeds.
    fn run(
        rule: RetryRule,
        errors: impl IntoIterator<Item = RequestError>,
    ) -> (Vec<AttemptKind>, Result<(), RequestError>) {
        let (mut retries, mut errors) = (Retries::new(POLICY, 1), errors.into_iter());
        let (mut kinds, mut elapsed) = (Vec::new(), Duration::ZERO);
        loop {
            kinds.push(retries.due()[0].kind);
            match retries.advance(vec![errors.next().map_or(Ok(()), Err)], elapsed, |_, _| rule) {
                Some(backoff) => elapsed += backoff,
                None => return (kinds, retries.into_outcomes().remove(0)),
            }
        }
    }

    #[test]
    fn an_ambiguous_error_ends_only_a_write_that_is_not_deduplicated() {
        assert_eq!(run((Idempotent, RetryOverride::UseDefault), [TIMED_OUT]), (vec![First, Retry], Ok(())));
        assert_eq!(run((Deduplicated, RetryOverride::UseDefault), [TIMED_OUT]), (vec![First, RetryInDoubt], Ok(())));
        assert_eq!(run((AtMostOnce, RetryOverride::AlwaysRetry), [TIMED_OUT]), (vec![First], Err(TIMED_OUT)));
        assert_eq!(
            run((AtMostOnce, RetryOverride::UseDefault), [RequestError::overloaded()]),
            (vec![First, Retry], Ok(()))
        );
    }

    #[test]
    fn a_write_gets_a_new_timestamp_only_while_no_attempt_may_have_been_applied() {
        let rule = (Deduplicated, RetryOverride::UseDefault);
        assert_eq!(run(rule, [WRONG_STAMP]).0, [First, RetryWithNewTimestamp]);
        let (kinds, outcome) = run(rule, [TIMED_OUT, RequestError::overloaded(), WRONG_STAMP]);
        assert_eq!(kinds, [First, RetryInDoubt, RetryInDoubt]);
        assert!(outcome.unwrap_err().is_ambiguous());
    }

    #[test]
    fn only_a_definite_error_ends_the_doubt_about_an_earlier_attempt() {
        let rule = (Deduplicated, RetryOverride::UseDefault);
        assert_eq!(run(rule, [TIMED_OUT, RequestError::NotAnInteger]).1, Err(RequestError::NotAnInteger));
        assert!(run(rule, [TIMED_OUT, RequestError::ContextRequired]).1.unwrap_err().is_ambiguous());
        let mut retries = Retries::<()>::new(POLICY, 1);
        retries.advance(vec![Err(TIMED_OUT)], Duration::ZERO, |_, _| rule);
        retries.advance(vec![Err(RequestError::ContextRequired)], Duration::ZERO, |_, _| {
            (Deduplicated, RetryOverride::Definite)
        });
        assert_eq!(retries.into_outcomes(), [Err(RequestError::ContextRequired)]);
    }

    #[test]
    fn the_backoff_doubles_up_to_its_maximum_and_no_retry_begins_after_the_time_limit() {
        let attempts = |exception| run((Idempotent, exception), std::iter::repeat(TIMED_OUT)).0.len();
        // After 0, 4, 12, 28 and 48 ms, and then every 20 ms.
        assert_eq!(
            [attempts(RetryOverride::Within(Duration::from_millis(50))), attempts(RetryOverride::UseDefault)],
            [5, 52]
        );
        assert_eq!([attempts(RetryOverride::NeverRetry), attempts(RetryOverride::Within(Duration::MAX))], [1, 52]);
    }

    #[test]
    fn a_batch_retries_only_its_failed_requests_and_keeps_their_order() {
        let (mut retries, rule) =
            (Retries::new(POLICY, 3), |_, _: &RequestError| (Idempotent, RetryOverride::UseDefault));
        retries.advance(vec![Err(RequestError::ContextRequired), Ok(1), Err(TIMED_OUT)], Duration::ZERO, rule);
        assert_eq!(retries.due(), [Attempt { index: 2, kind: Retry }]);
        assert_eq!(retries.advance(vec![Ok(2)], Duration::ZERO, rule), None);
        assert_eq!(retries.into_outcomes(), [Err(RequestError::ContextRequired), Ok(1), Ok(2)]);
    }
}
