//! The names of a page that an owner has deleted or lacks, and their checks (REPLICATION.md, "Listings", rule 3).

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::bucket::Bucket;
use crate::message::client::{Got, RequestError, Scanned};

/// The most gets at a time for disputed keys, and the most bytes that their values may have.
const GETS_AT_ONCE: usize = 64;
const GET_BYTES: usize = 16 << 20;

/// A page ends at the disputed keys of this many rounds of gets, or at this many disputed prefixes, so that their checks
/// seldom outlast the request.
const ROUNDS_MAX: usize = 8;
const PREFIXES_MAX: usize = 16;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Disputes {
    pub keys: Vec<Dispute>,
    pub prefixes: Vec<Dispute>,
}

impl Disputes {
    pub fn gets_at_once(bucket: &Bucket) -> usize {
        (GET_BYTES / (bucket.value_len_max as usize).max(1)).clamp(1, GETS_AT_ONCE)
    }

    pub(super) fn is_full(&self, bucket: &Bucket) -> bool {
        self.keys.len() >= ROUNDS_MAX * Self::gets_at_once(bucket) || self.prefixes.len() >= PREFIXES_MAX
    }
}

/// A key or a common prefix that may be deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dispute {
    pub name: Bytes,
    /// The partition of the key, or of one key with the prefix.
    pub(super) partition: u16,
}

/// The outcome of the check of a disputed name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    Live,
    Deleted,
    Unknown,
}

impl Presence {
    pub fn of_key(reply: &Result<Got, RequestError>) -> Self {
        match reply {
            Ok(got) if got.values.is_empty() => Self::Deleted,
            Ok(_) | Err(RequestError::RecordTooLarge { .. }) => Self::Live,
            Err(_) => Self::Unknown,
        }
    }

    /// The outcome by a page of the keys with a prefix; `None` if the next page must decide.
    pub fn of_prefix(page: &Scanned) -> Option<Self> {
        if !page.incomplete.is_empty() {
            return Some(Self::Unknown);
        }
        if !page.keys.is_empty() {
            return Some(Self::Live);
        }
        page.next.is_empty().then_some(Self::Deleted)
    }
}

/// Removes the deleted names from a page. `checked` has the outcomes of the first disputes. A name without a certain
/// outcome stays, and its partition is incomplete.
pub fn settle(names: &mut Vec<Bytes>, incomplete: &mut Vec<u16>, disputes: &[Dispute], checked: &[Presence]) {
    let mut deleted = BTreeSet::new();
    for (at, dispute) in disputes.iter().enumerate() {
        match checked.get(at) {
            Some(Presence::Live) => {}
            Some(Presence::Deleted) => {
                deleted.insert(&dispute.name);
            }
            Some(Presence::Unknown) | None => incomplete.push(dispute.partition),
        }
    }
    names.retain(|name| !deleted.contains(name));
    incomplete.sort_unstable();
    incomplete.dedup();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_whose_check_fails_or_is_left_out_makes_its_partition_incomplete() {
        let mut names = Vec::from(["agreed", "live", "deleted", "failed", "late"].map(Bytes::from));
        let disputes =
            Vec::from_iter((1..5).map(|partition| Dispute { name: names[usize::from(partition)].clone(), partition }));
        let checked = [Presence::Live, Presence::Deleted, Presence::of_key(&Err(RequestError::overloaded()))];
        let mut incomplete = vec![4, 9];
        settle(&mut names, &mut incomplete, &disputes, &checked);
        assert_eq!(names, ["agreed", "live", "failed", "late"]);
        assert_eq!(incomplete, [3, 4, 9]);
    }

    #[test]
    fn only_a_complete_page_decides_on_a_prefix() {
        let (keys, next) = (vec![Bytes::from("a/b")], Bytes::from("more"));
        let empty = Scanned::default;
        assert_eq!(Presence::of_prefix(&empty()), Some(Presence::Deleted));
        assert_eq!(Presence::of_prefix(&Scanned { next, ..empty() }), None);
        assert_eq!(Presence::of_prefix(&Scanned { keys: keys.clone(), ..empty() }), Some(Presence::Live));
        assert_eq!(Presence::of_prefix(&Scanned { keys, incomplete: vec![1], ..empty() }), Some(Presence::Unknown));
    }
}
