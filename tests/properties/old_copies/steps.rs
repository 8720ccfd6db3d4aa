//! The steps of the model, with the rules that they follow and the violations that they detect.

use super::world::{Descent, Growth, Layout, Outcome, Past, Peer, Process, Store, World};

/// The generations by which a provisional origin outlasts a confirmed origin. The product has eight.
const GRACE: u8 = 1;

/// The last generation and epoch of a search. All of both at once would be millions of states.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    generation: u8,
    epoch: u8,
}

/// Enough epochs for a second attempt to grow, and for a copy to overtake the cluster.
pub const MANY_EPOCHS: Bounds = Bounds { generation: 0, epoch: 6 };

/// One generation more than a copy needs to be outdated, and one layout change.
pub const MANY_GENERATIONS: Bounds = Bounds { generation: GRACE + 3, epoch: 2 };

/// The closing generation of an origin that is never closed.
const NEVER: u8 = u8::MAX;

/// The peer that may lose its disk.
const B: usize = 1;

/// A rule that a search can leave out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// A growth that the only member lacks proves its store outdated.
    GrowthProves,
    /// A confirmed growth is such a proof even if the copy has committed epochs of its own.
    GrowthProvesDespiteCommits,
    /// A store age proves the store of the only member outdated, whatever its generation.
    AgeProves,
    /// The only member counts as such until it has confirmed its growth.
    AloneUntilConfirmed,
    /// The growths are compared again before an exchange.
    CheckAtExchange,
    /// The growths are compared again before a node follows a layout.
    CheckAtFollow,
    /// No peer switches between layouts that have forked.
    KeepForksApart,
    DurableRefusal,
    /// The only member serves no register before it has heard from a seed.
    AwaitSeed,
    /// A vote to confirm a growth explains why the peers have switched reads.
    SpareTheConfirmer,
    SpareAnIncompleteStore,
    /// A rolled-back store is outdated if its provisional origins may be closed.
    GenerationsProve,
    /// An outage makes no store outdated.
    GenerationsNeedARollback,
    ProvisionalOrigins,
    UnknownGeneration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Violation {
    /// An owner has taken a register that a copy has written alone.
    RegisterReplaced,
    /// A node that has kept its disk follows a layout that a copy has committed alone.
    LayoutReplaced,
    /// A slice clock has discarded an acknowledged write.
    WriteDiscarded,
    /// A copy has served a register although it was refused, or has seeds and has met no peer.
    CopyServes,
    /// A store was refused that is no copy.
    NeedlessRefusal,
    /// A copy that has decided alone is still running after a handshake with the cluster.
    CopyStays,
}

#[derive(Clone, Copy, Debug)]
pub enum Step {
    TakeSnapshot,
    Restore,
    WipeX,
    WipeB,
    Restart,
    WriteRegister,
    WriteValue,
    BeginGeneration,
    /// X has not saved the generations that it has heard of, as a node that waits to join.
    ForgetGeneration,
    TellAge,
    CommitCapacity,
    CommitGrowth,
    Cancel,
    Confirm,
    ShakeHands(usize),
    Exchange(usize),
    XFollows(usize),
    FollowX(usize),
    FollowPeer(usize),
}

pub const STEPS: [Step; 24] = {
    use Step::*;
    [
        TakeSnapshot,
        Restore,
        WipeX,
        WipeB,
        Restart,
        WriteRegister,
        WriteValue,
        BeginGeneration,
        ForgetGeneration,
        TellAge,
        CommitCapacity,
        CommitGrowth,
        Cancel,
        Confirm,
        ShakeHands(0),
        ShakeHands(1),
        Exchange(0),
        Exchange(1),
        XFollows(0),
        XFollows(1),
        FollowX(0),
        FollowX(1),
        FollowPeer(0),
        FollowPeer(1),
    ]
};

/// The rules of one search.
#[derive(Clone, Copy, Default)]
pub struct Rules {
    pub without: Option<Rule>,
    /// Whether B may also lose its disk while the copy has a layout in which B is an owner, or the growth is open.
    pub has_combined_faults: bool,
}

/// A world during one step. A step that is not possible changes nothing.
pub struct Turn {
    pub world: World,
    pub rules: Rules,
    pub bounds: Bounds,
}

type Checked = Result<(), Violation>;

impl Turn {
    pub fn take(&mut self, step: Step) -> Checked {
        match step {
            Step::TakeSnapshot if self.world.past == Past::NoSnapshot => {
                self.world.past = Past::Snapshot(self.world.store);
            }
            Step::Restore => self.restore(),
            Step::WipeX => self.wipe_x(),
            Step::WipeB => self.wipe_b(),
            Step::Restart => self.restart(),
            Step::FollowPeer(peer) => return self.follow(peer, self.world.peers[1 - peer].layout),
            _ if self.world.process.has_stopped => {}
            Step::WriteRegister => return self.write_register(),
            Step::WriteValue => self.write_value(),
            Step::BeginGeneration => self.begin_generation(),
            Step::ForgetGeneration if self.world.past == Past::NoSnapshot && self.world.first.has_three => {
                self.world.store.generation = 0;
                self.restart();
            }
            Step::TellAge => self.tell_age(),
            Step::CommitCapacity | Step::CommitGrowth | Step::Cancel => self.commit(step),
            Step::Confirm => self.confirm(),
            Step::ShakeHands(peer) => return self.shake_hands(peer),
            Step::Exchange(peer) if self.world.process.links[peer] => return self.exchange(peer),
            Step::XFollows(peer) if self.world.process.links[peer] => return self.x_follows(peer),
            Step::FollowX(peer) if self.world.process.links[peer] => return self.follow(peer, self.world.store.layout),
            _ => {}
        }
        Ok(())
    }

    fn has(&self, rule: Rule) -> bool {
        self.rules.without != Some(rule)
    }

    fn is_copy(&self) -> bool {
        self.world.past == Past::Restored
    }

    fn is_original(&self) -> bool {
        matches!(self.world.past, Past::NoSnapshot | Past::Snapshot(_))
    }

    /// Whether X commits layouts and registers without a peer.
    fn is_alone(&self) -> bool {
        let store = self.world.store;
        store.is_complete && !store.layout.has_three && !store.has_confirmed
    }

    /// Whether the rules take X for the only member.
    fn counts_as_alone(&self) -> bool {
        let store = self.world.store;
        let is_spared = !store.is_complete && self.has(Rule::SpareAnIncompleteStore)
            || store.has_confirmed && self.has(Rule::SpareTheConfirmer)
            || store.layout.has(Outcome::Open) && !self.has(Rule::AloneUntilConfirmed);
        !store.layout.has_three && !is_spared
    }

    /// The cluster has other owners. A copy that no peer can tell from a restart is a combined fault.
    fn restore(&mut self) {
        let cluster = self.world.peers[0].layout;
        if let Past::Snapshot(snapshot) = self.world.past
            && cluster.has_peers()
            && (snapshot.lacks_age || snapshot.layout.descent(cluster) != Descent::Knows && !snapshot.has_confirmed)
        {
            self.world.past = Past::Restored;
            self.world.store = snapshot;
            self.restart();
        }
    }

    fn wipe_x(&mut self) {
        if self.world.past == Past::NoSnapshot && self.world.peers[0].layout.has_three {
            self.world.past = Past::Wiped;
            self.world.store = Store { layout: self.world.first, lacks_age: true, ..Store::default() };
            self.restart();
        }
    }

    fn wipe_b(&mut self) {
        let cluster = self.world.peers[0].layout;
        // B would transfer the records from a copy of the open growth, as it did before it lost its disk.
        let is_of_the_growth = self.world.store.layout.has(Outcome::Open) && !self.world.store.layout.is_by_copy;
        let is_bearable = self.is_alone() && cluster.has_three && !is_of_the_growth;
        if self.is_copy() && !self.world.peers[B].is_new && (is_bearable || self.rules.has_combined_faults) {
            self.world.peers[B] = Peer { layout: self.world.first, is_new: true };
            self.world.process.links[B] = false;
        }
    }

    fn restart(&mut self) {
        let store = self.world.store;
        let began_in = store.is_complete.then_some(store.generation);
        self.world.process = Process { began_in, has_stopped: store.is_refused, ..Process::default() };
    }

    fn write_register(&mut self) -> Checked {
        let has_unheard_seeds = self.world.has_seeds && !self.world.process.has_met_peer;
        if !self.is_copy() || !self.is_alone() || has_unheard_seeds && self.has(Rule::AwaitSeed) {
            return Ok(());
        }
        if has_unheard_seeds || self.world.was_refused {
            return Err(Violation::CopyServes);
        }
        self.world.store.has_register_of_copy = true;
        Ok(())
    }

    /// The empty store of a sole founder serves no client before it has the cluster's layout.
    fn write_value(&mut self) {
        let World { store, process, .. } = self.world;
        let may_be_discarded = !self.is_original() && self.bounds.generation > 0;
        if !may_be_discarded || store.own_write.is_some() || !store.is_complete && !store.layout.has_three {
            return;
        }
        self.world.store.own_write = Some(match process.began_in {
            _ if process.has_heard_generation => store.generation,
            Some(_) if self.has(Rule::ProvisionalOrigins) => store.generation + GRACE,
            None if self.has(Rule::UnknownGeneration) => NEVER,
            _ => store.generation,
        });
    }

    /// Closing a generation needs all members, so only the original store or a copy that is alone closes one.
    fn begin_generation(&mut self) {
        let current = if self.is_original() { self.world.generation } else { self.world.store.generation };
        let is_possible = self.is_original() || self.is_alone() && !self.world.store.layout.has_peers();
        if !is_possible || current == self.bounds.generation {
            return;
        }
        self.world.store.generation = current + 1;
        self.world.store.closed_before = current;
        if self.is_original() {
            self.world.generation = current + 1;
            self.tell_age();
        }
    }

    fn tell_age(&mut self) {
        if let Past::Snapshot(snapshot) = &mut self.world.past
            && self.world.store.layout.has_peers()
        {
            snapshot.lacks_age = true;
        }
    }

    fn commit(&mut self, step: Step) {
        let mut next = self.world.store.layout;
        if !self.is_alone()
            || next.epoch == self.bounds.epoch
            || next.has(Outcome::Open) != matches!(step, Step::Cancel)
        {
            return;
        }
        next.epoch += 1;
        next.is_by_copy = self.is_copy();
        match step {
            Step::Cancel => next = next.ended_as(Outcome::Cancelled),
            Step::CommitGrowth if next.growths[1].is_some() => return,
            Step::CommitGrowth => {
                let growth = Growth { epoch: next.epoch, is_by_copy: self.is_copy(), outcome: Outcome::Open };
                next.growths = [Some(growth), next.growths[0]];
            }
            _ if self.is_original() => return,
            _ => {}
        }
        self.world.store.layout = next;
        if self.is_original() {
            self.world.peers = [Peer { layout: next, is_new: false }; 2];
        }
    }

    /// The peers switch reads, and X follows them later.
    fn confirm(&mut self) {
        let layout = self.world.store.layout;
        if self.is_original() && layout.has(Outcome::Open) {
            self.world.store.has_confirmed = true;
            self.world.peers = [Peer { layout: layout.ended_as(Outcome::Confirmed), is_new: false }; 2];
        }
    }

    fn refuse(&mut self) -> Checked {
        if !self.is_copy() {
            return Err(Violation::NeedlessRefusal);
        }
        self.world.was_refused = true;
        if self.has(Rule::DurableRefusal) {
            self.world.store = Store { is_refused: true, ..Store::default() };
        }
        self.world.process = Process { has_stopped: true, ..Process::default() };
        Ok(())
    }

    /// Returns whether X may go on with a peer that has this layout.
    fn check_growth(&mut self, other: Layout) -> Result<bool, Violation> {
        let descent = self.world.store.layout.descent(other);
        let is_proof = match descent {
            Descent::Knows => false,
            Descent::Precedes => self.has(Rule::GrowthProves),
            Descent::Forked => other.has(Outcome::Confirmed) && self.has(Rule::GrowthProvesDespiteCommits),
        };
        if is_proof && self.counts_as_alone() {
            self.refuse()?;
            return Ok(false);
        }
        Ok(descent != Descent::Forked)
    }

    fn shake_hands(&mut self, at: usize) -> Checked {
        let peer = self.world.peers[at];
        if !self.check_growth(peer.layout)? {
            let stays = !self.world.process.has_stopped && peer.layout.has_three;
            return if stays { Err(Violation::CopyStays) } else { Ok(()) };
        }
        if peer.layout.descent(self.world.store.layout) == Descent::Forked {
            return Ok(());
        }
        let is_rolled_back = self.world.store.lacks_age && !peer.is_new;
        if is_rolled_back && self.counts_as_alone() && self.has(Rule::AgeProves) {
            return self.refuse();
        }
        let began_in = self.world.process.began_in;
        let may_be_closed = began_in.is_some_and(|began_in| began_in + GRACE < self.world.generation.saturating_sub(1));
        let is_suspect = is_rolled_back || !self.has(Rule::GenerationsNeedARollback);
        if may_be_closed && is_suspect && self.has(Rule::GenerationsProve) {
            return self.refuse();
        }
        if is_rolled_back {
            self.world.store.lacks_age = false;
            self.world.store.is_complete = false;
        }
        // A new peer may have heard the generation from the other peer.
        self.world.store.generation = self.world.store.generation.max(self.world.generation);
        self.world.process.has_heard_generation |= !peer.is_new;
        self.world.process.has_met_peer = true;
        self.world.process.links[at] = true;
        Ok(())
    }

    /// A peer pulls the records and the slice clock of X.
    fn exchange(&mut self, at: usize) -> Checked {
        let layout = self.world.peers[at].layout;
        if !layout.has_peers() || layout.is_by_copy {
            return Ok(());
        }
        if self.has(Rule::CheckAtExchange) && !self.check_growth(layout)? {
            return Ok(());
        }
        let store = self.world.store;
        if !store.layout.has_peers() {
            return Ok(());
        }
        if store.has_register_of_copy {
            return Err(Violation::RegisterReplaced);
        }
        let closed_before = self.world.generation.saturating_sub(1);
        if store.own_write.is_some_and(|closes_with| closes_with < closed_before) || store.closed_before > closed_before
        {
            return Err(Violation::WriteDiscarded);
        }
        self.world.store.own_write = None;
        Ok(())
    }

    fn x_follows(&mut self, at: usize) -> Checked {
        let (own, next) = (self.world.store.layout, self.world.peers[at].layout);
        if !next.is_newer_than(own) || self.is_fork(own, next) {
            return Ok(());
        }
        if !self.has(Rule::CheckAtFollow) || self.check_growth(next)? {
            self.world.store.layout = next;
        }
        Ok(())
    }

    fn follow(&mut self, at: usize, next: Layout) -> Checked {
        let peer = self.world.peers[at];
        if !next.is_newer_than(peer.layout) || self.is_fork(peer.layout, next) {
            return Ok(());
        }
        if next.is_by_copy && !peer.is_new {
            return Err(Violation::LayoutReplaced);
        }
        self.world.peers[at].layout = next;
        Ok(())
    }

    fn is_fork(&self, one: Layout, other: Layout) -> bool {
        self.has(Rule::KeepForksApart) && [one.descent(other), other.descent(one)].contains(&Descent::Forked)
    }
}
