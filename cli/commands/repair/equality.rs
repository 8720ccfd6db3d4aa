//! The last time at which anti-entropy has proven the owners of each slice equal.

use std::collections::BTreeMap;
use std::time::Duration;

use cartwheel::message::client::SliceProof;
use indicatif::HumanDuration;
use serde::Serialize;

use crate::output;

/// The combined anti-entropy results of all owners.
#[derive(Serialize)]
pub struct Equality {
    /// All owners have every write that any owner had this many milliseconds ago.
    pub equal_ms: Option<u64>,
    slices: Vec<Slice>,
}

#[derive(Serialize)]
struct Slice {
    partition: u16,
    n: u8,
    equal_ms: Option<u64>,
}

impl Equality {
    /// Combines the owners' proofs. A member that has not replied may own slices that are missing from all proofs.
    pub fn new(proofs: impl Iterator<Item = SliceProof>, all_replied: bool) -> Self {
        let mut by_slice = BTreeMap::<_, Vec<_>>::new();
        for proof in proofs {
            by_slice.entry((proof.partition, proof.n)).or_default().push(proof);
        }
        let slices: Vec<_> = by_slice.into_iter().map(Slice::new).collect();
        let equal_ms = oldest(slices.iter().map(|slice| slice.equal_ms));
        let equal_ms = equal_ms.filter(|_| all_replied && !slices.is_empty());
        Self { equal_ms, slices }
    }

    /// Summarizes the state of all slices in one sentence.
    pub fn summary(&self) -> String {
        let proven = self.slices.iter().filter(|slice| slice.equal_ms.is_some());
        let (proven, all) = (proven.count(), self.slices.len());
        match self.equal_ms {
            Some(_) => format!("All owners are proven equal as of {}.", ago(self.equal_ms)),
            None => format!("Not all owners are proven equal: {proven} of {all} reported slices have a proof."),
        }
    }

    /// Formats a table with one line for each slice.
    pub fn table(&self) -> String {
        let mut table = output::table(&["partition", "n", "proven equal as of"]);
        for Slice { partition, n, equal_ms } in &self.slices {
            table.add_row([partition.to_string(), n.to_string(), ago(*equal_ms)]);
        }
        table.to_string()
    }
}

impl Slice {
    fn new(((partition, n), proofs): ((u16, u8), Vec<SliceProof>)) -> Self {
        let are_all = proofs.iter().all(|proof| usize::from(proof.owners) == proofs.len());
        let equal_ms = oldest(proofs.iter().map(|proof| proof.complete_ms)).filter(|_| are_all);
        Self { partition, n, equal_ms }
    }
}

/// The greatest age; `None` if any age is missing.
fn oldest(mut ages: impl Iterator<Item = Option<u64>>) -> Option<u64> {
    ages.try_fold(0, |oldest, age| Some(age?.max(oldest)))
}

pub fn ago(age_ms: Option<u64>) -> String {
    match age_ms {
        Some(age_ms) => format!("{} ago", HumanDuration(Duration::from_millis(age_ms))),
        None => "not yet".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn equal_ms(ages: &[Option<u64>], all_replied: bool) -> Option<u64> {
        let proof = |&complete_ms| SliceProof { partition: 0, n: 2, owners: 2, complete_ms };
        Equality::new(ages.iter().map(proof), all_replied).equal_ms
    }

    #[test]
    fn convergence_needs_a_report_from_every_owner_and_has_the_age_of_the_oldest() {
        assert_eq!(equal_ms(&[Some(5), Some(9)], true), Some(9));
        assert_eq!(equal_ms(&[Some(5), Some(9)], false), None);
        assert_eq!(equal_ms(&[Some(5), None], true), None);
        assert_eq!(equal_ms(&[Some(5)], true), None);
        assert_eq!(equal_ms(&[], true), None);
    }
}
