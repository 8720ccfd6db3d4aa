//! The rate limit of a bucket.

use crate::bucket::Bucket;
use crate::message::client::RequestError;
use crate::time::Moment;

const SECOND_NS: u64 = 1_000_000_000;

/// A token bucket with a burst of one second, as the generic cell rate algorithm (ITU-T I.371, annex A).
#[derive(Debug, Default)]
pub struct RateLimiter {
    /// The time at which all tokens are back.
    refilled_ns: u64,
}

impl RateLimiter {
    /// Admits a request if at least one token is left, or fails with `RateLimited`. An admitted request takes all its
    /// `tokens`, and any deficit delays later requests. A refused request takes none.
    pub fn admit(&mut self, bucket: &Bucket, tokens: u64, now: Moment) -> Result<(), RequestError> {
        let now_ns = now.as_micros().saturating_mul(1000);
        let cost_ns = SECOND_NS.checked_div(bucket.rate_limit.into()).unwrap_or(0);
        let debt_ns = self.refilled_ns.saturating_sub(now_ns) + cost_ns;
        if debt_ns > SECOND_NS {
            let retry_after_ms = (debt_ns - SECOND_NS).div_ceil(1_000_000) as u32;
            return Err(RequestError::RateLimited {
                name: bucket.name.clone(),
                limit: bucket.rate_limit,
                retry_after_ms,
            });
        }
        self.refilled_ns = now_ns.saturating_add(debt_ns + tokens.saturating_sub(1) * cost_ns);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_rate_limit_admits_a_burst_of_one_second_and_then_its_rate() {
        let bucket = Bucket { rate_limit: 10, ..Bucket::default_bucket(3) };
        let mut limiter = RateLimiter::default();
        let at = |ms| Moment::default().after(Duration::from_millis(ms));
        let admitted =
            [0, 99, 100, 600, 60_000].map(|ms| (0..50).flat_map(|_| limiter.admit(&bucket, 1, at(ms))).count());
        assert_eq!(admitted, [10, 0, 1, 5, 10]);
        let refusal = RequestError::RateLimited { name: "default".to_owned(), limit: 10, retry_after_ms: 70 };
        assert_eq!(limiter.admit(&bucket, 1, at(60_030)), Err(refusal));
    }

    #[test]
    fn a_request_above_the_burst_is_admitted_and_later_requests_wait_for_its_tokens() {
        let bucket = Bucket { rate_limit: 10, ..Bucket::default_bucket(3) };
        let mut limiter = RateLimiter::default();
        let at = |ms| Moment::default().after(Duration::from_millis(ms));
        assert_eq!(limiter.admit(&bucket, 30, at(0)), Ok(()));
        assert_eq!([2099, 2100].map(|ms| limiter.admit(&bucket, 1, at(ms)).is_ok()), [false, true]);
    }
}
