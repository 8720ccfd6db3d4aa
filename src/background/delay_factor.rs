//! The floors of the jobs that move or remove records in bulk (decision 85).

use crate::message::client::JobKind;

/// The largest delay factor of a job that restores replicas or frees disk space.
const URGENT: u32 = 3;

/// The [`StepReport::delay_factor`](super::StepReport::delay_factor) of a job. `configured` is
/// `repair.rebalance_delay_factor`, and `only_moves` says that a layout change runs that has lost no replica.
pub fn delay_factor(kind: JobKind, only_moves: bool, configured: u32) -> u32 {
    match (kind, only_moves) {
        (JobKind::Rebalance, true) => configured,
        (JobKind::Rebalance | JobKind::Rebuild | JobKind::Cleanup, _) | (_, true) => configured.min(URGENT),
        _ => 1,
    }
}

#[cfg(test)]
mod tests {
    use JobKind::{Cleanup, Rebalance, Rebuild, Repair};

    use super::*;

    #[test]
    fn only_a_planned_rebalance_gets_the_longest_throttle_delay() {
        let factors = |only_moves, configured| {
            [Rebalance, Rebuild, Cleanup, Repair].map(|kind| delay_factor(kind, only_moves, configured))
        };
        assert_eq!(factors(true, 10), [10, 3, 3, 3]);
        assert_eq!(factors(false, 10), [3, 3, 3, 1]);
        assert_eq!(factors(false, 0), [0, 0, 0, 1]);
    }
}
