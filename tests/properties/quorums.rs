//! `Tracker` against a recount of all replies so far, in any order, over one owner set or two.

use std::collections::BTreeSet;

use cartwheel::ring::quorum::{Places, QuorumState, Tracker, majority};
use proptest::prelude::*;

/// The places; the owner sets are drawn from them, so that they overlap.
const PLACES: usize = 8;

#[derive(Clone, Copy, Debug)]
enum Reply {
    Acknowledged(usize),
    Failed(usize),
}

#[derive(Clone, Debug)]
struct OwnerSet {
    places: BTreeSet<usize>,
    required: u8,
}

fn owner_set() -> impl Strategy<Value = OwnerSet> {
    let places = prop::collection::btree_set(0..PLACES, 0..=PLACES);
    (places, 0_u8..=6).prop_map(|(places, required)| OwnerSet { places, required })
}

fn replies() -> impl Strategy<Value = Vec<Reply>> {
    let reply = prop_oneof![(0..PLACES).prop_map(Reply::Acknowledged), (0..PLACES).prop_map(Reply::Failed),];
    prop::collection::vec(reply, 0..16)
}

fn places(all: impl IntoIterator<Item = usize>) -> Places {
    let mut places = Places::default();
    all.into_iter().for_each(|place| places.insert(place));
    places
}

fn tracker(owners: &OwnerSet, joint: Option<&OwnerSet>) -> Tracker {
    let set = |owners: &OwnerSet| places(owners.places.iter().copied());
    let tracker = Tracker::new(set(owners), owners.required);
    match joint {
        Some(joint) => tracker.joined_by(set(joint), joint.required),
        None => tracker,
    }
}

fn count(tracker: &mut Tracker, replies: &[Reply]) {
    for reply in replies {
        match reply {
            Reply::Acknowledged(place) => tracker.acknowledge(*place),
            Reply::Failed(place) => tracker.fail(*place),
        }
    }
}

impl OwnerSet {
    /// All places if there are fewer than required, but one at least.
    fn required(&self) -> u8 {
        self.required.min((self.places.len() as u8).max(1))
    }

    /// The naive twin: places that have acknowledged, places that have failed, and the progress.
    fn recount(&self, replies: &[Reply]) -> (u8, u8, QuorumState) {
        let acknowledged = |place: &usize| {
            let is = |reply: &Reply| matches!(reply, Reply::Acknowledged(by) if by == place);
            replies.iter().any(is)
        };
        let failed = |place: &usize| {
            let is = |reply: &Reply| matches!(reply, Reply::Failed(by) if by == place);
            replies.iter().any(is) && !acknowledged(place)
        };
        let yes = self.places.iter().filter(|place| acknowledged(place)).count();
        let no = self.places.iter().filter(|place| failed(place)).count();
        let required = usize::from(self.required());
        let progress = match () {
            () if yes >= required => QuorumState::Met,
            () if self.places.len() - no < required => QuorumState::Unreachable,
            () => QuorumState::Pending,
        };
        (yes as u8, no as u8, progress)
    }
}

/// Both owner sets need their quorum, and one that can't get it is enough to give up.
fn both(one: QuorumState, other: QuorumState) -> QuorumState {
    use QuorumState::{Met, Pending, Unreachable};
    match (one, other) {
        (Unreachable, _) | (_, Unreachable) => Unreachable,
        (Pending, _) | (_, Pending) => Pending,
        (Met, Met) => Met,
    }
}

proptest! {
    #[test]
    fn a_tracker_agrees_with_a_recount_after_every_reply(
        owners in owner_set(), joint in prop::option::of(owner_set()), replies in replies(),
    ) {
        let mut tracker = tracker(&owners, joint.as_ref());
        for counted in 0..=replies.len() {
            let (counted, next) = replies.split_at(counted);
            let one = owners.recount(counted).2;
            let other = joint.as_ref().map_or(QuorumState::Met, |joint| joint.recount(counted).2);
            prop_assert_eq!(tracker.progress(), both(one, other));
            count(&mut tracker, &next[..next.len().min(1)]);
        }
    }

    #[test]
    fn the_order_of_replies_does_not_matter(
        owners in owner_set(), joint in prop::option::of(owner_set()),
        (replies, shuffled) in replies().prop_flat_map(|r| (Just(r.clone()), Just(r).prop_shuffle())),
    ) {
        let mut in_order = tracker(&owners, joint.as_ref());
        let mut in_another = in_order.clone();
        count(&mut in_order, &replies);
        count(&mut in_another, &shuffled);
        prop_assert_eq!(in_order, in_another);
    }

    /// The numbers of an error are those of one owner set, and of the one that lacks most.
    #[test]
    fn a_joint_quorum_reports_the_owner_set_with_the_most_missing_replies(
        owners in owner_set(), joint in prop::option::of(owner_set()), replies in replies(),
    ) {
        let mut tracker = tracker(&owners, joint.as_ref());
        count(&mut tracker, &replies);
        let tally = tracker.tally();
        let numbers = |owners: &OwnerSet| {
            let (yes, no, _) = owners.recount(&replies);
            (owners.required(), yes, no)
        };
        let all: Vec<_> = [Some(&owners), joint.as_ref()].into_iter().flatten().map(numbers).collect();
        let shown = (tally.required, tally.acknowledged, tally.failed);
        prop_assert!(all.contains(&shown), "{:?} is none of {:?}", tally, all);
        let lacks = |(required, yes, _): (u8, u8, u8)| required.saturating_sub(yes);
        prop_assert_eq!(Some(lacks(shown)), all.into_iter().map(lacks).max());
    }

    /// Two quorums of one owner set always share a place, whichever replied.
    #[test]
    fn two_majority_quorums_always_intersect(n in 1_u8..=15, one: u16, other: u16) {
        let all = Places::first(n);
        let drawn = |mask: u16| places(all.iter().filter(|place| mask >> place & 1 == 1));
        let meets = |drawn: Places| {
            let mut tracker = Tracker::new(all, majority(n));
            drawn.iter().for_each(|place| tracker.acknowledge(place));
            tracker.progress() == QuorumState::Met
        };
        let (one, other) = (drawn(one), drawn(other));
        if meets(one) && meets(other) {
            prop_assert!(!one.and(other).is_empty());
        }
    }
}

/// No owners, or more required than there are: no panic, and an end.
#[test]
fn a_quorum_larger_than_the_owner_set_needs_all_owners() {
    let progress = |n, required, acknowledged| {
        let mut tracker = Tracker::new(Places::first(n), required);
        (0..acknowledged).for_each(|place| tracker.acknowledge(place));
        tracker.progress()
    };
    assert_eq!(progress(0, 2, 2), QuorumState::Unreachable);
    assert_eq!(progress(3, 4, 2), QuorumState::Pending);
    assert_eq!(progress(3, 4, 3), QuorumState::Met);
    assert_eq!(progress(255, 33, 31), QuorumState::Pending);
}
