//! The *holders* of a slice: the nodes that may have its records, and for which tombstone GC therefore waits
//! (REPLICATION.md, "Large clusters").

use std::collections::{BTreeMap, BTreeSet};

use crate::gossip::membership::{MemberList, neighbours};
use crate::node::NodeId;
use crate::ring::Ring;
use crate::ring::layout::{Epoch, FormerHolder, View};
use crate::store::SliceId;

impl Ring {
    /// The members that have left preference lists, and have not yet reported that they hold no records of those lists.
    pub fn former_holders<'a>(&'a self, list: &'a MemberList) -> impl Iterator<Item = &'a FormerHolder> {
        let epoch = &self.layout.state().epoch;
        epoch.former_holders.iter().filter(|former| {
            let published = list.get(former.node).and_then(|member| member.published.as_ref());
            let released = published.and_then(|own| own.profile.released_epoch);
            // Ignore a release from an epoch that this node lacks: the member may have rejoined the list in that epoch.
            !released.is_some_and(|released| (former.since..=epoch.number).contains(&released))
        })
    }

    /// The other holders of each slice that a node owns: the nodes of its preference lists in both epochs, its former
    /// holders, and the decommissioned nodes that may still have records.
    pub fn holders_beside(&self, node: NodeId, list: &MemberList) -> BTreeMap<SliceId, BTreeSet<NodeId>> {
        let former_holders = Vec::from_iter(self.former_holders(list));
        let decommissioned = BTreeSet::from_iter(self.decommissioned(list).map(|former| former.node));
        let mut all = BTreeMap::new();
        for slice @ SliceId { partition, keyspace } in self.slices_of(node, node) {
            let mut holders = decommissioned.clone();
            let (new, _) = self.layout.preference_list(partition, keyspace);
            let listed = self.layout.former_list(partition, keyspace).iter().chain(new.iter());
            holders.extend(listed.filter(|holder| !self.layout.lost().contains(holder)));
            holders.extend(former_holders.iter().filter(|former| former.has_left(partition)).map(|former| former.node));
            holders.remove(&node);
            all.insert(slice, holders);
        }
        all
    }

    /// The peers that a node uses for anti-entropy and GC: the holders of its slices. A node that waits to join has no
    /// records, so GC must neither wait for that node nor count it.
    pub fn exchange_peers(&self, node: NodeId, list: &MemberList) -> Vec<NodeId> {
        if !self.layout.is_large() {
            let members = self.layout.members().iter().map(|member| member.node);
            let decommissioned = self.decommissioned(list).map(|former| former.node);
            return members.chain(decommissioned).filter(|peer| *peer != node).collect();
        }
        let holders = BTreeSet::from_iter(self.holders_beside(node, list).into_values().flatten());
        // A node without slices uses its neighbours, since only a peer can tell it that it has nothing to rebuild.
        Vec::from_iter(if holders.is_empty() { self.neighbours(node, list) } else { holders })
    }

    /// The peers with which a node of a large cluster gossips.
    pub fn neighbours(&self, node: NodeId, list: &MemberList) -> BTreeSet<NodeId> {
        let members = self.layout.members().iter().map(|member| member.node);
        let members = Vec::from_iter(members.filter(|member| !list.is_lost(*member)));
        let listed = list.iter().map(|member| member.node);
        let others =
            Vec::from_iter(listed.filter(|other| self.layout.member(*other).is_none() && !list.is_lost(*other)));
        neighbours(node, &members, &others)
    }

    /// Whether `node` may store a record of the preference list `nodes`, sent in the view `sent_in`. In a large
    /// cluster, a node outside the list must not, unless the sender's view is newer and may have the node in the list.
    pub fn may_hold(&self, node: NodeId, nodes: &[NodeId], sent_in: View) -> bool {
        let is_bounded = self.layout.is_large() || self.layout.state().former.as_ref().is_some_and(Epoch::is_large);
        !is_bounded || nodes.contains(&node) || sent_in > self.layout.view()
    }
}

#[cfg(test)]
mod tests;
