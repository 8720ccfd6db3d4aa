//! The share of a shard's thread that scripts may take. Each script has its limits, but a pipeline has many scripts.

use std::time::Duration;

use cartwheel::time::Moment;
use cartwheel_redis::ScriptBudget;

/// The time that scripts may take beyond half of the thread's time.
const BURST: Duration = Duration::from_millis(2);

/// A script's budget once the burst is used up: enough for a lock or a rate limiter. Others go to the script worker.
const SMALL_INSTRUCTIONS: u64 = 300;
const SMALL_TIME: Duration = Duration::from_micros(200);

#[derive(Clone, Copy, Default)]
pub struct ShardShare {
    /// The time that scripts have taken beyond their half, at the time `counted`.
    excess: Duration,
    counted: Moment,
}

impl ShardShare {
    /// Shortens the budget of a script that begins `now`, if scripts have had their share.
    pub fn limit(&mut self, budget: &mut ScriptBudget, now: Moment) {
        // Scripts may take half of the thread, so half of the elapsed time pays off the excess.
        self.excess = self.excess.saturating_sub(now.since(self.counted) / 2);
        self.counted = now;
        if self.excess > BURST {
            budget.shorten(SMALL_INSTRUCTIONS, SMALL_TIME);
        }
    }

    pub fn count(&mut self, time: Duration) {
        self.excess += time;
    }
}
