//! Two sets of fingerprints show their difference by two sums.

use cartwheel::anti_entropy::repair::{Difference, SetSums};
use proptest::prelude::*;

fn difference(first: &[u64], second: &[u64]) -> Option<Difference> {
    let [first, second] = [first, second].map(|set| SetSums::of(set.iter().copied()));
    first.difference(second)
}

proptest! {
    #[test]
    fn set_sums_identify_one_difference_on_each_side(
        common in prop::collection::vec(any::<u64>(), 0..50),
        first in any::<Option<u64>>(),
        second in any::<Option<u64>>(),
    ) {
        let with = |own: Option<u64>| [common.clone(), Vec::from_iter(own)].concat();
        let found = difference(&with(first), &with(second));
        let [first, second] = [first, second].map(|own| own.map(SetSums::residue));
        let expected = if first == second { Difference::default() } else { Difference { first, second } };
        prop_assert_eq!(found, Some(expected));
    }

    #[test]
    fn set_sums_identify_no_fingerprint_if_there_are_more_differences(
        first in prop::collection::btree_set(any::<u64>(), 2..50),
        second in prop::collection::btree_set(any::<u64>(), 0..50),
    ) {
        let [first, second] = [first, second].map(Vec::from_iter);
        if let Some(found) = difference(&first, &second) {
            let all: Vec<_> = first.iter().chain(&second).map(|own| SetSums::residue(*own)).collect();
            prop_assert_ne!(found, Difference::default());
            let named = [found.first, found.second].into_iter().flatten();
            prop_assert!(!named.into_iter().any(|residue| all.contains(&residue)));
        }
    }
}
