//! Layout changes: their phases and transfers, their cancellation, and the force-removal of owners.

use std::sync::Arc;

use cartwheel::bucket::Bucket;
use cartwheel::cluster::StageError;
use cartwheel::consensus::register::FencePurpose;
use cartwheel::gossip::membership::{Life, Member, MemberList, MemberState, Profile, ProfileVersion, PublishedProfile};
use cartwheel::message::hello::PROTOCOL_VERSIONS;
use cartwheel::node::IncarnationId;
use cartwheel::ring::Ring;
use cartwheel::ring::layout::{Epoch, EpochRecord, Layout, LayoutMember, LayoutState, Phase};
use cartwheel::version::ConflictRule;

use super::node::id;
use super::world::World;

/// The owners that may follow the first three nodes.
pub const NEW_OWNERS: [[usize; 3]; 3] = [[0, 2, 3], [3, 1, 2], [3, 4, 0]];

/// Five members, of which the first `n` own the only partition.
pub fn first_ring(n: u8) -> Arc<Ring> {
    let members = (0..5).map(|node| LayoutMember { node: id(node), client: String::new(), bridge: String::new() });
    let epoch = Epoch {
        owners: vec![(0..n.into()).map(id).collect()],
        ..Epoch::founded(members.collect(), 0, PROTOCOL_VERSIONS.max)
    };
    ring_of(LayoutState { epoch, phase: Phase::Stable, former: None }, n)
}

fn ring_of(state: LayoutState, n: u8) -> Arc<Ring> {
    let bucket = Bucket { conflict: ConflictRule::Linearizable, ..Bucket::default_bucket(n) };
    Arc::new(Ring::new(Arc::new(Layout::new(state)), [bucket]))
}

/// A member that has never started has no data, and could always be force-removed.
pub fn started_members() -> MemberList {
    let mut members = MemberList::default();
    for node in 0..5 {
        let version = ProfileVersion { life: Life::first(IncarnationId(0)), change: 0 };
        let published = Some(PublishedProfile { version, profile: Profile::default() });
        members.merge(Member { published, ..Member::new(id(node), MemberState::Active) });
    }
    members
}

impl World {
    fn layout(&self) -> &Layout {
        self.rings[self.newest].layout()
    }

    /// The epoch of the last stable layout that nodes may know.
    pub fn stable_epoch(&self) -> u64 {
        let state = self.layout().state();
        state.former.as_ref().unwrap_or(&state.epoch).number
    }

    /// Whether a layout change has replaced a force-removed node.
    pub fn is_replaced(&self, node: usize) -> bool {
        self.layout().view().phase == Phase::Stable && self.layout().member(id(node)).is_none()
    }

    /// Commits a change from the newest layout, which is stable, to these owners. No node knows of the change yet.
    pub fn commit(&mut self, owners: [usize; 3]) {
        let stable = self.layout().state();
        let mut epoch = stable.epoch.clone();
        epoch.number += 1;
        epoch.owners = vec![owners.map(id).into()];
        epoch.members.retain(|member| !self.members.is_lost(member.node));
        let commit = EpochRecord {
            epoch: epoch.number,
            committed_ms: 0,
            through: id(0),
            moved: 1,
            events: Vec::new(),
            replication: Vec::new(),
        };
        epoch.history.push(commit);
        let announced = stable.next(epoch);
        for phase in std::iter::successors(Some(Phase::Announced), |phase| phase.next()) {
            self.rings.push(ring_of(announced.clone().in_phase(phase), 3));
        }
    }

    /// Commits a change in which the last nodes replace the force-removed owners.
    pub fn commit_replacements(&mut self) {
        let left = Vec::from_iter((0..5).filter(|node| !self.members.is_lost(id(*node))));
        self.commit([left[0], left[1], left[2]]);
    }

    fn has_lost_a_member(&self) -> bool {
        (0..5).any(|node| self.members.is_lost(id(node)))
    }

    /// Cancels the open change. Returns false if there is none, or if it is too late.
    pub fn cancel(&mut self) -> bool {
        let Ok(Some(epoch)) = self.rings[self.newest].cancellation(self.layout().view().epoch) else {
            return false;
        };
        let cancelled = ring_of(self.layout().state().next(epoch), 3);
        self.newest += 1;
        self.rings.truncate(self.newest);
        self.rings.push(cancelled);
        true
    }

    /// Cancels the open change, before or after its transfers, and commits the next one.
    pub fn cancel_at_random(&mut self) {
        if self.layout().view().phase == Phase::Copying && self.dice.one_in(2) {
            self.transfer_at_random(3);
        }
        if !self.cancel() {
            return;
        }
        self.tell_some_nodes();
        if self.has_lost_a_member() {
            self.commit_replacements();
        } else {
            let owners = *self.dice.pick(&NEW_OWNERS);
            self.commit(owners);
        }
    }

    /// `cartwheel cluster remove`, without `--accept-data-loss`. The node runs on, but reaches no peer again.
    pub fn force_remove(&mut self, node: usize) -> Result<(), StageError> {
        let rebuilding = Vec::from_iter((0..5).filter(|node| self.nodes[*node].is_rebuilding).map(id));
        self.rings[self.newest].check_plain_removal(&self.members, id(node), &rebuilding)?;
        self.members.force_remove([id(node)]);
        self.isolate(node);
        Ok(())
    }

    /// Tries to force-remove one more owner, until the change that replaces the removed owners is committed.
    pub fn force_remove_at_random(&mut self, node: usize) {
        if self.rings.len() == 1 {
            _ = self.force_remove(node);
        }
    }

    /// Begins the next phase, and tells some nodes of it.
    pub fn change_layout(&mut self) {
        if self.rings.len() == 1 && self.has_lost_a_member() {
            self.commit_replacements();
        }
        let is_copying = self.layout().view().phase == Phase::Copying;
        if self.newest + 1 < self.rings.len() && (!is_copying || (3..5).all(|node| self.transfer_at_random(node))) {
            self.newest += 1;
        }
        self.tell_some_nodes();
    }

    fn tell_some_nodes(&mut self) {
        for node in 0..5 {
            if node >= 3 || self.dice.one_in(if node == self.laggard { 30 } else { 2 }) {
                self.tell(node);
            }
        }
    }

    /// Lets a node follow the newest layout.
    pub fn tell(&mut self, node: usize) {
        if !self.members.is_lost(id(node)) {
            self.nodes[node].view = self.newest;
        }
    }

    /// Returns whether the transfer is complete.
    fn transfer_at_random(&mut self, node: usize) -> bool {
        if !self.votes(node) {
            return true;
        }
        let lacks_writes = |source: &usize| self.nodes[*source].is_rebuilding || self.members.is_lost(id(*source));
        let silent = (0..3).find(lacks_writes).unwrap_or(self.laggard);
        let is_complete = self.transfer(node, silent);
        // The new owner misses the next writes.
        let until = self.now_us + self.dice.below(1_000_000);
        for from_old_owner in &mut self.held_us[..3] {
            from_old_owner[node] = until;
        }
        is_complete
    }

    /// Transfers the slice from the old owners but one. Returns whether the transfer is complete.
    pub fn transfer(&mut self, node: usize, silent: usize) -> bool {
        let sources = Vec::from_iter((0..3).filter(|source| *source != silent));
        for source in &sources {
            self.tell(*source);
        }
        let is_fenced = self.fence(node, FencePurpose::Transfer, Some(silent)).is_some();
        for source in sources {
            self.catch_up(node, source);
        }
        is_fenced
    }
}
