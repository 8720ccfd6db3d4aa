//! The nodes of one slice.

use std::sync::Arc;

use crate::node::NodeId;
use crate::ring::quorum::Places;

/// The nodes of a partition in order of preference. The first n nodes own the partition's keys.
pub type PreferenceList = Arc<[NodeId]>;

/// The nodes of a slice: the owners that reads ask, then the owners in the other epoch of a layout change, then the
/// fallbacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Placement {
    /// The owners, followed by the fallbacks.
    pub nodes: PreferenceList,
    /// The number of owners that a read is sent to. These owners come first in `nodes`.
    readers: u8,
    /// The number of owners in the old and the new epoch together. These owners come before the fallbacks in `nodes`.
    owners: u8,
    /// The places of the owners in the epoch that reads don't use; empty if the slice does not move.
    joint: Places,
    /// The number of force-removed owners that a read would otherwise be sent to.
    lost: u8,
}

impl Placement {
    /// The placement of a slice that does not move: the first n nodes own the slice.
    pub(super) fn settled((nodes, n): (&PreferenceList, u8)) -> Self {
        let owners = n.min(u8::try_from(nodes.len()).unwrap_or(u8::MAX));
        Self { nodes: PreferenceList::clone(nodes), readers: owners, owners, joint: Places::default(), lost: 0 }
    }

    /// The placement of a slice that moves: reads go to the owners in `read`, and writes also to the owners in `other`.
    pub(super) fn moving(read: (&PreferenceList, u8), other: (&PreferenceList, u8)) -> Self {
        let settled = Self::settled(read);
        let ((read, _), (other, n)) = (read, other);
        let joint = &other[..usize::from(n).min(other.len())];
        let readers = settled.readers();
        let new = joint.iter().filter(|node| !readers.contains(node));
        let owners: Vec<_> = readers.iter().chain(new).copied().collect();
        // Both epochs have the same owners.
        if owners.len() == readers.len() && joint.len() == readers.len() {
            return settled;
        }
        let mut places = Places::default();
        let joint = (0..owners.len()).filter(|place| joint.contains(&owners[*place]));
        joint.for_each(|place| places.insert(place));
        let rest = read.iter().chain(other.iter()).copied();
        let mut nodes = owners.clone();
        for node in rest {
            if !nodes.contains(&node) {
                nodes.push(node);
            }
        }
        Self {
            nodes: nodes.into(),
            readers: settled.readers,
            owners: u8::try_from(owners.len()).unwrap_or(u8::MAX),
            joint: places,
            lost: 0,
        }
    }

    /// Sets the number of force-removed owners that a read would otherwise be sent to.
    #[must_use]
    pub(super) fn with_lost(self, lost: u8) -> Self {
        Self { lost, ..self }
    }

    /// The number of owners that serve reads, plus the force-removed owners. Each write is on w of these nodes.
    pub fn readers_and_lost(&self) -> u8 {
        self.readers + self.lost
    }

    /// Makes `node`, which holds the key, the first fallback unless it is an owner, even if it is no longer a member.
    #[must_use]
    pub fn held_by(mut self, node: NodeId) -> Self {
        if !self.owners().contains(&node) {
            let (owners, others) = self.nodes.split_at(usize::from(self.owners));
            let others = others.iter().filter(|other| **other != node);
            let nodes = owners.iter().chain([&node]).chain(others);
            self.nodes = nodes.copied().collect();
        }
        self
    }

    /// The owners that a read is sent to, in order of preference.
    pub fn readers(&self) -> &[NodeId] {
        &self.nodes[..usize::from(self.readers)]
    }

    /// The owners of the slice; during a layout change, both the old and the new owners.
    pub fn owners(&self) -> &[NodeId] {
        &self.nodes[..usize::from(self.owners)]
    }

    /// The places of the owners in the epoch that reads don't use; empty if the slice does not move.
    pub fn joint(&self) -> Places {
        self.joint
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(nodes: &[u64]) -> PreferenceList {
        nodes.iter().copied().map(NodeId).collect()
    }

    #[test]
    fn a_slice_that_moves_has_the_owners_of_both_epochs() {
        let (old, new) = (list(&[1, 2, 3]), list(&[4, 1, 2, 3]));
        let placement = Placement::moving((&old, 3), (&new, 3));
        assert_eq!(placement.readers(), &old[..]);
        assert_eq!(placement.owners(), &list(&[1, 2, 3, 4])[..]);
        let joint: Vec<_> = placement.joint().iter().collect();
        assert_eq!(joint, [0, 1, 3], "4, 1 and 2");
        let one = Placement::moving((&old, 1), (&new, 1));
        assert_eq!(one.nodes, list(&[1, 4, 2, 3]));
        assert_eq!(one.joint().iter().collect::<Vec<_>>(), [1]);
    }

    #[test]
    fn a_former_member_that_holds_a_key_is_listed_after_its_owners() {
        let placement = Placement::settled((&list(&[1, 2, 3, 4]), 3));
        assert_eq!(placement.clone().held_by(NodeId(2)), placement);
        let held = placement.held_by(NodeId(9));
        assert_eq!(held.nodes, list(&[1, 2, 3, 9, 4]));
        assert_eq!(held.owners(), &list(&[1, 2, 3])[..]);
    }

    #[test]
    fn reordering_the_owners_of_a_slice_moves_no_data() {
        let placement = Placement::moving((&list(&[1, 2, 3, 4]), 2), (&list(&[2, 1, 4, 3]), 2));
        assert_eq!(placement, Placement::settled((&list(&[1, 2, 3, 4]), 2)));
        let few = Placement::moving((&list(&[1, 2]), 3), (&list(&[2, 1, 3]), 3));
        assert_eq!(few.owners(), &list(&[1, 2, 3])[..], "a third member");
    }
}
