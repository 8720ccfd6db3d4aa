//! Validation of the stamp that a client has issued for a write (decision 72).

use std::time::Duration;

use super::machine::Coordinator;
use crate::failpoints::{self, PlantedBug};
use crate::key::BucketId;
use crate::message::client::RequestError;
use crate::replica::ClientWrite;
use crate::time::{Moment, WallTime};
use crate::version::Stamp;

/// Stamps and the cluster time are rounded down to milliseconds, which must not refuse a new stamp.
const STAMP_ROUNDING: Duration = Duration::from_millis(2);

impl<C> Coordinator<C> {
    /// Refuses a write whose stamp is stale or in the future. While no majority agrees on the time, caps the stamp.
    pub(super) fn stamp(&self, write: &mut ClientWrite, bucket: BucketId, now: Moment) -> Result<(), RequestError> {
        if write.terms.as_ref().is_some_and(|terms| terms.expires_ms > 0 && terms.now == WallTime::UNKNOWN) {
            return Err(RequestError::TimeUnverified);
        }
        let Some(clocks) = Option::as_ref(&self.clocks) else {
            return Ok(());
        };
        if failpoints::is_planted(PlantedBug::StampOnArrival) {
            write.issued = None;
        }
        let (time, stamp_limit) = (clocks.cluster_time(now, write.now), clocks.stamp_limit(now, write.now));
        write.now = stamp_limit.unwrap_or(time);
        let (WallTime(time_ms), Some(issued)) = (time, &mut write.issued) else {
            return Ok(());
        };
        let offset_ms = issued.stamp.time().0.wrapping_sub(time_ms).cast_signed();
        let limit = if offset_ms > 0 { clocks.limit() } else { self.age_max(bucket, now) };
        if u128::from(offset_ms.unsigned_abs()) > limit.as_millis() {
            return Err(RequestError::WrongStamp { offset_ms, time_ms });
        }
        if let Some(limit) = stamp_limit {
            issued.stamp = issued.stamp.min(Stamp::next(limit, Stamp::ZERO));
        }
        Ok(())
    }

    /// A write that is older than a truncation may be a delayed attempt whose retry the truncation has deleted. If the
    /// client still waits, it stamps the write again.
    fn age_max(&self, bucket: BucketId, now: Moment) -> Duration {
        let emptied = self.ring.emptied_at(bucket);
        let emptied = emptied.filter(|_| !failpoints::is_planted(PlantedBug::AcceptTruncatedWrite));
        let bucket_age = emptied.map_or(Duration::MAX, |at| now.since(at) + STAMP_ROUNDING);
        self.options.attempt_age_max.min(bucket_age)
    }
}
