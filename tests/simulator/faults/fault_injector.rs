//! Makes the faults happen, within what the owners of a key can bear.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use cartwheel::failpoints::takeover;
use cartwheel::node::NodeId;
use turmoil::Sim;

use super::duplicate::Duplicate;
use super::ledger::{Ledger, disk};
use super::wellness::{Look, Troubles};
use super::{Fault, MachineFault, Pair, Planned, Replacements, SnapshotPlan, Snapshots};
use crate::clients::Killer;
use crate::cluster::{Addresses, ExitedNodes, MemberLists, NodeEnvironment};
use crate::dice::Dice;
use crate::disk::Disk;
use crate::history::{ClockLag, History, SharedHistory, WrongClock};
use crate::network::{LinkFault, Wires};
use crate::progress::Progress;
use crate::trace::Trace;

/// The time between two looks into the stores.
pub(super) const LOOK_EVERY: Duration = Duration::from_millis(50);

/// Carries out faults.
pub struct FaultInjector {
    pub disks: Vec<Rc<Disk>>,
    pub environments: Vec<NodeEnvironment>,
    pub duplicates: Vec<Duplicate>,
    /// By client.
    pub killers: BTreeMap<String, Killer>,
    /// The clients whose host has not run since they were killed.
    pub killed: BTreeSet<String>,
    pub dice: Dice,
    pub trace: Trace,
    pub wires: Wires,
    pub history: SharedHistory,
    pub ledger: Ledger,
    pub replacements: Replacements,
    pub snapshots: Option<Snapshots>,
    pub exited_nodes: ExitedNodes,
    /// The nodes that may be declared lost.
    pub may_lose: Vec<u64>,
    pub members: MemberLists,
    pub addresses: Addresses,
    pub planned: Vec<Planned>,
    /// `None` in a run without probes.
    pub troubles: Option<Troubles>,
    pub snapshot_plan: Option<SnapshotPlan>,
    /// When the stores are looked into next.
    pub look_at: Duration,
    pub erasure_check: super::erasures::ErasureCheck,
    pub progress: Rc<Progress>,
}

impl FaultInjector {
    /// Does what is due.
    pub fn act(&mut self, sim: &mut Sim<'_>) {
        let now = sim.elapsed();
        for (node, reason) in self.exited_nodes.take() {
            self.give_up(sim, node, &reason);
        }
        self.check_erasures(now);
        self.end_duplicates(sim);
        self.restart_clients(sim);
        let crashes = self.progress.crashes.take();
        if !crashes.is_empty() {
            self.make(sim, &Fault::Crash(crashes));
        }
        for node in self.progress.starts.take() {
            self.restart(sim, node);
        }
        let due = self.planned.partition_point(|(at, _)| *at <= now);
        for (_, fault) in self.planned.drain(..due).collect::<Vec<_>>() {
            self.make(sim, &fault);
        }
        for (_, fault) in self.progress.take_injected(now) {
            self.make(sim, &fault);
        }
        self.act_on_snapshot(sim);
        if self.look_at <= now {
            self.look_at = now + LOOK_EVERY;
            self.look(now);
        }
        self.progress.tell_of_faults(!self.planned.is_empty());
        if self.planned.is_empty() && self.progress.is_work_done() {
            self.heal(sim);
            self.progress.heal(now);
        }
    }

    /// Whatever is still broken is whole again, and stays so.
    fn heal(&mut self, sim: &mut Sim<'_>) {
        self.trace.note(sim.elapsed(), "all is healed");
        self.wires.links.heal(sim);
        self.wires.mend();
        self.disks.iter().for_each(|disk| disk.work_again());
        for environment in &self.environments {
            MachineFault::RunAgain.happen(&environment.machine, sim.since_epoch());
            environment.machine.clock.set_right();
        }
        (1..=self.disks.len() as u64).for_each(|node| self.restart(sim, node));
    }

    /// Looks at all stores: what were they given, and is the damage healed?
    pub fn look(&mut self, now: Duration) {
        self.learn(now);
        self.note_versions(now);
        self.note_recovered_losses(now);
        self.ledger.heal(now);
        if let Some(troubles) = &self.troubles {
            let look = Look { troubles, disks: &self.disks, wires: &self.wires, times: now..=self.look_at };
            look.note_well_owners(self.ledger.placement(), &mut self.history.borrow_mut());
        }
    }

    /// Follows new buckets and layouts.
    fn learn(&mut self, now: Duration) {
        if let Some(epoch) = self.ledger.learn(now) {
            let failure = format!("at {now:?} nodes follow different layouts of epoch {epoch}");
            self.trace.fail(failure);
        }
    }

    fn make(&mut self, sim: &mut Sim<'_>, fault: &Fault) {
        let now = sim.elapsed();
        self.learn(now);
        self.trace.note(now, &format!("{fault:?}"));
        *self.history.borrow_mut().faults.entry(fault.name()).or_default() += 1;
        match fault {
            Fault::Stick(nodes) => nodes.iter().for_each(|node| self.disk(*node).get_stuck()),
            Fault::StickSyncs(nodes) => {
                nodes.iter().for_each(|node| self.disk(*node).get_stuck_at_syncs());
            }
            Fault::Unstick(nodes) => nodes.iter().for_each(|node| self.disk(*node).unstick()),
            Fault::DelaySyncs(node, delay) => self.disk(*node).delay_syncs(*delay),
            Fault::DelayReads(node, delay) => self.disk(*node).delay_reads(*delay),
            Fault::Crash(nodes) => nodes.iter().for_each(|node| self.crash(sim, *node)),
            Fault::Kill(nodes) => nodes.iter().for_each(|node| self.kill(sim, *node)),
            Fault::Restart(nodes) => nodes.iter().for_each(|node| self.restart(sim, *node)),
            Fault::Cut(pairs) => self.link(sim, pairs, LinkFault::Cut),
            Fault::CutOneWay(pairs) => self.link(sim, pairs, LinkFault::CutOneWay),
            Fault::Break(pairs) => each(pairs, |a, b| self.wires.cut(a, b, &mut self.dice)),
            Fault::Mend(pairs) => self.link(sim, pairs, LinkFault::Mend),
            Fault::MendOneWay(pairs) => self.link(sim, pairs, LinkFault::MendOneWay),
            Fault::Hold(pairs) => self.link(sim, pairs, LinkFault::Hold),
            Fault::Release(pairs) => self.link(sim, pairs, LinkFault::Release),
            Fault::Stall(pairs) => each(pairs, |a, b| self.wires.stall(a, b, true)),
            Fault::Unstall(pairs) => each(pairs, |a, b| self.wires.stall(a, b, false)),
            Fault::BlockOutgoing(pairs) => each(pairs, |a, b| self.wires.block(a, b)),
            Fault::UnblockOutgoing(pairs) => each(pairs, |a, b| self.wires.unblock(a, b)),
            Fault::SlowLinks(pairs, latency) => self.link(sim, pairs, LinkFault::Slow(*latency)),
            Fault::SpeedUpLinks(pairs, latency) => {
                self.link(sim, pairs, LinkFault::SpeedUp(*latency));
            }
            Fault::FixLatency(pairs, latency) => self.link(sim, pairs, LinkFault::FixLatency(*latency)),
            Fault::Wipe(node) => _ = self.wipe(sim, *node),
            Fault::Destroy(node) => self.destroy(sim, *node),
            Fault::Move(node) => self.move_node(sim, *node),
            Fault::Stranger(node) => self.start_stranger(sim, *node),
            Fault::CopyDisk(node) => self.disk(*node).copy(),
            Fault::RollBack(node) => self.roll_back(sim, *node),
            Fault::CopyAllDisks => self.copy_all_disks(now),
            Fault::RollBackAll => self.roll_back_all(sim),
            Fault::LoseLogs(node) => self.lose_logs(sim, *node),
            Fault::FreeSpace(node, per_cent) => {
                self.disk(*node).store.leave_free(*per_cent);
                self.history.borrow_mut().note_free_space(*node, *per_cent, sim.elapsed());
            }
            Fault::StartDuplicate(node) => self.start_duplicate(sim, *node),
            Fault::Stop(node) => self.stop(*node),
            Fault::Fail(node, operation) => self.disk(*node).fail_next(*operation),
            Fault::Corrupt { node, key, at } => self.corrupt_one(*node, key, *at),
            Fault::CorruptUnshared { node, lacking } => {
                self.corrupt_unshared(*node, *lacking);
            }
            Fault::Unreadable { node, key, times } => self.unreadable(*node, key, *times),
            Fault::UnreadableData { node, times } => {
                self.disk(*node).store.fail_data_reads(*times);
            }
            Fault::Takeover(node, length) => takeover::arm(NodeId(*node), *length),
            Fault::KillClient(client) => self.kill_client(sim, client),
            Fault::Machine(node, fault) => self.machine(sim, *node, *fault),
            Fault::SteadyDisks => self.disks.iter().for_each(|disk| disk.store.make_steady()),
            Fault::Readable => self.disks.iter().for_each(|d| d.store.can_read_again()),
        }
    }

    fn link(&self, sim: &Sim<'_>, pairs: &[Pair], fault: LinkFault) {
        each(pairs, |from, to| self.wires.links.note(sim, from, to, fault));
    }

    pub(super) fn disk(&self, node: u64) -> &Rc<Disk> {
        disk(&self.disks, node)
    }

    fn machine(&self, sim: &Sim<'_>, node: u64, fault: MachineFault) {
        let at = usize::try_from(node - 1).unwrap_or(0);
        fault.happen(&self.environments[at].machine, sim.since_epoch());
        let History { wrong_clocks, clock_lag, .. } = &mut *self.history.borrow_mut();
        match fault {
            MachineFault::LoseTime(lag) => {
                wrong_clocks.push(WrongClock { node, is_ahead: false, until: None });
                *clock_lag = ClockLag { resumed: sim.elapsed(), lag };
            }
            MachineFault::JumpClock(by) | MachineFault::DriftClock(by) => {
                wrong_clocks.push(WrongClock { node, is_ahead: by > 0, until: None });
            }
            MachineFault::SetClockRight => {
                for clock in wrong_clocks.iter_mut().filter(|clock| clock.node == node) {
                    clock.until.get_or_insert(sim.elapsed());
                }
            }
            _ => {}
        }
    }
}

/// A host has no link to itself.
fn each(pairs: &[Pair], mut act: impl FnMut(&str, &str)) {
    pairs.iter().filter(|(a, b)| a != b).for_each(|(a, b)| act(a, b));
}
