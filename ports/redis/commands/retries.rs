//! When the Redis port sends a request again. Redis clients expect few errors, and no write may run twice.

use crate::group::{Group, GroupOutcome};
use crate::table::Flag;
use cartwheel::coordination::retries::{Idempotency, RetryOverride, RetryPolicy, RetryRule};
use cartwheel::message::Access;
use cartwheel::message::client::RequestError;
use std::time::Duration;

/// The time that a first attempt needs. A write with less time would end in doubt.
pub const TIME_TO_START: Duration = Duration::from_millis(250);

/// The time that a retry needs.
pub const TIME_TO_RETRY: Duration = Duration::from_secs(1);

/// The policy of a batch with so much time left.
pub fn policy(remaining: Duration) -> RetryPolicy {
    RetryPolicy { time_limit: remaining.saturating_sub(TIME_TO_RETRY), backoff_max: Duration::from_millis(20) }
}

pub fn rule(access: Access, error: &RequestError) -> RetryRule {
    let idempotency = if access == Access::Write { Idempotency::AtMostOnce } else { Idempotency::Idempotent };
    match error {
        // These errors outlast a batch, and the client may reach a better node.
        RequestError::DiskFull { .. } | RequestError::Restoring { .. } | RequestError::OwnersDown { .. } => {
            (idempotency, RetryOverride::NeverRetry)
        }
        _ => (idempotency, RetryOverride::UseDefault),
    }
}

pub fn rule_of_group(group: &Group, error: &RequestError, is_transaction: bool) -> RetryRule {
    // Don't retry the group as a whole: its calls are sent again one at a time, so that none waits for another.
    if must_run_singly(group, &Err(error.clone()), is_transaction) {
        return (Idempotency::AtMostOnce, RetryOverride::NeverRetry);
    }
    rule(if group.writes() { Access::Write } else { Access::Read }, error)
}

/// Whether a group is one script that must run as a transaction at the connection's node: the proposer has declined it,
/// or the request was refused for a key or a role that the script may not need.
pub fn needs_transaction(group: &Group, outcome: &GroupOutcome) -> bool {
    let is_declined = match outcome {
        Ok(done) => done.is_declined(),
        Err(error) => matches!(error, RequestError::Forbidden { .. } | RequestError::KeyLength { .. }),
    };
    is_declined && group.calls.len() == 1 && group.calls().all(|call| call.has(Flag::Lua))
}

/// Whether to retry the calls of a group one at a time, after a refusal that may be due to only some of the calls.
///
/// A command of a pipeline must not fail because of its neighbours, which depend on how TCP splits the pipeline.
pub fn must_run_singly(group: &Group, outcome: &GroupOutcome, is_transaction: bool) -> bool {
    use RequestError::{DiskFull, Forbidden, QuotaExceeded, TimeUnverified, VersionInactive};
    if is_transaction || group.calls.len() <= 1 || !group.writes() {
        return false;
    }
    match outcome {
        Ok(done) if group.calls().any(|call| call.has(Flag::Lua)) => done.is_declined(),
        Ok(done) => done.are_refused_together(),
        Err(DiskFull { .. } | Forbidden { .. } | QuotaExceeded { .. } | TimeUnverified | VersionInactive { .. }) => {
            true
        }
        Err(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMED_OUT: GroupOutcome = Err(RequestError::TimedOut { required: 2, acknowledged: 1, waited_ms: 10 });

    fn is_transient(group: &Group, outcome: &GroupOutcome) -> bool {
        let mut retries = cartwheel::coordination::retries::Retries::<()>::new(policy(Duration::from_secs(4)), 1);
        let failed = vec![Err(outcome.as_ref().unwrap_err().clone())];
        retries.advance(failed, Duration::ZERO, |_, error| rule_of_group(group, error, false)).is_some()
    }

    #[test]
    fn a_write_is_retried_only_if_it_has_had_no_effect() {
        let write = Group::example(&["incr"]);
        assert!(is_transient(&write, &Err(RequestError::overloaded())));
        assert!(is_transient(&write, &Err(RequestError::WrongStamp { offset_ms: 1, time_ms: 1 })));
        assert!(!is_transient(&write, &TIMED_OUT));
        assert!(is_transient(&Group::example(&["get"]), &TIMED_OUT));
    }

    #[test]
    fn a_request_without_a_majority_fails_at_once() {
        let down = Err(RequestError::OwnersDown { required: 2, up: 1, owners: 3 });
        assert!(!is_transient(&Group::example(&["get"]), &down));
    }

    #[test]
    fn a_refused_pipeline_is_split_but_never_a_transaction_or_a_write_in_doubt() {
        let group = Group::example(&["incr", "expire 5"]);
        let refused = Err(RequestError::TimeUnverified);
        assert!(must_run_singly(&group, &refused, false));
        assert!(!must_run_singly(&group, &refused, true));
        assert!(!must_run_singly(&group, &TIMED_OUT, false));
        assert!(!must_run_singly(&Group::example(&["incr"]), &refused, false));
    }
}
