//! Listings over simulated owners, each with a sorted map of keys.

use std::collections::VecDeque;

use super::*;
use crate::gossip::failure::Rank;
use crate::key::{BucketId, KeyHash};
use crate::keyspace::Keyspace;
use crate::limits::LIST_HEDGE;
use crate::message::client::Listed;
use crate::ring::layout::{Layout, LayoutMember};
use crate::store::StoredKey;

const MEMBERS: u64 = 3;

const WAIT: Duration = Duration::from_secs(5);

/// The stored keys of each owner, and whether they are live.
struct Owners {
    ring: Arc<Ring>,
    keys: BTreeMap<NodeId, BTreeMap<Bytes, bool>>,
    away: Vec<NodeId>,
    /// Owners that are up but silent.
    silent: Vec<NodeId>,
    /// Owners without free credits.
    busy: Vec<NodeId>,
    /// The number of keys read per reply.
    looks: usize,
    /// The delay of each reply.
    takes: Duration,
}

impl Owners {
    fn new() -> Self {
        let member = |node| LayoutMember { node: NodeId(node), client: String::new(), bridge: String::new() };
        let members = (1..=MEMBERS).map(member).collect();
        let layout = Arc::new(Layout::first(members, 2));
        Self {
            ring: Arc::new(Ring::new(layout, [Bucket::default_bucket(3)])),
            keys: (1..=MEMBERS).map(|node| (NodeId(node), BTreeMap::new())).collect(),
            away: Vec::new(),
            silent: Vec::new(),
            busy: Vec::new(),
            looks: 3,
            takes: Duration::ZERO,
        }
    }

    /// Adds a key to some owners.
    fn put(&mut self, name: &str, owners: &[u64], live: bool) {
        let key = Bytes::copy_from_slice(name.as_bytes());
        let target = self.ring.locate("default", &key).unwrap();
        for owner in owners {
            let keys = self.keys.get_mut(&NodeId(*owner)).unwrap();
            keys.insert(target.stored.as_bytes().clone(), live);
        }
    }

    fn answer(&self, owner: NodeId, list: &ReplicaList) -> Result<ReplicaListed, NotListed> {
        if self.away.contains(&owner) {
            return Err(NotListed::Failed);
        }
        if self.busy.contains(&owner) {
            return Err(NotListed::Busy);
        }
        let partition = PartitionId(list.partition);
        let (from, until) = StoredKey::range_of(SliceId { partition, keyspace: Keyspace(3) });
        let behind = |key: &Bytes| *key >= from && *key < until && *key > list.after;
        let all: Vec<_> = self.keys[&owner].iter().filter(|(key, _)| behind(key)).collect();
        let looked = self.looks.min(list.limit as usize);
        let keys: Vec<_> = all.iter().take(looked).map(|(key, live)| ((*key).clone(), **live)).collect();
        let through = if all.len() > keys.len() { keys.last().map(|(key, _)| key.clone()) } else { None };
        let through = through.unwrap_or_default();
        Ok(ReplicaListed { view: self.ring.layout().view(), keys, through, ..ReplicaListed::default() })
    }

    fn page(&self, cursor: Bytes, limit: u32) -> Listed {
        self.timed_page(cursor, limit).0.unwrap()
    }

    /// Returns the page, and the time of its end.
    fn timed_page(&self, cursor: Bytes, limit: u32) -> (Result<Listed, RequestError>, Moment) {
        let mut now = Moment::default();
        let mut listing = begin(&self.ring, cursor, limit).unwrap();
        let mut in_flight = VecDeque::new();
        for _ in 0..10_000 {
            match listing.step(now) {
                ListingStep::Ask(owner, _) if self.silent.contains(&owner) => {}
                ListingStep::Ask(owner, list) => in_flight.push_back((owner, list)),
                ListingStep::Wait(until) => match in_flight.pop_front() {
                    Some((owner, list)) => {
                        now = now.after(self.takes);
                        listing.answered(owner, &list, self.answer(owner, &list));
                    }
                    None => now = until,
                },
                ListingStep::Done(listed) => return (Ok(listed.into_keys().0), now),
                ListingStep::Failed(error) => return (Err(error), now),
            }
        }
        panic!("the listing does not end");
    }

    fn all(&self, limit: u32) -> Vec<String> {
        let (mut keys, mut cursor) = (Vec::new(), Bytes::new());
        loop {
            let page = self.page(cursor, limit);
            assert!(page.keys.len() <= limit as usize);
            keys.extend(page.keys);
            cursor = page.next;
            if cursor.is_empty() {
                break;
            }
        }
        let text = |key: Bytes| String::from_utf8(key.to_vec()).unwrap();
        let mut keys: Vec<_> = keys.into_iter().map(text).collect();
        keys.sort();
        keys
    }
}

fn begin(ring: &Arc<Ring>, cursor: Bytes, limit: u32) -> Result<Listing, RequestError> {
    let bucket = "default".to_owned();
    let list = List { bucket, cursor, limit };
    Listing::begin(Arc::clone(ring), NodeId(1), &list, Moment::default(), WAIT)
}

#[test]
fn a_page_ends_at_the_disputed_keys_of_a_few_rounds_of_gets() {
    let mut owners = Owners::new();
    for key in 0..600 {
        owners.put(&format!("{key}"), &[1], true);
        owners.put(&format!("{key}"), &[2, 3], false);
    }
    owners.away.push(NodeId(3));
    owners.looks = 1000;
    assert_eq!(owners.page(Bytes::new(), 1000).keys.len(), 128);
    assert_eq!(owners.all(1000).len(), 600);
}

#[test]
fn every_key_is_listed_once_whatever_the_limit() {
    let mut owners = Owners::new();
    let names: Vec<_> = (10..60).map(|at| format!("key-{at}")).collect();
    for (at, name) in names.iter().enumerate() {
        // A write quorum each.
        let two = [[1, 2], [2, 3], [1, 3]][at % 3];
        owners.put(name, &two, true);
    }
    for limit in [1, 2, 7, 50, 1000] {
        for looks in [1, 2, 100] {
            owners.looks = looks;
            assert_eq!(owners.all(limit), names, "{limit} {looks}");
        }
    }
}

/// As beside a far larger bucket, or over slow links: every request skips keys of other buckets, and
/// takes its time.
#[test]
fn a_page_ends_at_its_time_limit_and_the_next_continues() {
    let mut owners = Owners::new();
    owners.looks = 1;
    owners.takes = LIST_PAGE_TIME / 100;
    for at in 0..200 {
        owners.put(&format!("deleted-{at}"), &[1, 2, 3], false);
    }
    let names = ["cart", "list", "milk"];
    names.iter().for_each(|name| owners.put(name, &[1, 2, 3], true));
    let page = owners.page(Bytes::new(), 1000);
    assert!(!page.next.is_empty(), "there is more");
    assert!(page.keys.len() < names.len());
    assert_eq!(owners.all(1000), names);
    owners.takes = LIST_PAGE_TIME * 2;
    assert_eq!(owners.all(1000), names, "each page gets on");
}

#[test]
fn a_page_reads_as_many_partitions_at_once_as_it_is_likely_to_need() {
    let mut owners = Owners::new();
    owners.looks = 1000;
    (0..400).for_each(|at| owners.put(&format!("key-{at}"), &[1, 2, 3], true));
    for (limit, expected) in [(1000, vec![1, 2, 3]), (150, vec![1])] {
        let mut listing = begin(&owners.ring, Bytes::new(), limit).unwrap();
        let mut unanswered = BTreeSet::new();
        while let ListingStep::Ask(owner, list) = listing.step(Moment::default()) {
            match list.partition {
                0 => listing.answered(owner, &list, owners.answer(owner, &list)),
                later => drop(unanswered.insert(later)),
            }
        }
        assert_eq!(Vec::from_iter(unanswered), expected);
    }
}

#[test]
fn an_owner_that_is_down_is_replaced_by_another() {
    let mut owners = Owners::new();
    owners.put("cart", &[1, 2, 3], true);
    for away in 1..=MEMBERS {
        owners.away = vec![NodeId(away)];
        let page = owners.page(Bytes::new(), 10);
        assert_eq!((page.keys.len(), page.incomplete), (1, vec![]));
    }
}

#[test]
fn a_frozen_owner_delays_a_page_by_one_hedge_timeout() {
    let mut owners = Owners::new();
    owners.put("cart", &[1, 2, 3], true);
    for silent in 1..=MEMBERS {
        owners.silent = vec![NodeId(silent)];
        let (page, ended) = owners.timed_page(Bytes::new(), 10);
        let page = page.unwrap();
        assert_eq!((page.keys.len(), page.incomplete), (1, vec![]));
        assert_eq!(ended.since(Moment::default()), LIST_HEDGE);
    }
}

/// The owners that a listing asks at its start, before any hedge, while these nodes are sick.
fn asked_beside(sick: &[NodeId], listing: &mut Listing) -> Vec<NodeId> {
    let ranks = sick.iter().map(|node| (*node, Rank::Sick)).collect();
    listing.avoid_unhealthy(&Ranking { ranks, ..Ranking::default() });
    let mut asked = Vec::new();
    while let ListingStep::Ask(owner, _) = listing.step(Moment::default()) {
        asked.push(owner);
    }
    asked
}

#[test]
fn a_sick_owner_is_asked_only_if_the_quorum_needs_it() {
    let listing = || begin(&Owners::new().ring, Bytes::new(), 10).unwrap();
    for sick in (1..=MEMBERS).map(NodeId) {
        let asked = asked_beside(&[sick], &mut listing());
        assert!(asked.len() == 2 && !asked.contains(&sick), "{asked:?}");
    }
    assert_eq!(asked_beside(&[NodeId(1), NodeId(2)], &mut listing()).len(), 3);
}

#[test]
fn an_owner_that_falls_sick_during_a_read_is_replaced_at_once() {
    let mut listing = begin(&Owners::new().ring, Bytes::new(), 10).unwrap();
    let first = asked_beside(&[], &mut listing);
    let second = asked_beside(&first[..1], &mut listing);
    assert_eq!(listing.awaited(), [first[1], second[0]]);
}

#[test]
fn a_listing_with_too_few_replies_fails_with_its_r_before_the_client_times_out() {
    let mut owners = Owners::new();
    owners.silent = vec![NodeId(2), NodeId(3)];
    let (page, ended) = owners.timed_page(Bytes::new(), 10);
    let waited = ended.since(Moment::default());
    assert!(waited > WAIT / 2 && waited < WAIT, "{waited:?}");
    let expected =
        RequestError::TimedOut { required: 2, acknowledged: 1, waited_ms: u32::try_from(waited.as_millis()).unwrap() };
    assert_eq!(page, Err(expected));
}

#[test]
fn a_range_with_too_few_replies_is_left_to_the_next_page() {
    let owners = Owners::new();
    let mut listing = begin(&owners.ring, Bytes::new(), 10).unwrap();
    let mut now = Moment::default();
    let listed = loop {
        match listing.step(now) {
            ListingStep::Ask(owner, list) if list.partition == 0 => {
                listing.answered(owner, &list, owners.answer(owner, &list));
            }
            ListingStep::Ask(..) => {}
            ListingStep::Wait(until) => now = until,
            ListingStep::Done(listed) => break listed,
            ListingStep::Failed(error) => panic!("{error}"),
        }
    };
    assert_eq!(now.since(Moment::default()), LIST_PAGE_TIME);
    assert_eq!(listed.incomplete, [0_u16; 0]);
    assert_eq!(begin(&owners.ring, listed.next, 10).unwrap().cursor.partition, 1);
}

#[test]
fn a_late_reply_is_ignored_but_marks_its_owner_as_responsive() {
    let owners = Owners::new();
    let mut listing = begin(&owners.ring, Bytes::new(), 10).unwrap();
    let (mut now, mut late) = (Moment::default(), None);
    let asked = loop {
        match listing.step(now) {
            ListingStep::Ask(owner, list) if late.is_none() => late = Some((owner, list)),
            ListingStep::Ask(owner, list) if list.partition == 2 => break owner,
            ListingStep::Ask(owner, list) => {
                listing.answered(owner, &list, owners.answer(owner, &list));
            }
            ListingStep::Wait(until) => now = until,
            step => panic!("{step:?}"),
        }
    };
    let (owner, list) = late.unwrap();
    assert_ne!(asked, owner, "a slow one is asked last");
    listing.answered(owner, &list, owners.answer(owner, &list));
    assert!(listing.reads.iter().all(|read| read.partition > 0));
    assert!(!listing.slow.contains(&owner));
}

#[test]
fn an_owner_without_credits_is_skipped_and_a_listing_that_needs_it_is_overloaded() {
    let mut owners = Owners::new();
    owners.busy = vec![NodeId(2)];
    assert_eq!(owners.page(Bytes::new(), 10).incomplete, [0_u16; 0]);
    owners.away = vec![NodeId(3)];
    let (refused, _) = owners.timed_page(Bytes::new(), 10);
    let retry_after_ms = RETRY_AFTER_MS;
    assert_eq!(refused, Err(RequestError::Overloaded { retry_after_ms }));
}

#[test]
fn a_partition_with_too_few_replies_is_reported_once_as_incomplete() {
    let mut owners = Owners::new();
    owners.looks = 1;
    for at in 0..20 {
        owners.put(&format!("key-{at}"), &[1, 2, 3], true);
    }
    owners.away = vec![NodeId(2), NodeId(3)];
    let page = owners.page(Bytes::new(), 1000);
    assert_eq!(page.keys.len(), 20, "what is there is listed");
    assert_eq!(page.incomplete, [0, 1, 2, 3]);
    owners.away.push(NodeId(1));
    let page = owners.page(Bytes::new(), 1000);
    assert_eq!((page.keys.len(), page.incomplete.len()), (0, 4));
}

#[test]
fn a_key_is_listed_if_any_owner_has_a_live_value() {
    for (lives, away) in [(1, 2), (1, 3), (2, 1), (2, 3), (3, 1), (3, 2)] {
        let mut owners = Owners::new();
        owners.put("deleted", &[1, 2, 3], false);
        owners.put("half deleted", &[1, 2, 3], false);
        owners.put("half deleted", &[lives], true);
        owners.put("kept", &[1, 2, 3], true);
        owners.away = vec![NodeId(away)];
        assert_eq!(owners.all(1), ["half deleted", "kept"], "{lives} {away}");
    }
}

#[test]
fn a_reply_without_progress_counts_as_no_reply() {
    let owners = Owners::new();
    let (partition, n, hash) = (PartitionId(0), 3, KeyHash(0));
    let stored = StoredKey::new(SliceId { partition, keyspace: Keyspace(n) }, hash, BucketId(0), b"key");
    let mut cursor = Cursor::start(BucketId(0));
    cursor.advance(stored.as_bytes().clone());
    let now = Moment::default();
    let mut listing = begin(&owners.ring, cursor.encode(), 10).unwrap();
    let stuck = ReplicaListed {
        view: owners.ring.layout().view(),
        through: stored.as_bytes().clone(),
        ..ReplicaListed::default()
    };
    for _ in 0..3 * 4 {
        let ListingStep::Ask(owner, list) = listing.step(now) else {
            panic!("every owner is asked");
        };
        let here = listing.cursor.partition == 0;
        let answer = if here { Ok(stuck.clone()) } else { Err(NotListed::Failed) };
        listing.answered(owner, &list, answer);
    }
    let ListingStep::Done(listed) = listing.step(now) else {
        panic!("every owner was asked once");
    };
    assert_eq!(listed.incomplete, [0, 1, 2, 3]);
}

#[test]
fn an_unknown_bucket_is_refused() {
    let list = List { bucket: "nowhere".to_owned(), cursor: Bytes::new(), limit: 10 };
    let refused = Listing::begin(Owners::new().ring, NodeId(1), &list, Moment::default(), WAIT).err();
    let name = "nowhere".to_owned();
    assert_eq!(refused, Some(RequestError::UnknownBucket { name }));
}
