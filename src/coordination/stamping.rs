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
    /// Refuses a write whose stamp is stale or in the future. While this node's clock is unverified, caps the stamp.
    pub(super) fn stamp(
        &self,
        write: &mut ClientWrite,
        bucket: BucketId,
        now: Moment,
    ) -> Result<(), RequestError> {
        self.verify_expiry(write, now)?;
        let Some(clocks) = Option::as_ref(&self.clocks) else {
            return Ok(());
        };
        if failpoints::is_planted(PlantedBug::StampOnArrival) {
            write.issued = None;
        }
        let Some(issued) = &mut write.issued else {
            return Ok(());
        };
        let WallTime(time_ms) = clocks.cluster_time(now, write.now);
        let offset_ms = issued.stamp.time().0.wrapping_sub(time_ms).cast_signed();
        let limit = if offset_ms > 0 {
            clocks.limit()
        } else {
            self.age_max(bucket, now)
        };
        if u128::from(offset_ms.unsigned_abs()) > limit.as_millis() {
            return Err(RequestError::WrongStamp { offset_ms, time_ms });
        }
        write.now = WallTime(time_ms);
        if let Some(limit) = clocks.stamp_limit(now) {
            write.now = write.now.min(limit);
            issued.stamp = issued.stamp.min(Stamp::next(limit, Stamp::ZERO));
        }
        Ok(())
    }

    /// A write that is older than a truncation may be a delayed attempt whose retry the truncation has deleted. If the
    /// client still waits, it stamps the write again.
    fn age_max(&self, bucket: BucketId, now: Moment) -> Duration {
        let emptied = self.ring.emptied_at(bucket);
        let emptied =
            emptied.filter(|_| !failpoints::is_planted(PlantedBug::TakeInAWriteBeforeTruncation));
        let bucket_age = emptied.map_or(Duration::MAX, |at| now.since(at) + STAMP_ROUNDING);
        self.options.attempt_age_max.min(bucket_age)
    }

    /// Counts a time to live from the last time that a majority has verified. With a clock that is far behind, a write
    /// would replace a value and expire at once.
    fn verify_expiry(&self, write: &mut ClientWrite, now: Moment) -> Result<(), RequestError> {
        let Some(terms) = write.terms.as_mut().filter(|terms| terms.expires_ms > 0) else {
            return Ok(());
        };
        match Option::as_ref(&self.clocks)
            .map_or(Some(WallTime(0)), |clocks| clocks.stamp_limit(now))
        {
            None => {}
            Some(WallTime(0)) => {
                let cause =
                    "a write that expires needs its clock verified by a majority of the members"
                        .to_owned();
                return Err(RequestError::NotServing {
                    node: self.node,
                    cause,
                });
            }
            Some(verified) => {
                terms.expires_ms = verified.0.saturating_add(terms.expires_ms - terms.now.0)
            }
        }
        Ok(())
    }
}
