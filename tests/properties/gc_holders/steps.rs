//! The steps of the model, with the rules that they follow.

use std::iter;

use super::world::{A, D, E, F, Goal, NODES, Node, NodeSet, Phase, Round, Scope, View, Waiting, World};

/// The GC rounds that close an origin or a generation.
const CLOSING_ROUNDS: u8 = 3;

/// A rule that a search can leave out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// A node that has left the list is a holder until its release.
    FormerHolders,
    /// A layout takes over the former holders of its predecessor.
    CarryFormerHolders,
    /// A node releases an epoch only after its requests from earlier views have ended.
    ReleaseAfterRequests,
    FreshOriginAtRelease,
    /// An owner ignores the release of an epoch that the owner has not adopted.
    IgnoreLaterReleases,
    /// A node outside the list refuses a replica write, unless the sender has a newer view.
    RefuseOutsideList,
    /// A node that is only in the new list still refuses such writes in the phase `announced`.
    RefuseWhileAnnounced,
    /// If the list gets a node, the phase `announced` ends only after a node of the old list has adopted the epoch.
    AnnounceToOldList,
    /// A reply counts only if the peer has the view of the owner.
    EqualViews,
    /// The asking step ends when the current holders have replied, not the holders at its beginning.
    CurrentHolders,
    /// A GC round asks the holders, not all members.
    OnlyHolders,
    /// An origin that another slice waits for is closed only if both slices have the same holders.
    SameHolders,
    /// The holders are compared at the end of each asking step, not just before and after the three GC rounds.
    SameHoldersInEachRound,
    /// A generation is closed only if every member has gossiped that it has left the generation.
    GenerationGossip,
    /// That gossip must precede the three GC rounds.
    GossipBeforeRounds,
}

#[derive(Clone, Copy, Debug)]
pub enum Step {
    /// The cluster commits the next epoch, or ends a phase.
    Advance,
    /// The cluster cancels the open change, if the next epoch of the scope has the old list.
    Cancel,
    Adopt(Node, View),
    Release(Node),
    HearRelease(Node),
    /// D coordinates the write.
    Coordinate,
    /// D coordinates a write in the other slice, where a record then waits for the origin.
    CoordinateInOtherSlice,
    /// D gets the twin from a coordinator with this view. The coordinator loses its own copy in a power cut.
    Receive(View),
    HandOff,
    /// D draws a fresh origin, or enters a later generation.
    Renew,
    HearGeneration,
    EndAging,
    Ask(Node),
    EndAsking,
    EndExchanges,
}

impl Step {
    /// All steps that can matter in a scope.
    pub fn all(scope: Scope) -> Vec<Self> {
        use Step::*;
        let views = || iter::successors(Some(View::FIRST), |&view| (view < scope.last_view()).then(|| view.next()));
        let mut steps = vec![Advance, Cancel, Coordinate, HandOff, EndAging, EndAsking, EndExchanges];
        for node in NODES.into_iter().filter(|&node| scope.lists.iter().any(|list| list.has(node))) {
            steps.extend(views().skip(1).map(|view| Adopt(node, view)));
            if node != A {
                steps.extend([Release(node), HearRelease(node), Ask(node)]);
            }
        }
        match scope.goal {
            Goal::Purge => steps.extend(views().filter(|&view| scope.writers(view).has(D)).map(Receive)),
            Goal::CloseOrigin { .. } => steps.extend([CoordinateInOtherSlice, Renew]),
            Goal::CloseGeneration => steps.extend([Renew, HearGeneration]),
        }
        steps
    }
}

/// The rules of one search.
#[derive(Clone, Copy, Default)]
pub struct Rules {
    pub without: Option<Rule>,
    /// Whether D draws a fresh origin after each handoff (rule 1). The other rules must not depend on that.
    pub renews_origin_at_handoff: bool,
}

/// A world during one step. A step that is not possible changes nothing.
pub struct Turn<'a> {
    pub world: World,
    pub rules: Rules,
    pub scope: Scope<'a>,
}

impl Turn<'_> {
    /// Returns false if the step is not possible.
    pub fn take(&mut self, step: Step) -> bool {
        let world = &self.world;
        match step {
            Step::Advance if self.may_advance() => self.advance(),
            Step::Cancel if self.may_cancel() => self.cancel(),
            Step::Adopt(node, view) if view.is_after(world.views[node]) && world.has_reached(view) => {
                self.adopt(node, view)
            }
            Step::Release(node) if self.may_release(node) => self.release(node),
            Step::HearRelease(node) if world.heard[node] < world.released[node] => {
                self.world.heard[node] = world.released[node]
            }
            Step::Coordinate if world.is_source_live && (world.has_old_request || self.is_writer(D)) => {
                self.coordinate()
            }
            Step::CoordinateInOtherSlice if self.may_wait_in_other_slice() => {
                self.world.waiting = Some(Waiting::OtherSlice)
            }
            Step::Receive(sender) if world.is_source_live && self.stores_from(sender) => self.world.has_write = true,
            Step::HandOff if world.has_write => self.hand_off(),
            Step::Renew if world.is_source_live => self.renew(),
            Step::HearGeneration if !world.is_source_live => self.world.has_heard_generation = true,
            Step::EndAging if world.round == Round::Aging && self.counts_rounds() => self.end_aging(),
            Step::Ask(node) => return self.ask(node),
            Step::EndAsking if self.has_asked_all() => self.end_asking(),
            Step::EndExchanges if world.round == Round::Exchanging => self.end_exchanges(),
            _ => return false,
        }
        true
    }

    /// The holders of the slice, as A computes them in a view.
    pub fn holders(&self, view: View) -> NodeSet {
        let mut holders = self.scope.both_lists(view);
        for node in [D, E, F] {
            let (left_in, released) = (self.world.left_in[view.epoch as usize][node], self.world.heard[node]);
            let is_ignored = released > view.epoch && self.has(Rule::IgnoreLaterReleases);
            if left_in > 0 && (released < left_in || is_ignored) {
                holders = holders.with(node);
            }
        }
        holders
    }

    fn has(&self, rule: Rule) -> bool {
        self.rules.without != Some(rule)
    }

    fn is_writer(&self, node: Node) -> bool {
        self.scope.writers(self.world.views[node]).has(node)
    }

    fn may_advance(&self) -> bool {
        let View { epoch, phase } = self.world.newest;
        if phase != Phase::Announced {
            return self.world.newest != self.scope.last_view();
        }
        let old_list = self.scope.list(epoch - 1);
        let is_known = NODES.into_iter().any(|node| old_list.has(node) && self.world.views[node].epoch == epoch);
        is_known || old_list.has_all(self.scope.list(epoch)) || !self.has(Rule::AnnounceToOldList)
    }

    fn advance(&mut self) {
        self.world.newest = self.world.newest.next();
        if self.world.newest.phase == Phase::Announced {
            self.record_former_holders();
        }
    }

    fn may_cancel(&self) -> bool {
        let View { epoch, phase } = self.world.newest;
        phase != Phase::Stable
            && epoch < self.scope.last_view().epoch
            && self.world.cancelled_in.is_none()
            && self.scope.list(epoch + 1) == self.scope.list(epoch - 1)
    }

    fn cancel(&mut self) {
        self.world.cancelled_in = Some(self.world.newest);
        self.world.newest = View::stable(self.world.newest.epoch + 1);
        self.record_former_holders();
    }

    /// The node that commits an epoch has heard of all releases, and so drops as many former holders as it may.
    fn record_former_holders(&mut self) {
        if !self.has(Rule::FormerHolders) {
            return;
        }
        let epoch = self.world.newest.epoch;
        for node in NODES {
            let earlier = self.world.left_in[epoch as usize - 1][node];
            if self.scope.leaves_in(node, epoch) {
                self.world.left_in[epoch as usize][node] = epoch;
            } else if self.world.released[node] < earlier && self.has(Rule::CarryFormerHolders) {
                self.world.left_in[epoch as usize][node] = earlier;
            }
        }
    }

    fn adopt(&mut self, node: Node, view: View) {
        self.world.has_old_request |= node == D && self.is_writer(D);
        self.world.views[node] = view;
    }

    /// The release of a node that has never left the list counts for nothing, and is left out.
    fn may_release(&self, node: Node) -> bool {
        let View { epoch, phase } = self.world.views[node];
        matches!(phase, Phase::Stable)
            && self.world.released[node] < epoch
            && (node != D || !self.world.has_write || self.is_writer(D))
            && (2..=epoch).any(|epoch| self.scope.leaves_in(node, epoch))
    }

    fn release(&mut self, node: Node) {
        self.world.released[node] = self.world.views[node].epoch;
        if node == D && self.has(Rule::ReleaseAfterRequests) {
            self.world.has_old_request = false;
        }
        if node == D && self.has(Rule::FreshOriginAtRelease) {
            self.draw_origin();
        }
    }

    /// The model follows the origin that a record waits for, so D may draw any number of origins before that one.
    fn draw_origin(&mut self) {
        if self.world.waiting.is_some() {
            self.world.is_source_live = false;
        }
    }

    fn renew(&mut self) {
        match self.scope.goal {
            Goal::CloseGeneration => self.world.is_source_live = false,
            _ => self.draw_origin(),
        }
    }

    fn coordinate(&mut self) {
        self.world.has_write = true;
        if matches!(self.scope.goal, Goal::CloseOrigin { .. }) {
            self.world.waiting.get_or_insert(Waiting::ThisSlice);
        }
    }

    fn may_wait_in_other_slice(&self) -> bool {
        let is_compared = self.has(Rule::SameHolders) && !self.has(Rule::SameHoldersInEachRound);
        self.world.waiting.is_none() && (!is_compared || self.has_same_holders())
    }

    fn has_same_holders(&self) -> bool {
        self.scope.goal == Goal::CloseOrigin { other_holders: self.holders(self.world.views[A]) }
    }

    /// Whether the origin must stay open in this slice, because only a slice with other holders waits for it.
    fn is_foreign_origin(&self) -> bool {
        self.world.waiting == Some(Waiting::OtherSlice) && self.has(Rule::SameHolders) && !self.has_same_holders()
    }

    fn stores_from(&self, sender: View) -> bool {
        let own = self.world.views[D];
        let is_listed = self.is_writer(D) || !self.has(Rule::RefuseWhileAnnounced) && self.scope.both_lists(own).has(D);
        self.world.has_reached(sender) && (is_listed || sender.is_after(own) || !self.has(Rule::RefuseOutsideList))
    }

    fn hand_off(&mut self) {
        self.world.has_write = false;
        if self.rules.renews_origin_at_handoff {
            self.draw_origin();
        }
    }

    /// Whether a GC round counts towards the goal. The model leaves out the other rounds.
    fn counts_rounds(&self) -> bool {
        match self.scope.goal {
            Goal::Purge => true,
            Goal::CloseOrigin { .. } => self.world.waiting.is_some(),
            Goal::CloseGeneration => {
                self.world.has_heard_generation
                    || !self.has(Rule::GenerationGossip)
                    || !self.has(Rule::GossipBeforeRounds)
            }
        }
    }

    fn end_aging(&mut self) {
        if self.scope.goal == Goal::Purge {
            self.world.is_source_live = false;
        }
        let fixed = (!self.has(Rule::CurrentHolders)).then(|| self.holders(self.world.views[A]));
        self.world.round = Round::Asking { asked: NodeSet::default().with(A), fixed };
    }

    fn nodes_to_ask(&self, fixed: Option<NodeSet>) -> NodeSet {
        match fixed {
            Some(nodes) => nodes,
            None if self.has(Rule::OnlyHolders) => self.holders(self.world.views[A]),
            None => NodeSet::ALL,
        }
    }

    fn ask(&mut self, node: Node) -> bool {
        let Round::Asking { asked, fixed } = self.world.round else {
            return false;
        };
        let counts = self.world.views[node] == self.world.views[A] || !self.has(Rule::EqualViews);
        if asked.has(node) || !counts || !self.nodes_to_ask(fixed).has(node) {
            return false;
        }
        if node == D && (self.world.has_write || self.world.is_source_live) {
            self.start_over();
        } else {
            self.world.round = Round::Asking { asked: asked.with(node), fixed };
        }
        true
    }

    fn start_over(&mut self) {
        self.world.round = Round::Aging;
        self.world.passed = 0;
    }

    fn has_asked_all(&self) -> bool {
        matches!(self.world.round, Round::Asking { asked, fixed } if asked.has_all(self.nodes_to_ask(fixed)))
    }

    fn end_asking(&mut self) {
        self.world.round = Round::Exchanging;
        if self.has(Rule::SameHoldersInEachRound) && self.is_foreign_origin() {
            self.start_over();
        }
    }

    fn end_exchanges(&mut self) {
        let lacks_gossip = self.scope.goal == Goal::CloseGeneration && !self.world.has_heard_generation;
        if self.scope.goal != Goal::Purge && self.world.passed + 1 < CLOSING_ROUNDS {
            self.world.round = Round::Aging;
            self.world.passed += 1;
        } else if lacks_gossip && self.has(Rule::GenerationGossip)
            || !self.has(Rule::SameHoldersInEachRound) && self.is_foreign_origin()
        {
            self.start_over();
        } else {
            self.world.round = Round::Done;
        }
    }
}
