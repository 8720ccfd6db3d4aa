//! Retries that became two writes: they lose nothing, and never stay siblings of themselves.

use std::collections::BTreeSet;

use cartwheel::limits::DEDUP_IDS_MAX;
use cartwheel::version::{ConflictRule, Dot, Record, RequestId, Version};
use proptest::prelude::*;
use proptest::sample::Index;

use crate::world::{World, steps_with_retries};

const RULE: ConflictRule = ConflictRule::Siblings;

fn requests(record: &Record) -> Vec<RequestId> {
    record.versions().iter().map(|version| version.request).collect()
}

proptest! {
    #[test]
    fn a_retry_is_never_a_sibling_of_its_first_attempt(steps in steps_with_retries()) {
        let mut world = World::new(RULE);
        for step in &steps {
            world.step(step);
            for replica in &world.replicas {
                let requests = requests(&replica.record);
                let distinct: BTreeSet<_> = requests.iter().collect();
                prop_assert_eq!(distinct.len(), requests.len(), "{:?}", requests);
            }
        }
    }

    #[test]
    fn replicas_converge_on_retried_writes_after_anti_entropy(steps in steps_with_retries()) {
        let mut world = World::after(RULE, &steps);
        world.exchange();
        for replica in &world.replicas {
            let first = world.replicas[0].record.without_dedup_ids();
            prop_assert_eq!(replica.record.without_dedup_ids(), first);
        }
    }

    #[test]
    fn merged_attempts_of_a_retried_write_keep_all_their_dots(
        steps in steps_with_retries(), picks: [Index; 2],
    ) {
        let records = World::after(RULE, &steps).records();
        let [one, other] = picks.map(|pick| pick.get(&records));
        let mut merged = one.clone();
        merged.merge(other, RULE);
        for version in merged.versions() {
            let attempts = [one, other].into_iter().filter_map(|record| record.written_by(version.request));
            let dots: BTreeSet<Dot> = attempts.flat_map(Version::dots).collect();
            prop_assert_eq!(version.dots().collect::<BTreeSet<_>>(), dots.clone());
            prop_assert_eq!(Some(&version.dot), dots.last());
        }
    }

    /// A request's value is live, or some client that had seen any of its attempts replaced it.
    #[test]
    fn a_retried_write_is_live_or_was_superseded(steps in steps_with_retries()) {
        let mut world = World::after(RULE, &steps);
        world.exchange();
        let replica = &world.replicas[0];
        let replaced = replaced(&world);
        let live = requests(&replica.record);
        for write in replica.facts.writes.values() {
            let request = write.request;
            let kept = replaced.contains(&request) || live.contains(&request);
            prop_assert!(kept, "{:?} is lost", request);
        }
    }

    /// A write that covers one attempt covers all attempts, as long as the record keeps the dedup id.
    #[test]
    fn dedup_ids_keep_every_attempt_of_a_superseded_write_from_returning(steps in steps_with_retries()) {
        let mut world = World::after(RULE, &steps);
        world.exchange();
        let replaced = replaced(&world);
        prop_assume!(replaced.len() <= DEDUP_IDS_MAX);
        for request in requests(&world.replicas[0].record) {
            prop_assert!(!replaced.contains(&request), "{:?} was covered", request);
        }
    }
}

/// The requests of which some known write has covered an attempt.
fn replaced(world: &World) -> BTreeSet<RequestId> {
    let covered = world.replicas[0].facts.covered();
    covered.iter().filter_map(|dot| world.minted.get(dot)).copied().collect()
}
