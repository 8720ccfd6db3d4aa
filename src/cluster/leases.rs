//! The end of the leases that their commands no longer renew. Each node times them by its own monotonic clock.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use crate::key::BucketId;
use crate::limits::{HISTORY_LEASE, LOAD_LEASE, SEAL_LEASE};
use crate::ring::layout::Leases;
use crate::time::Moment;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lease {
    Histories(u64),
    Load(BucketId),
    /// The seal that a load has set.
    Seal(BucketId),
}

impl Lease {
    fn length(self) -> Duration {
        match self {
            Self::Histories(_) => HISTORY_LEASE,
            Self::Load(_) => LOAD_LEASE,
            Self::Seal(_) => SEAL_LEASE,
        }
    }
}

impl fmt::Display for Lease {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Histories(_) => write!(formatter, "the temporary histories of a backup or an export"),
            Self::Load(id) => write!(formatter, "the load {:08x}", id.0),
            Self::Seal(id) => write!(formatter, "the seal of the load {:08x}", id.0),
        }
    }
}

#[derive(Debug, Default)]
pub struct LeaseTimer {
    /// Each lease with its last renewal, and when this node has first seen that.
    seen: BTreeMap<(Lease, u64), Moment>,
}

impl LeaseTimer {
    /// The leases to end now. Without disk space, a temporary history would get clients' writes refused.
    pub fn expired(&mut self, leases: &Leases, lacks_space: bool, now: Moment) -> Vec<Lease> {
        let mut held = Vec::new();
        for (number, leased) in &leases.histories {
            held.push((Lease::Histories(*number), leased.renewals));
        }
        for (id, load) in &leases.loads {
            held.push((Lease::Load(*id), load.renewals));
            held.extend(load.seal.map(|seal| (Lease::Seal(*id), seal.revision.into())));
        }
        self.seen.retain(|renewal, _| held.contains(renewal));
        let mut expired = Vec::new();
        for (lease, renewal) in held {
            let since = *self.seen.entry((lease, renewal)).or_insert(now);
            if now.since(since) >= lease.length() || lacks_space && matches!(lease, Lease::Histories(_)) {
                expired.push(lease);
            }
        }
        expired
    }

    /// Whether any lease was held at the last look.
    pub fn is_running(&self) -> bool {
        !self.seen.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::layout::LeasedHistories;

    #[test]
    fn a_lease_ends_two_minutes_after_its_last_renewal_or_without_space() {
        let mut timer = LeaseTimer::default();
        let mut expired = |seconds, renewals, lacks_space| {
            let histories = [(7, LeasedHistories { buckets: Default::default(), renewals })].into();
            let now = Moment::default().after(Duration::from_secs(seconds));
            timer.expired(&Leases { histories, ..Leases::default() }, lacks_space, now) == [Lease::Histories(7)]
        };
        assert!(!expired(0, 0, false) && !expired(119, 0, false) && !expired(120, 1, false));
        assert!(expired(121, 1, true) && !expired(239, 1, false) && expired(240, 1, false));
    }
}
