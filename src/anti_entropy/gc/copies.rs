//! Whether a store is an old copy that must not join its cluster (REPLICATION.md, "Slice clocks and GC", rule d).
//!
//! No store can tell by itself that it is an old copy, so it serves clients until a peer proves the rollback. Most
//! copies are then rebuilt. **A copy is outdated if the cluster can't merge what the copy may have done meanwhile**:
//!
//! | the copy | may have | a peer proves the rollback by |
//! |---|---|---|
//! | is the only member of its layout | chosen registers and layouts, and closed generations | a growth, or a store age |
//! | is the only owner of registers (n = 1) | chosen registers that have moved to another node | a store age |
//! | is ten generations behind | written under origins that are closed | a store age |
//!
//! `tests/properties/old_copies/` is an exhaustive model of these rules.

use std::collections::BTreeSet;

use super::closable_before;
use crate::anti_entropy::transfer::StoreState;
use crate::failpoints::{self, PlantedBug};
use crate::message::hello::RebuildState;
use crate::node::NodeId;
use crate::ring::layout::{Descent, Growth, GrowthOutcome, LayoutState};
use crate::store::StoreAge;
use crate::version::{Generation, GenerationTag};

/// What the peers have confirmed of a store since the start of its node.
#[derive(Debug)]
pub struct CopyCheck {
    node: NodeId,
    start: Start,
    /// Whether a complete store has reported its generation since the start.
    has_heard_generation: bool,
    /// The last epoch on whose layout change this node has voted, with the outcome that it has voted for.
    change_vote: Option<(u64, GrowthOutcome)>,
    /// The seeds that the only member of a layout waits for. Empty once any peer has shaken hands.
    awaited_seeds: BTreeSet<String>,
    /// The node runs until its refusal is saved, and must join no other peer meanwhile.
    outdated: Option<OutdatedStore>,
}

/// The store at the start of its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Start {
    /// The store was incomplete, so it had no generation of its own.
    Incomplete,
    /// The store was complete and had this generation. It may be an old copy.
    Unverified(Generation),
    /// The store was complete, and a peer that remembers it has found no rollback.
    Verified,
}

/// The part of a peer's handshake that tells whether the own store is an old copy.
#[derive(Clone, Debug)]
pub struct Greeting {
    /// Whether the peer's store may lack writes.
    pub state: RebuildState,
    /// The newest generation that the peer knows.
    pub generation: Generation,
    /// The last age of the own store that the peer has seen.
    pub remembered: Option<StoreAge>,
    /// The last growth in the peer's layout.
    pub growth: Option<Growth>,
}

/// Why a node must not exchange records or layouts with a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CopyError {
    /// The node has to stop permanently.
    #[error(transparent)]
    Outdated(#[from] OutdatedStore),
    /// Both nodes keep running: neither can tell which layout the operator wants.
    #[error(
        "the layout of {node} lacks its peer's change from a single node to epoch {epoch}, so one of the two layouts comes from an old copy of that single node. Rebuild the nodes that follow the copy from empty directories (\"An outdated copy\" in RECOVERY.md)"
    )]
    Forked { node: NodeId, epoch: u64 },
}

/// A rolled-back store whose return could discard or replace acknowledged writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the data directory of {node} is an outdated copy: {proof}. Keep the directory: if the other nodes have the data, rebuild {node} from an empty directory and salvage the copy, or else reidentify the copy (\"An outdated copy\" in RECOVERY.md)"
)]
pub struct OutdatedStore {
    node: NodeId,
    proof: Proof,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
enum Proof {
    #[error("it is the only member of its layout, and the cluster has got other members in epoch {epoch}")]
    Growth { epoch: u64 },
    #[error("it is the only member of its layout, and a peer remembers a later state of its store")]
    Age,
    #[error("a linearizable bucket has n = 1, and a peer remembers a later state of its store")]
    OnlyOwner,
    #[error("it has generation {}, and a peer has generation {}", stored.0, current.0)]
    Generations { stored: Generation, current: Generation },
}

impl CopyCheck {
    /// `store` and `layout` are those on the node's disk. `seeds` are the configured seeds, without the node's own address.
    pub fn new(node: NodeId, store: &StoreState, layout: &LayoutState, mut seeds: BTreeSet<String>) -> Self {
        if layout.only_member() != Some(node) {
            seeds.clear();
        }
        if failpoints::is_planted(PlantedBug::ServeBeforeASeedReplies) {
            seeds.clear();
        }
        Self {
            node,
            start: if store.is_complete { Start::Unverified(store.generation) } else { Start::Incomplete },
            has_heard_generation: false,
            change_vote: None,
            awaited_seeds: seeds,
            outdated: None,
        }
    }

    /// The generation of new origins. Until a peer confirms it, the cluster may have closed the `stored` generation.
    pub fn generation(&self, stored: Generation) -> GenerationTag {
        match self.start {
            _ if self.has_heard_generation => stored.into(),
            Start::Incomplete => GenerationTag::UNKNOWN,
            Start::Unverified(_) | Start::Verified => stored.provisional(),
        }
    }

    /// Notes that a peer has reported its generation. The report counts only if the peer's store is complete.
    pub fn hear_generation(&mut self, state: RebuildState) {
        self.has_heard_generation |= state == RebuildState::Complete;
    }

    /// Notes the node's vote to confirm or cancel the layout change of an epoch. Its peers may follow that outcome first.
    pub fn set_change_vote(&mut self, epoch: u64, outcome: GrowthOutcome) {
        self.change_vote = Some((epoch, outcome));
    }

    /// Whether this node, the only member of its stored layout, has yet to hear from a seed. Until then it serves no
    /// register: its store may be a copy from before the cluster has grown.
    pub fn awaits_seed(&self) -> bool {
        !self.awaited_seeds.is_empty()
    }

    /// Stops waiting for a seed whose address has turned out to be this node's own.
    pub fn note_own_seed(&mut self, address: &str) {
        self.awaited_seeds.remove(address);
    }

    /// Checks a peer's handshake. Call this before [`StoreState::check`], which records a rollback.
    pub fn meet(&mut self, store: &StoreState, layout: &LayoutState, peer: &Greeting) -> Result<(), CopyError> {
        self.check_growth(store, layout, peer.growth.as_ref())?;
        if let Some(remembered) = peer.remembered {
            let is_rolled_back = store.clone().check(remembered);
            if is_rolled_back {
                self.check_rollback(store, layout, peer.generation)?;
            } else if self.start != Start::Incomplete {
                self.start = Start::Verified;
            }
        }
        self.awaited_seeds.clear();
        Ok(())
    }

    /// Checks the last growth of a peer's layout. Only the store of the only member can choose or confirm a growth, so
    /// a growth that this store lacks proves the rollback, also if the peer has never met the store.
    pub fn check_growth(
        &mut self,
        store: &StoreState,
        layout: &LayoutState,
        growth: Option<&Growth>,
    ) -> Result<(), CopyError> {
        if let Some(outdated) = self.outdated {
            return Err(outdated.into());
        }
        let Some(growth) = growth else {
            return Ok(());
        };
        let descent = layout.descent(growth);
        let is_proof = match descent {
            Descent::Knows => false,
            Descent::Precedes => self.change_vote != Some((growth.epoch, growth.outcome)),
            // An old copy can begin a growth by itself, but it can't complete one. Split halves stop neither side.
            Descent::Forked => {
                growth.outcome == GrowthOutcome::Confirmed && layout.epoch.lineage.ends_for(&growth.lineage)
            }
        };
        if is_proof && self.decides_alone(store, layout) {
            self.refuse(Proof::Growth { epoch: growth.epoch })?;
        }
        if descent == Descent::Forked {
            return Err(CopyError::Forked { node: self.node, epoch: growth.epoch });
        }
        Ok(())
    }

    /// Refuses a rolled-back store that is the only member of its layout, may be the only owner of registers, or is too
    /// many generations behind `current`, the peer's generation. The module's table says why.
    fn check_rollback(
        &mut self,
        store: &StoreState,
        layout: &LayoutState,
        current: Generation,
    ) -> Result<(), OutdatedStore> {
        if self.decides_alone(store, layout) {
            return self.refuse(Proof::Age);
        }
        if store.is_complete && layout.has_unreplicated_registers() {
            return self.refuse(Proof::OnlyOwner);
        }
        if let Start::Unverified(stored) = self.start
            && stored.provisional().closes_with() < closable_before(current)
        {
            return self.refuse(Proof::Generations { stored, current });
        }
        Ok(())
    }

    /// Whether this node is the only member of its layout, and has not voted to confirm an open growth. An incomplete
    /// store has decided nothing: the empty store of a sole founder waits for the cluster's layout.
    fn decides_alone(&self, store: &StoreState, layout: &LayoutState) -> bool {
        if failpoints::is_planted(PlantedBug::AdmitTheCopyOfASingleNode) {
            return false;
        }
        let has_handed_over =
            self.change_vote == Some((layout.epoch.number, GrowthOutcome::Confirmed)) && layout.has_open_growth();
        store.is_complete && layout.only_member() == Some(self.node) && !has_handed_over
    }

    fn refuse(&mut self, proof: Proof) -> Result<(), OutdatedStore> {
        if failpoints::is_planted(PlantedBug::AdmitAnOutdatedStore) {
            return Ok(());
        }
        let outdated = OutdatedStore { node: self.node, proof };
        self.outdated = Some(outdated);
        Err(outdated)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bucket::Bucket;
    use crate::node::{IncarnationId, StoreId};
    use crate::ring::layout::Phase;
    use crate::ring::layout::growth::tests::{announced, cancelled, changed, founded};
    use crate::version::ConflictRule::{Linearizable, Lww};

    const NODE: NodeId = NodeId(1);

    struct Node {
        check: CopyCheck,
        store: StoreState,
        layout: LayoutState,
    }

    fn store(id: u64) -> StoreState {
        StoreState::default().started(StoreId(id), IncarnationId(1))
    }

    /// Node 1 with the store 1 and one seed. A store without a generation is incomplete.
    fn started(layout: &LayoutState, generation: Option<u16>) -> Node {
        let mut store = store(1);
        store.is_complete = generation.is_some();
        store.generation = Generation(generation.unwrap_or(0));
        let check = CopyCheck::new(NODE, &store, layout, BTreeSet::from(["db-2:7400".to_owned()]));
        Node { check, store, layout: layout.clone() }
    }

    impl Node {
        fn meet(&mut self, layout: &LayoutState, generation: u16, remembered: Option<u64>) -> Result<(), CopyError> {
            let peer = Greeting {
                state: RebuildState::Complete,
                generation: Generation(generation),
                remembered: remembered.and_then(|id| store(id).age()),
                growth: layout.last_growth(),
            };
            self.check.meet(&self.store, &self.layout, &peer)
        }

        fn is_refused(&mut self, layout: &LayoutState, generation: u16, remembered: Option<u64>) -> bool {
            matches!(self.meet(layout, generation, remembered), Err(CopyError::Outdated(_)))
        }
    }

    #[test]
    fn only_a_peer_with_a_complete_store_confirms_the_generation() {
        for (generation, tag) in [(Some(3), Generation(4).provisional()), (None, GenerationTag::UNKNOWN)] {
            let mut check = started(&founded(&[1, 2, 3]), generation).check;
            check.hear_generation(RebuildState::Partial);
            assert_eq!(check.generation(Generation(4)), tag);
            check.hear_generation(RebuildState::Complete);
            assert_eq!(check.generation(Generation(4)), Generation(4).into());
        }
    }

    #[test]
    fn one_of_several_members_is_outdated_only_if_it_was_rolled_back_by_ten_generations() {
        let layout = founded(&[1, 2, 3]);
        assert!(started(&layout, Some(3)).is_refused(&layout, 13, Some(2)));
        assert!(!started(&layout, Some(3)).is_refused(&layout, 12, Some(2)));
        assert!(!started(&layout, Some(3)).is_refused(&layout, 13, Some(1)));
        assert!(!started(&layout, None).is_refused(&layout, 13, Some(2)), "an empty store uses the unknown generation");
    }

    #[test]
    fn a_rolled_back_store_is_outdated_if_it_is_the_only_owner_of_registers() {
        for (n, conflict, is_refused) in [(1, Linearizable, true), (2, Linearizable, false), (1, Lww, false)] {
            let mut layout = founded(&[1, 2, 3]);
            layout.epoch.metadata.buckets.push(Bucket { conflict, ..Bucket::default_bucket(n) });
            assert_eq!(started(&layout, Some(0)).is_refused(&layout, 0, Some(2)), is_refused);
            assert!(!started(&layout, None).is_refused(&layout, 0, Some(2)), "its disk is new");
        }
    }

    #[test]
    fn only_a_peer_that_remembers_the_store_ends_the_check_of_its_generation() {
        let layout = founded(&[1, 2, 3]);
        for (first_remembers, is_refused) in [(None, true), (Some(1), false)] {
            let mut node = started(&layout, Some(3));
            assert_eq!(node.meet(&layout, 13, first_remembers), Ok(()));
            assert_eq!(node.is_refused(&layout, 13, Some(2)), is_refused);
        }
    }

    #[test]
    fn a_growth_proves_a_copy_of_the_only_member_outdated_whatever_the_copy_has_committed() {
        let single = founded(&[1]);
        let open = announced(&single, &[1, 2, 3], 5);
        let grown = changed(&open.clone().in_phase(Phase::Stable), &[2, 3], 6);
        let resized = changed(&changed(&changed(&single, &[1], 7), &[1], 8), &[1], 9);
        for copy in [&single, &open, &cancelled(&open), &resized, &announced(&single, &[1, 2], 7)] {
            let mut node = started(copy, Some(0));
            assert_eq!(node.meet(&single, 0, None), Ok(()), "a new node proves nothing");
            assert!(node.is_refused(&grown, 0, None), "{copy:?}");
            assert!(node.is_refused(&single, 0, None), "the refusal stays");
        }
        assert!(started(&single, Some(0)).is_refused(&open, 0, None));
        assert!(started(&open, Some(0)).is_refused(&open, 0, Some(2)));
    }

    #[test]
    fn the_only_member_is_admitted_by_the_layouts_that_it_has_chosen() {
        let open = announced(&founded(&[1]), &[1, 2], 5).in_phase(Phase::Copying);
        let grown = open.clone().in_phase(Phase::Stable);
        let mut confirming = started(&open, Some(0));
        confirming.check.set_change_vote(2, GrowthOutcome::Confirmed);
        assert_eq!(confirming.meet(&grown, 0, Some(1)), Ok(()));
        assert_eq!(started(&cancelled(&open), Some(0)).meet(&open, 0, Some(1)), Ok(()));
        assert_eq!(started(&changed(&grown, &[1], 6), Some(0)).meet(&grown, 20, Some(1)), Ok(()));
        assert_eq!(started(&founded(&[1]), None).meet(&grown, 20, Some(2)), Ok(()), "its disk is new");
    }

    #[test]
    fn the_only_member_is_admitted_by_a_cancellation_that_a_peer_has_completed() {
        let open = announced(&founded(&[1]), &[1, 2], 5).in_phase(Phase::Copying);
        let cancelling = || {
            let mut node = started(&open, Some(0));
            node.check.set_change_vote(2, GrowthOutcome::Cancelled);
            node
        };
        assert_eq!(cancelling().meet(&cancelled(&open), 0, Some(1)), Ok(()));
        assert!(cancelling().is_refused(&changed(&cancelled(&open), &[1, 2], 6), 0, None));
    }

    #[test]
    fn a_copy_from_after_the_cluster_has_shrunk_is_outdated_by_the_next_growth() {
        let shrunk = changed(&founded(&[1, 2]), &[1], 5);
        let mut node = started(&shrunk, Some(0));
        node.check.set_change_vote(2, GrowthOutcome::Confirmed);
        assert!(node.is_refused(&changed(&shrunk, &[1, 3], 6), 0, None));
    }

    #[test]
    fn a_fork_stops_no_node_that_may_be_the_cluster() {
        let single = founded(&[1]);
        let grown = changed(&single, &[1, 2], 5);
        let mut split = changed(&single, &[1], 7);
        split.epoch.lineage = split.epoch.lineage.without(&[NodeId(2)], 9);
        let forced = announced(&single, &[1, 3], 7);
        let pairs = [(&grown, &changed(&single, &[1, 4], 7)), (&changed(&grown, &[1], 6), &forced), (&split, &grown)];
        for (own, peer) in pairs {
            assert_eq!(started(own, Some(0)).meet(peer, 0, None), Err(CopyError::Forked { node: NODE, epoch: 2 }));
        }
    }

    #[test]
    fn the_only_member_awaits_a_seed_until_a_peer_replies_or_the_seed_is_the_node_itself() {
        let single = founded(&[1]);
        assert!(!started(&founded(&[1, 2]), Some(0)).check.awaits_seed());
        let [mut met, mut own, mut refused] = [(); 3].map(|()| started(&single, Some(0)));
        met.meet(&single, 0, None).unwrap();
        own.check.note_own_seed("db-2:7400");
        refused.meet(&changed(&single, &[1, 2], 5), 0, None).unwrap_err();
        assert_eq!([met, own, refused].map(|node| node.check.awaits_seed()), [false, false, true]);
    }
}
