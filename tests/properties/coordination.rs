//! Whole requests against what clients were told and shown: the real machines, in any order of
//! messages and syncs, with crashes, failed stores and broken links.

use cartwheel::version::ConflictRule;
use proptest::prelude::*;
use proptest::test_runner::TestCaseError;

use crate::cluster::{Cluster, Step, calm_run, stormy_run, weather};

fn judge(mut cluster: Cluster, steps: &[Step]) -> Result<(), TestCaseError> {
    steps.iter().for_each(|step| cluster.step(step));
    let complaints = cluster.heal_and_judge();
    let story = cluster.story.join("\n");
    prop_assert!(complaints.is_empty(), "{:?}\n{}", complaints, story);
    Ok(())
}

proptest! {
    #[test]
    fn no_read_misses_an_acknowledged_or_previously_read_value(weather in weather(), steps in calm_run()) {
        judge(Cluster::new(ConflictRule::Siblings, &weather), &steps)?;
    }

    #[test]
    fn no_read_misses_an_acknowledged_or_previously_read_value_despite_faults(
        weather in weather(), steps in stormy_run(),
    ) {
        judge(Cluster::new(ConflictRule::Siblings, &weather), &steps)?;
    }

    #[test]
    fn no_put_if_absent_is_accepted_over_an_acknowledged_value(
        weather in weather(), steps in stormy_run(),
    ) {
        judge(Cluster::new(ConflictRule::Siblings, &weather).with_puts_if_absent(), &steps)?;
    }

    #[test]
    fn last_writer_wins_converges_to_one_value_despite_faults(weather in weather(), steps in stormy_run()) {
        judge(Cluster::new(ConflictRule::Lww, &weather), &steps)?;
    }
}
