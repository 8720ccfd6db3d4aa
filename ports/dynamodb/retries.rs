//! When the DynamoDB port retries a request to the cluster.
//!
//! An SDK spends its retries within 0.2 seconds, so the port itself retries through a failover.

use std::time::Duration;

use cartwheel::coordination::retries::{Idempotency, RetryOverride, RetryPolicy, RetryRule};
use cartwheel::message::client::{ErrorKind, RequestError};

pub const POLICY: RetryPolicy =
    RetryPolicy { time_limit: Duration::from_secs(5), backoff_max: Duration::from_millis(200) };

/// The time limit after an overload, from which the client has to back off.
const OVERLOAD_TIME: Duration = Duration::from_millis(500);

/// The time limit for an SDK's retry whose proposer may be backfilling the item's dedup history.
const BACKFILL_TIME: Duration = Duration::from_secs(1);

pub fn of_read(error: &RequestError) -> RetryRule {
    (Idempotency::Idempotent, exception(error))
}

/// For a write that has a request id.
pub fn of_write(error: &RequestError) -> RetryRule {
    (Idempotency::Deduplicated, exception(error))
}

/// For the write of an item that an SDK may have sent before.
pub fn of_retried_write(error: &RequestError) -> RetryRule {
    match error {
        RequestError::RetryTooLate => (Idempotency::Deduplicated, RetryOverride::Within(BACKFILL_TIME)),
        _ => of_write(error),
    }
}

/// For a change of the metadata that has a request id.
pub fn of_command(error: &RequestError) -> RetryRule {
    // The conflicting metadata has taken the revision that each earlier attempt needed, so none can still commit.
    if matches!(error.kind(), ErrorKind::Conflict | ErrorKind::FixRequest) {
        return (Idempotency::Deduplicated, RetryOverride::Definite);
    }
    of_write(error)
}

fn exception(error: &RequestError) -> RetryOverride {
    match error {
        // The SDK has to learn of a limit, and a full disk or a restore lasts longer than any request.
        RequestError::RateLimited { .. } | RequestError::DiskFull { .. } | RequestError::Restoring { .. } => {
            RetryOverride::NeverRetry
        }
        RequestError::Overloaded { .. } => RetryOverride::Within(OVERLOAD_TIME),
        RequestError::LayoutUndecided { .. } => RetryOverride::AlwaysRetry,
        _ => RetryOverride::UseDefault,
    }
}

#[cfg(test)]
mod tests {
    use cartwheel::coordination::retries::Retries;

    use super::*;

    /// The time until the last attempt of a request that always gets `error`.
    fn retried_for(rule: fn(&RequestError) -> RetryRule, error: RequestError) -> Duration {
        let (mut retries, mut elapsed) = (Retries::<()>::new(POLICY, 1), Duration::ZERO);
        while let Some(backoff) = retries.advance(vec![Err(error.clone())], elapsed, |_, error| rule(error)) {
            elapsed += backoff;
        }
        elapsed
    }

    #[test]
    fn a_write_is_retried_through_a_failover_but_only_briefly_in_an_overload() {
        let down = RequestError::OwnersDown { required: 2, up: 1, owners: 3 };
        assert!(retried_for(of_write, down) > Duration::from_secs(4));
        assert!((OVERLOAD_TIME / 2..OVERLOAD_TIME).contains(&retried_for(of_write, RequestError::overloaded())));
    }

    #[test]
    fn only_the_retry_of_an_sdk_waits_for_a_backfill() {
        assert_eq!(retried_for(of_write, RequestError::RetryTooLate), Duration::ZERO);
        assert!(
            (BACKFILL_TIME / 2..BACKFILL_TIME).contains(&retried_for(of_retried_write, RequestError::RetryTooLate))
        );
    }

    #[test]
    fn a_conflict_ends_the_doubt_about_a_change_of_the_metadata_but_not_about_a_write() {
        let last_error = |rule: fn(&RequestError) -> RetryRule| {
            let mut retries = Retries::<()>::new(POLICY, 1);
            let timed_out = RequestError::TimedOut { required: 2, acknowledged: 1, waited_ms: 10 };
            for error in [timed_out, RequestError::BucketExists { name: "orders".to_owned() }] {
                retries.advance(vec![Err(error)], Duration::ZERO, |_, error| rule(error));
            }
            retries.into_outcomes().remove(0).unwrap_err()
        };
        assert!(!last_error(of_command).is_ambiguous() && last_error(of_write).is_ambiguous());
    }
}
