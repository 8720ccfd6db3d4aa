//! The initial scan of a watch as a listing: one member reads a range, and the others confirm its leaves by their sums
//! (REPLICATION.md, "Change feed", rule 9).
//!
//! Unlike a listing, the scan needs the keys of every member, and not only those of a quorum.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::query::got_of;
use crate::anti_entropy::merkle::{LeafSum, leaf_of};
use crate::bucket::Bucket;
use crate::consensus::register::Stage;
use crate::failpoints::{self, PlantedBug};
use crate::feed::messages::{Changes, ScanRole, Wanted};
use crate::feed::{LogPage, Scope};
use crate::key::{KeyHash, PartitionId};
use crate::message::client::Got;
use crate::message::hello::VERSION_OF_2_0;
use crate::node::NodeId;
use crate::replica::list_messages::{ListContent, ListRole, ListTerms, ReplicaList};
use crate::ring::Ring;
use crate::ring::layout::Phase;
use crate::store::{SliceId, StoredKey};
use crate::time::WallTime;
use crate::version::ContextSecret;

/// The member that reads first, and its request; `None` if all members read alone.
pub fn first_request(
    scope: &Scope,
    wanted: &Wanted,
    node: NodeId,
    is_healthy: impl Fn(NodeId) -> bool,
) -> Option<(NodeId, Wanted)> {
    let mut wanted = wanted.clone();
    let Wanted::Records { partitions, role, .. } = &mut wanted else {
        return None;
    };
    if scope.keys.is_key || scope.ring.active_version() < VERSION_OF_2_0 {
        return None;
    }
    let placement = scope.ring.placement(slice_of(scope, *partitions.first()?));
    let healthy = placement.readers().iter().copied().filter(|owner| is_healthy(*owner));
    // The records of the own node cross no link.
    let first = healthy.min_by_key(|owner| *owner != node)?;
    *role = Some(ScanRole::First);
    Some((first, wanted))
}

/// The request for the other members, which ends where the first reply does.
pub fn confirmation(scope: &Scope, mut wanted: Wanted, first: &Changes) -> Wanted {
    if let Wanted::Records { partitions, until, role, .. } = &mut wanted {
        *role = Some(ScanRole::Confirms(first.sums.clone()));
        if !first.is_whole {
            *until = first.rest.clone();
            partitions.retain(|partition| StoredKey::range_of(slice_of(scope, *partition)).0 < first.rest);
        }
    }
    wanted
}

/// A member's read of one slice, from the stored key `from` on, as the request of a listing.
pub fn list_of(
    ring: &Ring,
    bucket: &Bucket,
    (slice, from): (SliceId, &Bytes),
    limit: u32,
    role: Option<&ScanRole>,
) -> ReplicaList {
    let partition = slice.partition.0;
    let role = match role {
        None => None,
        Some(ScanRole::First) => Some(ListRole::First),
        Some(ScanRole::Confirms(sums)) => {
            let first = sums.partition_point(|(own, ..)| *own < partition);
            let own = sums[first..].iter().take_while(|(own, ..)| *own == partition);
            Some(ListRole::Confirms(own.map(|(_, leaf, sum)| (*leaf, LeafSum(*sum))).collect()))
        }
    };
    let content = if bucket.is_linearizable() { ListContent::Keys } else { ListContent::Values };
    let terms =
        role.map(|role| ListTerms { stage: Stage::of(ring.layout().view()), until: Bytes::new(), content, role });
    let is_within = StoredKey::parse(from.clone()).is_ok_and(|from| from.slice() == slice);
    let after = if is_within { from.clone() } else { Bytes::new() };
    ReplicaList { bucket: bucket.id, partition, after, limit, terms }
}

/// Gives each member the first member's entries in the leaves that it has confirmed, as if it had read them. Returns the
/// states that need no get: a majority of the owners holds the record, and no member has listed another.
pub fn complete(
    scope: &Scope,
    (first, first_page): (NodeId, &LogPage),
    others: &mut BTreeMap<NodeId, LogPage>,
    now: WallTime,
    secret: &ContextSecret,
) -> BTreeMap<Bytes, Got> {
    let mut listed = BTreeSet::new();
    for page in others.values() {
        listed.extend(page.keys());
    }
    let mut states = BTreeMap::new();
    for (key, record) in &first_page.reply().records {
        let is_disputed = listed.contains(key) && !failpoints::is_planted(PlantedBug::WatchValuesOfAMajority);
        let replies = others.iter().chain([(&first, first_page)]).map(|(member, page)| (*member, page.reply()));
        if !is_disputed
            && scope.contains(key)
            && is_held_by_a_majority(scope, key, replies)
            && let Some(state) = got_of(&scope.bucket, key, record, now, secret)
        {
            states.insert(key.clone(), state);
        }
    }
    for page in others.values_mut() {
        page.adopt(first_page, |reply, key| has_leaf(reply, leaf_of_key(scope, key)));
    }
    states
}

fn is_held_by_a_majority<'a>(scope: &Scope, key: &Bytes, replies: impl Iterator<Item = (NodeId, &'a Changes)>) -> bool {
    let leaf @ (partition, _) = leaf_of_key(scope, key);
    let (view, placement) = (scope.ring.layout().view(), scope.ring.placement(slice_of(scope, partition)));
    let mut holders = 0;
    for (member, reply) in replies {
        // During a layout change, the read repair of a get also writes to the new owners.
        let counts = placement.readers().contains(&member) && reply.view == view && !reply.lacking.contains(&partition);
        holders += usize::from(counts && has_leaf(reply, leaf));
    }
    view.phase == Phase::Stable && holders > usize::from(placement.readers_and_lost()) / 2
}

fn has_leaf(reply: &Changes, leaf: (u16, u16)) -> bool {
    reply.sums.binary_search_by_key(&leaf, |(partition, number, _)| (*partition, *number)).is_ok()
}

/// The partition of a key, and the number of its leaf.
fn leaf_of_key(scope: &Scope, key: &Bytes) -> (u16, u16) {
    let (hash, bits) = (KeyHash::of(scope.bucket.id, key), scope.ring.layout().partition_bits());
    (hash.partition(bits).0, leaf_of(hash, bits))
}

fn slice_of(scope: &Scope, partition: u16) -> SliceId {
    SliceId { partition: PartitionId(partition), keyspace: scope.bucket.keyspace() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::feed::Cursor;
    use crate::feed::block::{self, Arrival};
    use crate::message::client::Sibling;
    use crate::version::{Dot, LogId, Origin, Record};

    const KEYS: [&str; 3] = ["everywhere", "newer on one", "only on the first"];

    fn record() -> Bytes {
        let value = Sibling { value: "value".into(), attributes: None, expires_ms: None };
        Record::of_change(Some(value), 1, Dot { origin: Origin(1), counter: 1 })
    }

    /// A reply with entries for some keys, and with the sums of the leaves of some keys.
    fn page(scope: &Scope, listed: &[&'static str], summed: &[&'static str], rest: &'static str) -> LogPage {
        let mut entries = block::begin(0, 0);
        for key in listed {
            block::append(&mut entries, key.as_bytes(), &record(), Arrival::Own, false);
        }
        let leaves = BTreeSet::from_iter(summed.iter().map(|key| leaf_of_key(scope, &Bytes::from(*key))));
        let reply = Changes {
            view: scope.ring.layout().view(),
            lacking: Vec::new(),
            time: 0,
            current: LogId(1),
            logs: Vec::new(),
            blocks: vec![(0, 0, entries.into())],
            rest: rest.into(),
            is_whole: rest.is_empty(),
            known: Vec::new(),
            sums: leaves.into_iter().map(|(partition, number)| (partition, number, 1)).collect(),
            records: listed.iter().map(|key| (Bytes::from(*key), record())).collect(),
        };
        LogPage::of(reply, scope, &Cursor::new(scope, 1, 0)).unwrap()
    }

    #[test]
    fn only_a_key_that_a_majority_holds_and_nobody_disputes_needs_no_get() {
        let scope = Scope::example(3);
        let first = page(&scope, &KEYS, &KEYS, "rest");
        let mut others = BTreeMap::from([
            (NodeId(2), page(&scope, &[], &KEYS[..2], "")),
            (NodeId(3), page(&scope, &KEYS[1..2], &KEYS[..1], "earlier")),
        ]);
        let secret = ContextSecret::new([7; 16]);
        let states = complete(&scope, (NodeId(1), &first), &mut others, WallTime(1), &secret);
        assert_eq!(Vec::from_iter(states.keys()), KEYS[..1]);
        for (page, rest) in others.values().zip(["rest", "earlier"]) {
            assert_eq!(Vec::from_iter(BTreeSet::from_iter(page.keys())), KEYS[..2]);
            assert!(!page.reply().is_whole && page.reply().rest == rest);
        }
    }
}
