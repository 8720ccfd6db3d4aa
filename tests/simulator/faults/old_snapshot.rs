//! One node returns to a snapshot from any earlier moment of the run.
//!
//! The snapshot of a single node is restored after the cluster has grown to three:
//!
//! ```text
//!   growing ─► grown ─► alone: only one client reaches the copy ─► exposed: only the peers do ─► refused, rebuilt
//! ```
//!
//! The copy answers from its old records until a peer reaches it, which nothing can prevent. The recorded clients are
//! therefore kept away from it, and the checkers then allow no trace of the copy's writes and commits.

use std::time::Duration;

use cartwheel::anti_entropy::transfer::StoreState;
use cartwheel::node::NodeId;
use cartwheel::ring::layout::{LayoutState, Phase};
use turmoil::Sim;

use super::snapshot_plan::{FOUNDER, SnapshotPlan, State};
use super::{Fault, FaultInjector, FaultKind};
use crate::clients::{AUDITOR, CLIENT_OF_COPY};
use crate::cluster::name;
use crate::network::LinkFault;
use crate::progress::OldCopy;
use crate::time::{millis, secs};

/// The longest time from the end of all other faults until a peer has reached the copy.
const REFUSAL_TIME: Duration = secs(15);

impl FaultInjector {
    /// Takes the next step with the snapshot of the run, if one is due.
    pub(super) fn act_on_snapshot(&mut self, sim: &mut Sim<'_>) {
        let Some(mut snapshot) = self.snapshot_plan.take() else {
            return;
        };
        let now = sim.elapsed();
        match snapshot.state {
            State::Planned if now >= snapshot.due || snapshot.is_before_growth && self.is_growing() => {
                let copy = |node| (node, (self.disk(node).store.memory().snapshot(), self.disk(node).mark()));
                snapshot.state = State::Taken((1..=self.history.borrow().nodes).map(copy).collect());
                self.trace.note(now, "a snapshot of each node is taken");
                let left = self.planned.last().map_or(Duration::ZERO, |(end, _)| end.saturating_sub(now));
                snapshot.due = now + millis(snapshot.dice.below(left.as_millis() as u64 + 1));
            }
            State::Planned => {}
            _ if snapshot.is_before_growth => self.advance_old_copy(sim, &mut snapshot),
            _ if now >= snapshot.due => self.restore_member(sim, &mut snapshot),
            _ => {}
        }
        self.snapshot_plan = Some(snapshot);
    }

    /// After a rollback of all nodes, a snapshot that waits may be from the time that is lost.
    pub(super) fn drop_waiting_snapshot(&mut self) {
        self.snapshot_plan.take_if(|snapshot| matches!(snapshot.state, State::Taken(_)));
    }

    /// Whether the single node will soon confirm its growth, after which its snapshot is that of any member.
    fn is_growing(&self) -> bool {
        let layout = self.disk(FOUNDER).layout().and_then(|layout| LayoutState::parse(&layout).ok());
        layout.is_some_and(|layout| layout.epoch.number > 1 && layout.phase > Phase::Announced)
    }

    /// Tries the nodes in turn, until the keys can bear the loss of one.
    fn restore_member(&mut self, sim: &mut Sim<'_>, snapshot: &mut SnapshotPlan) {
        let State::Taken(taken) = &snapshot.state else {
            return;
        };
        snapshot.node = snapshot.node % self.history.borrow().nodes + 1;
        snapshot.due = sim.elapsed() + millis(50);
        let node = snapshot.node;
        let (image, store_state) = &taken[&node];
        let is_gone = self.planned.is_empty() || self.history.borrow().lost.contains(&node);
        if is_gone || !self.ledger.allows_all(node) || !self.is_old(node, store_state) {
            return;
        }
        self.note_restore(node, sim.elapsed());
        self.disk(node).keep_as_copy(image.clone());
        self.roll_back(sim, node);
        self.restart_soon(sim, node);
        self.history.borrow_mut().happened("an old snapshot that was restored");
        snapshot.state = State::Restored;
    }

    /// Whether two peers can tell the snapshot from a restart. `FaultKind::RollBack` has the more recent copies.
    fn is_old(&self, node: u64, store_state: &StoreState) -> bool {
        let ages = self.disks.iter().filter_map(|disk| disk.mark().of(NodeId(node)));
        ages.filter(|age| store_state.clone().check(*age)).count() >= 2
    }

    fn note_restore(&mut self, node: u64, now: Duration) {
        self.trace.note(now, &format!("{} returns to its snapshot", name(node)));
        if let Some(troubles) = &mut self.troubles {
            troubles.note(Some(FaultKind::RollBack), &[(now, Fault::RollBack(node))]);
        }
    }

    fn advance_old_copy(&mut self, sim: &mut Sim<'_>, snapshot: &mut SnapshotPlan) {
        let now = sim.elapsed();
        match self.progress.old_copy.get() {
            OldCopy::Grown if now >= snapshot.due => {
                self.restore_founder(sim, snapshot);
                snapshot.due = now + millis(snapshot.dice.between(3_000, 8_000));
                if snapshot.dice.one_in(2) {
                    self.plan_kill(now + millis(snapshot.dice.between(500, 3_000)));
                }
            }
            OldCopy::Alone { .. } if now >= snapshot.due => {
                self.link_founder(sim, &[CLIENT_OF_COPY.to_owned()], LinkFault::Cut);
                self.link_founder(sim, &self.peers_of_founder(), LinkFault::Mend);
                self.progress.old_copy.set(OldCopy::Exposed);
                snapshot.due = now + REFUSAL_TIME;
            }
            OldCopy::Exposed if !self.planned.is_empty() => snapshot.due = now + REFUSAL_TIME,
            OldCopy::Exposed if now >= snapshot.due => {
                self.trace.fail(format!("the old copy of {} was not refused", name(FOUNDER)));
                self.end_old_copy(sim, snapshot);
            }
            _ => {}
        }
    }

    fn restore_founder(&mut self, sim: &mut Sim<'_>, snapshot: &mut SnapshotPlan) {
        let State::Taken(taken) = std::mem::replace(&mut snapshot.state, State::Restored) else {
            return;
        };
        self.note_restore(FOUNDER, sim.elapsed());
        self.crash(sim, FOUNDER);
        self.disk(FOUNDER).store.memory().restore(taken[&FOUNDER].0.clone());
        self.ledger.old_copy = Some(FOUNDER);
        if snapshot.dice.one_in(3) {
            self.addresses.give_seeds(FOUNDER);
        }
        self.link_founder(sim, &self.recorded_hosts(snapshot), LinkFault::Cut);
        for peer in self.peers_of_founder() {
            self.wires.links.note(sim, &name(FOUNDER), &peer, LinkFault::Cut);
            self.wires.links.note(sim, CLIENT_OF_COPY, &peer, LinkFault::Cut);
        }
        self.restart_soon(sim, FOUNDER);
        self.progress.old_copy.set(OldCopy::Alone { has_seeds: self.addresses.has_seeds(FOUNDER) });
    }

    fn plan_kill(&mut self, at: Duration) {
        self.planned.push((at, Fault::Kill(vec![FOUNDER])));
        self.planned.push((at + millis(100), Fault::Restart(vec![FOUNDER])));
        self.planned.sort_by_key(|(at, _)| *at);
    }

    /// Follows the runbook for a node that has ended as an outdated copy. Returns false unless the node has the snapshot.
    pub(super) fn rebuild_outdated(&mut self, sim: &mut Sim<'_>, node: u64) -> bool {
        let is_restored =
            |snapshot: &mut SnapshotPlan| snapshot.node == node && matches!(snapshot.state, State::Restored);
        let Some(snapshot) = self.snapshot_plan.take_if(is_restored) else {
            return false;
        };
        if snapshot.is_before_growth {
            if self.progress.old_copy.get() != OldCopy::Exposed {
                return false;
            }
            self.history.borrow_mut().happened("an old copy of a single node that was refused");
        }
        // If the keys can't bear the loss yet, the node refuses its next start, and is wiped then.
        if self.wipe(sim, node) && snapshot.is_before_growth {
            self.end_old_copy(sim, &snapshot);
        }
        self.restart_soon(sim, node);
        self.snapshot_plan = Some(snapshot);
        true
    }

    fn end_old_copy(&mut self, sim: &Sim<'_>, snapshot: &SnapshotPlan) {
        self.link_founder(sim, &self.recorded_hosts(snapshot), LinkFault::Mend);
        self.ledger.old_copy = None;
        self.progress.old_copy.set(OldCopy::Over);
    }

    fn link_founder(&self, sim: &Sim<'_>, hosts: &[String], fault: LinkFault) {
        for host in hosts {
            self.wires.links.note(sim, &name(FOUNDER), host, fault);
        }
    }

    fn peers_of_founder(&self) -> Vec<String> {
        (FOUNDER + 1..=self.history.borrow().nodes).map(name).collect()
    }

    fn recorded_hosts(&self, snapshot: &SnapshotPlan) -> Vec<String> {
        let mut hosts: Vec<String> = self.killers.keys().filter(|host| *host != CLIENT_OF_COPY).cloned().collect();
        if snapshot.has_auditor {
            hosts.push(AUDITOR.to_owned());
        }
        hosts
    }
}
