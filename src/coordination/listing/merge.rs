//! The merge of the owners' replies for one range of a listing.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::anti_entropy::gc::SliceClock;
use crate::anti_entropy::merkle::leaf_of;
use crate::failpoints::{self, PlantedBug};
use crate::node::NodeId;
use crate::replica::list_messages::ReplicaListed;
use crate::store::StoredKey;
use crate::version::Record;

/// What the replies say of a key that has a live value on some owner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Finding {
    /// All owners have this record, and it counts for reads.
    Agreed(Bytes),
    /// An owner has a tombstone that another lacks.
    Disputed,
    Live,
}

/// Yields the live keys in the stored order, up to the position that every reply has reached.
pub(super) struct Merge<'a> {
    /// Each reply, whether it leaves out the leaves of its sums, and the place of its next key.
    replies: Vec<(&'a ReplicaListed, bool, usize)>,
    partition_bits: u8,
    /// Whether the replies have the values of registers. A replica that is starting sends no clock.
    needs_votes: bool,
    /// Empty for the end of the range.
    pub(super) through: Bytes,
}

/// One owner's reply to a request with the role `First`, or to one with `Confirms`.
#[derive(Clone, Debug)]
pub(super) struct Reply {
    pub(super) listed: ReplicaListed,
    pub(super) confirms: bool,
}

impl<'a> Merge<'a> {
    pub(super) fn of(replies: &'a BTreeMap<NodeId, Reply>, partition_bits: u8) -> Self {
        let through = replies.values().map(|reply| &reply.listed.through).filter(|key| !key.is_empty()).min();
        Self {
            through: through.cloned().unwrap_or_default(),
            replies: replies.values().map(|reply| (&reply.listed, reply.confirms, 0)).collect(),
            partition_bits,
            needs_votes: replies.values().any(|reply| reply.listed.clock.is_some()),
        }
    }

    /// Takes a key from all replies; `None` if it has no value.
    fn take(&mut self, key: &Bytes, leaf: u16) -> Option<Finding> {
        let (mut is_live, mut is_dead, mut agree) = (false, false, true);
        let (mut state, mut record) = (None, None);
        // Whether the owners that have the key have one vote for it, and the clocks of the others.
        let (mut have_one_vote, mut clocks) = (true, Vec::new());
        for (reply, confirms, next) in &mut self.replies {
            let Some((_, has_value)) = reply.keys.get(*next).filter(|(own, _)| own == key) else {
                agree &= *confirms && reply.sums.binary_search_by_key(&leaf, |(leaf, _)| *leaf).is_ok();
                clocks.extend(self.needs_votes.then_some(&reply.clock));
                continue;
            };
            let own = reply.states.get(*next).copied().flatten();
            (is_live, is_dead) = (is_live || *has_value, is_dead || !has_value);
            let is_same = own.is_some() && own == *state.get_or_insert(own);
            agree &= is_same;
            have_one_vote &= is_same || !self.needs_votes;
            record = record.or(reply.records.get(*next).filter(|record| !record.is_empty()));
            *next += 1;
        }
        if !is_live {
            // The delete of a register may never be chosen. An owner that has purged the tombstone has known it.
            let tombstone = match record {
                Some(record) if !clocks.is_empty() => Record::decode(record).ok(),
                _ => None,
            };
            let has_purged = |clock: &&Option<SliceClock>| match (&tombstone, clock) {
                (Some(tombstone), Some(clock)) => tombstone.is_purgeable(|dot| clock.covers(dot)),
                _ => false,
            };
            return (!have_one_vote || !clocks.iter().all(has_purged)).then_some(Finding::Disputed);
        }
        Some(match record {
            Some(record) if agree || failpoints::is_planted(PlantedBug::ListValuesOfOneOwner) => {
                Finding::Agreed(record.clone())
            }
            _ if is_dead => Finding::Disputed,
            _ => Finding::Live,
        })
    }
}

impl Iterator for Merge<'_> {
    type Item = (StoredKey, Finding);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let (key, _) = self.replies.iter().filter_map(|&(reply, _, next)| reply.keys.get(next)).min()?;
            if !self.through.is_empty() && *key > self.through {
                return None;
            }
            let stored = StoredKey::parse(key.clone()).ok();
            let leaf = stored.as_ref().map_or(0, |stored| leaf_of(stored.hash(), self.partition_bits));
            if let found @ Some(_) = stored.zip(self.take(key, leaf)) {
                return found;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::anti_entropy::merkle::LeafSum;
    use crate::key::{BucketId, KeyHash, PartitionId};
    use crate::keyspace::Keyspace;
    use crate::store::SliceId;

    /// One place for each leaf: a digit is a value with that state, `?` one that does not count, `x` a tombstone, `=` a
    /// leaf with the first owner's sum, and `.` no record.
    fn reply(leaves: &str, confirms: bool) -> Reply {
        let (slice, mut listed) =
            (SliceId { partition: PartitionId(0), keyspace: Keyspace(3) }, ReplicaListed::default());
        for (leaf, letter) in (0..).zip(leaves.chars()) {
            if letter == '=' || !confirms {
                listed.sums.push((leaf, LeafSum(1)));
            }
            if !"=.".contains(letter) {
                let key = StoredKey::new(slice, KeyHash(u64::from(leaf) << 54), BucketId(0), b"key");
                listed.keys.push((key.as_bytes().clone(), letter != 'x'));
                listed.states.push(letter.to_digit(10).map(u64::from));
                listed.records.extend((!confirms).then(|| Bytes::from(letter.to_string())));
            }
        }
        Reply { listed, confirms }
    }

    #[test]
    fn a_value_is_returned_only_if_all_owners_have_it() {
        let replies = BTreeMap::from([(NodeId(1), reply("1111?1x.x?", false)), (NodeId(2), reply("1=2.?x11==", true))]);
        let findings = Merge::of(&replies, 0).map(|(_, finding)| match finding {
            Finding::Agreed(_) => 'a',
            Finding::Disputed => 'd',
            Finding::Live => 'l',
        });
        assert_eq!(String::from_iter(findings), "aalllddll");
    }

    #[test]
    fn the_tombstone_of_a_register_needs_a_get_unless_all_owners_have_voted_for_it() {
        let of_registers = |leaves: &str, confirms| {
            let mut reply = reply(leaves, confirms);
            for (_, is_live) in &mut reply.listed.keys {
                *is_live = false;
            }
            reply.listed.clock = Some(SliceClock::default());
            reply
        };
        let replies =
            BTreeMap::from([(NodeId(1), of_registers("1111", false)), (NodeId(2), of_registers("12?.", true))]);
        let leaves = Vec::from_iter(Merge::of(&replies, 0).map(|(key, finding)| (key.hash().0 >> 54, finding)));
        assert_eq!(leaves, [1, 2, 3].map(|leaf| (leaf, Finding::Disputed)));
    }

    #[test]
    fn an_owner_that_sends_no_clock_has_not_purged_a_tombstone() {
        let mut first = reply("1", false);
        first.listed.keys[0].1 = false;
        first.listed.clock = Some(SliceClock::default());
        let replies = BTreeMap::from([(NodeId(1), first), (NodeId(2), reply(".", true))]);
        assert_eq!(Vec::from_iter(Merge::of(&replies, 0).map(|(_, finding)| finding)), [Finding::Disputed]);
    }
}
