//! The places that have acknowledged a write, by the coordinator's own account.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel::message::client::{Explain, ExplainStep};
use cartwheel::node::NodeId;
use cartwheel::ring::quorum::{QuorumKind, majority};

use super::recorder::Recorder;
use crate::history::Write;

/// Those that have stored a write before its acknowledgement.
#[derive(Default)]
struct Places {
    /// By owner, whether it has stored the write itself or a fallback has done so for it.
    all: BTreeSet<NodeId>,
    owners: BTreeSet<NodeId>,
}

impl Recorder {
    /// Notes a write that was acknowledged by fewer places, or by fewer owners, than it requires.
    pub(super) fn count_places(&self, write: &Write, explain: &Explain) {
        let places = places(explain);
        let lacking = self.lacking_zones(write, explain, &places);
        if !lacking.is_empty() {
            let (key, value) = (&write.key, &write.value);
            let what = format!("{key} {value:?}: no majority in the zones {lacking:?}");
            self.history.borrow_mut().too_few.push(what);
        }
        // A write may have asked for fewer than its bucket does.
        let required = if write.strict { self.history.borrow().least_w(&self.policy) } else { 1 };
        // A small cluster has fewer owners than the bucket asks for.
        let most = u8::try_from(explain.owners.len()).unwrap_or(u8::MAX);
        let required = required.min(most);
        // The node that joins after the faults gives a cluster of three its first fallback.
        let has_grown = explain.epoch > 1 && !self.policy.is_strict() && !self.is_strict();
        let by_owners = if self.has_fallbacks() || has_grown { self.policy.pw.min(required) } else { required };
        let enough = |nodes: &BTreeSet<_>, required| nodes.len() >= usize::from(required);
        if !enough(&places.all, required) || !enough(&places.owners, by_owners) {
            let (key, value) = (&write.key, &write.value);
            let (all, owners) = (places.all.len(), places.owners.len());
            let what = format!("{key} {value:?}: {all} of {required} places, {owners} of {by_owners} owners");
            self.history.borrow_mut().too_few.push(what);
        }
    }

    /// The zones with owners in which too few have stored a write that needs each of them.
    fn lacking_zones(&self, write: &Write, explain: &Explain, places: &Places) -> Vec<u64> {
        let (zones, epoch) = (self.history.borrow().zones, explain.epoch);
        // Nodes count by zone once they have agreed on a layout with the zones. While a key moves it has the owners of
        // two layouts, each with its own majorities.
        let moves = explain.owners.len() > usize::from(self.policy.n);
        let is_each = write.strict && self.policy.w == QuorumKind::Each;
        if !is_each || moves || epoch < 2 {
            return Vec::new();
        }
        let count = |nodes: &mut dyn Iterator<Item = &NodeId>, zone| {
            u8::try_from(nodes.filter(|node| (node.0 - 1) % zones == zone).count())
        };
        let lacks = |zone: &u64| {
            let owners = count(&mut explain.owners.iter(), *zone).unwrap_or(u8::MAX);
            let stored = count(&mut places.owners.iter(), *zone).unwrap_or(u8::MAX);
            owners > 0 && stored < majority(owners)
        };
        (0..zones).filter(lacks).collect()
    }
}

/// Whether an operation asks as many owners as its bucket does, or more.
pub(super) fn is_enough(asked: QuorumKind, own: QuorumKind) -> bool {
    match (asked, own) {
        (QuorumKind::Count(0) | QuorumKind::All, _) | (QuorumKind::Each, QuorumKind::Local) => true,
        (QuorumKind::Count(asked), QuorumKind::Count(own)) => asked >= own,
        (asked, own) => asked == own,
    }
}

fn places(explain: &Explain) -> Places {
    let (mut places, mut stands_in_for) = (Places::default(), BTreeMap::new());
    for event in &explain.events {
        match event.step {
            ExplainStep::StandsInFor(owner) => _ = stands_in_for.insert(event.node, owner),
            ExplainStep::Stored => match stands_in_for.get(&event.node) {
                Some(owner) => _ = places.all.insert(*owner),
                None => {
                    places.all.insert(event.node);
                    places.owners.insert(event.node);
                }
            },
            _ => {}
        }
    }
    places
}
