//! Flap damping: a peer with several recent outages must stay up longer before it counts as up.

use std::time::Duration;

use crate::time::Moment;

/// The count of a peer's recent outages drops by one after each such interval.
const FORGIVEN_AFTER: Duration = Duration::from_secs(60);

/// How long a peer must stay up after its second outage to count as up; each further outage doubles the time.
const WAIT_MIN: Duration = Duration::from_secs(1);

/// The most times that `WAIT_MIN` is doubled, which caps the wait at 32 seconds.
const DOUBLINGS_MAX: u32 = 5;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Outages {
    pub(super) total: u32,
    /// Outages that have not expired.
    recent: u32,
    last: Moment,
}

impl Outages {
    pub(super) fn count(&mut self, now: Moment) {
        let forgiven = now.since(self.last).as_secs() / FORGIVEN_AFTER.as_secs();
        let forgiven = u32::try_from(forgiven).unwrap_or(u32::MAX);
        let recent = self.recent.saturating_sub(forgiven) + 1;
        // Cap the count of outages: a higher count would not lengthen the wait, and would take longer to expire.
        self.recent = recent.min(DOUBLINGS_MAX + 2);
        self.total = self.total.saturating_add(1);
        self.last = now;
    }

    /// How long the peer has to stay up before it counts as up.
    pub(super) fn wait(&self) -> Duration {
        match self.recent {
            0 | 1 => Duration::ZERO,
            recent => WAIT_MIN * (1 << (recent - 2)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(secs: u64) -> Moment {
        Moment::from_micros(secs * 1_000_000)
    }

    #[test]
    fn flap_damping_doubles_with_each_outage_up_to_a_bound_and_decays() {
        let mut outages = Outages::default();
        let waits = [(); 9].map(|()| {
            outages.count(at(100));
            outages.wait().as_secs()
        });
        assert_eq!(waits, [0, 1, 2, 4, 8, 16, 32, 32, 32]);
        outages.count(at(100 + 3 * 60));
        assert_eq!(outages.wait().as_secs(), 8, "three are forgiven");
        outages.count(at(3600));
        assert_eq!((outages.wait(), outages.total), (Duration::ZERO, 11));
    }
}
