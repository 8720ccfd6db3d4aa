//! One thing that goes wrong, from its beginning to its end.

use std::time::Duration;

use cartwheel::store::StoreOperation;

use super::full_disks::full_disks;
use super::machine::MachineFault;
use super::mix::Mix;
use super::snapshots::RESTORE_TIME;
use super::{Fault, FaultKind, GrayFault, KeyChoice, Pair, Planned, links, shapes};
use crate::dice::Dice;

/// The longest time that a fault lasts, in milliseconds.
const LENGTH_MS_MAX: u64 = 2_500;

/// For how long disks are stuck before their nodes crash, in milliseconds.
const STUCK_MS_MAX: u64 = 300;

/// For how long a node works alone at most, in milliseconds: its links hold for longer.
const ALONE_MS_MAX: u64 = 900;

/// The longest that a message takes over a slow link, in milliseconds.
const SLOW_MS_MAX: u64 = 300;

/// For how long a node is down whose directory changes.
const DOWN: Duration = Duration::from_millis(100);

/// How often a record can't be read, at most.
const FAILED_READS_MAX: u64 = 3;

/// The error of a clock that was set in the wrong time zone.
const CLOCK_ERROR_MS: i64 = 7_200_000;
/// The errors of a clock that are within the default of `lww.max_offset_ms`.
const SKEWS_MS: [i64; 4] = [-450, -80, 80, 450];

/// What an episode is drawn from.
pub struct Drawing<'a> {
    pub dice: &'a mut Dice,
    pub mix: &'a Mix,
    pub nodes: u64,
    /// The nodes first, then the clients.
    pub hosts: &'a [String],
}

impl Drawing<'_> {
    /// All of one episode of a kind.
    pub fn episode(&mut self, kind: FaultKind, at: Duration) -> Vec<Planned> {
        match kind {
            FaultKind::CrashOne => {
                let node = self.node();
                self.crash(vec![node], at)
            }
            FaultKind::CrashAll => self.crash((1..=self.nodes).collect(), at),
            FaultKind::CrashMinority => {
                let first = self.node();
                let some = (0..self.nodes.div_ceil(2) - 1).map(|next| (first + next) % self.nodes + 1);
                self.crash(some.collect(), at)
            }
            FaultKind::KillOne => {
                let node = vec![self.node()];
                self.while_it_lasts(at, Fault::Kill(node.clone()), Fault::Restart(node))
            }
            FaultKind::Cut
            | FaultKind::CutOneWay
            | FaultKind::Isolate
            | FaultKind::Halves
            | FaultKind::MajorityRing
            | FaultKind::Bridge => self.partition(kind, at),
            FaultKind::SlowLinks
            | FaultKind::Pause
            | FaultKind::SlowNode
            | FaultKind::SlowDisk
            | FaultKind::ClockJump
            | FaultKind::ClockDrift => self.slowness(kind, at),
            FaultKind::RollBack => self.roll_back(at),
            FaultKind::RollBackAll => self.roll_back_all(),
            FaultKind::FullDisks => full_disks(self.dice, self.nodes, self.mix.ends()),
            FaultKind::Stranger => self.stranger(at),
            FaultKind::Suspend => self.suspend(at),
            FaultKind::PausedVm => self.paused_vm(at),
            FaultKind::Gray => self.gray(at),
            FaultKind::SickDisks => self.sick_disks(at),
            FaultKind::DistantZones => self.distant_zones(at),
            FaultKind::ZoneOutage => self.zone_outage(at),
            FaultKind::ClockSkew => self.skew_clock(at),
            FaultKind::AllClocksJump => self.jump_all_clocks(at),
            FaultKind::StartDuplicate => vec![(at, Fault::StartDuplicate(self.node()))],
            FaultKind::Takeover => {
                let length = Duration::from_millis(self.dice.between(5_000, 8_000));
                vec![(at, Fault::Takeover(self.node(), length))]
            }
            FaultKind::Stop => vec![(at, Fault::Stop(self.node()))],
            FaultKind::Hold => {
                let pair = vec![self.pair()];
                self.while_it_lasts(at, Fault::Hold(pair.clone()), Fault::Release(pair))
            }
            FaultKind::Break => vec![(at, Fault::Break(vec![self.pair()]))],
            FaultKind::Wipe => {
                let node = self.node();
                self.while_it_lasts(at, Fault::Wipe(node), Fault::Restart(vec![node]))
            }
            FaultKind::FailWrite => vec![(at, Fault::Fail(self.node(), StoreOperation::Write))],
            FaultKind::FailSync => vec![(at, Fault::Fail(self.node(), StoreOperation::Sync))],
            FaultKind::Corrupt => vec![(at, self.corrupt())],
            FaultKind::Unreadable => vec![(at, self.unreadable())],
            FaultKind::LossAtDelivery => self.loss_at_delivery(at),
            FaultKind::KillClient => self.kill(at),
            FaultKind::Move | FaultKind::LongOutage | FaultKind::LongClockError | FaultKind::Destroy => {
                self.absence(kind, at)
            }
        }
    }

    /// The faults that outlast the detection of failures, or need an operator.
    fn absence(&mut self, kind: FaultKind, at: Duration) -> Vec<Planned> {
        let node = self.node();
        let restart = Fault::Restart(vec![node]);
        let (begin, end) = match (kind, self.dice.below(4)) {
            (FaultKind::Move, _) => return self.while_it_lasts(at, Fault::Move(node), restart),
            (FaultKind::Destroy, _) => {
                return self.while_it_lasts(at, Fault::Destroy(node), restart);
            }
            (FaultKind::LongClockError, choice) => {
                let node = self.mix.only_clock_of.unwrap_or(node);
                let jump = MachineFault::JumpClock(if choice < 2 { -CLOCK_ERROR_MS } else { CLOCK_ERROR_MS });
                (Fault::Machine(node, jump), Fault::Machine(node, MachineFault::SetClockRight))
            }
            (_, 0) => (Fault::Kill(vec![node]), restart),
            (_, 1) => (Fault::Crash(vec![node]), restart),
            (_, 2) => (Fault::Machine(node, MachineFault::Pause), Fault::Machine(node, MachineFault::RunAgain)),
            _ => (Fault::Cut(self.around(node)), Fault::Mend(self.around(node))),
        };
        vec![(at, begin), (self.mix.ends().saturating_sub(self.length()).max(at), end)]
    }

    fn partition(&mut self, kind: FaultKind, at: Duration) -> Vec<Planned> {
        match kind {
            FaultKind::Cut => {
                let pair = vec![self.pair()];
                self.apart(at, pair)
            }
            FaultKind::CutOneWay => {
                let (a, b) = self.pair();
                let pair = vec![if self.dice.one_in(2) { (a, b) } else { (b, a) }];
                self.while_it_lasts(at, Fault::CutOneWay(pair.clone()), Fault::MendOneWay(pair))
            }
            FaultKind::Isolate => {
                let node = self.node();
                let pairs = self.around(node);
                self.apart(at, pairs)
            }
            FaultKind::Halves => {
                let pairs = shapes::halves(self.dice, self.nodes);
                self.apart(at, pairs)
            }
            FaultKind::MajorityRing => {
                let pairs = shapes::majority_ring(self.dice, self.nodes);
                self.apart(at, pairs)
            }
            _ => {
                let pairs = shapes::bridge(self.dice, self.nodes);
                self.apart(at, pairs)
            }
        }
    }

    /// What is late or wrong, and loses nothing.
    fn slowness(&mut self, kind: FaultKind, at: Duration) -> Vec<Planned> {
        match kind {
            FaultKind::SlowLinks => {
                let node = self.node();
                let pairs = self.around(node);
                let slow = Duration::from_millis(self.dice.between(20, SLOW_MS_MAX));
                let end = Fault::SpeedUpLinks(pairs.clone(), slow);
                self.while_it_lasts(at, Fault::SlowLinks(pairs, slow), end)
            }
            FaultKind::Pause => self.machine(at, (MachineFault::Pause, MachineFault::RunAgain)),
            FaultKind::SlowNode => {
                let slow = MachineFault::slowness(self.dice);
                self.machine(at, slow)
            }
            FaultKind::SlowDisk => {
                let node = vec![self.node()];
                let stick = self.stick(node.clone());
                self.while_it_lasts(at, stick, Fault::Unstick(node))
            }
            FaultKind::ClockJump => {
                let jump = MachineFault::clock_jump(self.dice);
                self.machine(at, jump)
            }
            _ => {
                let drift = MachineFault::clock_drift(self.dice);
                self.machine(at, drift)
            }
        }
    }

    fn gray(&mut self, at: Duration) -> Vec<Planned> {
        let node = self.node();
        let peers = Vec::from_iter((node + 1..=self.nodes).chain(1..node));
        let end = at + Duration::from_secs(1) + self.length();
        let fault = *self.dice.pick(&GrayFault::ALL);
        fault.episode(node, &peers, at..end, self.dice)
    }

    fn sick_disks(&mut self, mut at: Duration) -> Vec<Planned> {
        let first = self.node();
        let count = self.dice.between(2, 4).min(self.nodes);
        let nodes = Vec::from_iter((0..count).map(|next| (first + next) % self.nodes + 1));
        let mut faults = Vec::new();
        for node in nodes.iter().copied() {
            let slow = Fault::DelaySyncs(node, Duration::from_millis(500));
            faults.push((at, if self.dice.one_in(3) { slow } else { Fault::StickSyncs(vec![node]) }));
            at += self.length();
        }
        faults.extend(nodes.iter().map(|node| (at, Fault::DelaySyncs(*node, Duration::ZERO))));
        faults.push((at, Fault::Unstick(nodes)));
        faults
    }

    fn zone(&self, zone: u64) -> Vec<u64> {
        (1..=self.nodes).filter(|node| (node - 1) % self.mix.zones == zone).collect()
    }

    fn distant_zones(&mut self, at: Duration) -> Vec<Planned> {
        let mut faults = Vec::new();
        for zone in 0..self.mix.zones {
            for other in 0..zone {
                let pairs = links(&self.zone(zone), &self.zone(other));
                let one_way = Duration::from_millis(*self.dice.pick(&[5, 15, 75]));
                faults.push((at, Fault::FixLatency(pairs.clone(), one_way)));
                faults.push((self.mix.ends().max(at), Fault::FixLatency(pairs, Duration::from_millis(1))));
            }
        }
        faults
    }

    fn zone_outage(&mut self, at: Duration) -> Vec<Planned> {
        let zone = (self.node() - 1) % self.mix.zones;
        let inside = self.zone(zone);
        if self.dice.one_in(2) {
            return self.crash(inside, at);
        }
        let outside = Vec::from_iter((1..=self.nodes).filter(|node| !inside.contains(node)));
        self.apart(at, links(&inside, &outside))
    }

    /// The links of a node to all others.
    fn around(&self, node: u64) -> Vec<Pair> {
        let others: Vec<_> = (1..=self.nodes).filter(|other| *other != node).collect();
        links(&[node], &others)
    }

    fn while_it_lasts(&mut self, at: Duration, begin: Fault, end: Fault) -> Vec<Planned> {
        vec![(at, begin), (at + self.length(), end)]
    }

    fn apart(&mut self, at: Duration, pairs: Vec<Pair>) -> Vec<Planned> {
        self.while_it_lasts(at, Fault::Cut(pairs.clone()), Fault::Mend(pairs))
    }

    fn machine(&mut self, at: Duration, (begin, end): (MachineFault, MachineFault)) -> Vec<Planned> {
        let node = self.mix.only_clock_of.filter(|_| end == MachineFault::SetClockRight).unwrap_or_else(|| self.node());
        self.while_it_lasts(at, Fault::Machine(node, begin), Fault::Machine(node, end))
    }

    /// A copy is made, and later the node starts with it; now and then it changes back, to the
    /// directory that it had left.
    fn roll_back(&mut self, at: Duration) -> Vec<Planned> {
        let node = self.node();
        let back = at + self.length();
        let again = back + self.length();
        let mut faults =
            vec![(at, Fault::CopyDisk(node)), (back, Fault::RollBack(node)), (back + DOWN, Fault::Restart(vec![node]))];
        if self.dice.one_in(2) {
            faults.push((again + DOWN, Fault::RollBack(node)));
            faults.push((again + 2 * DOWN, Fault::Restart(vec![node])));
        }
        faults
    }

    /// The snapshots may predate the first write. The nodes start one after the other, as an operator starts them.
    fn roll_back_all(&mut self) -> Vec<Planned> {
        let ends_ms = self.mix.ends().as_millis() as u64;
        let copied = Duration::from_millis(self.dice.below(ends_ms / 3 + 1));
        let back = copied + Duration::from_millis(self.dice.between(50, 51 + ends_ms / 3));
        let mut faults = vec![(copied, Fault::CopyAllDisks), (back, Fault::RollBackAll)];
        for node in 1..=self.nodes {
            faults.push((back + RESTORE_TIME + self.length(), Fault::Restart(vec![node])));
        }
        faults
    }

    /// A suspend may outlast a lease. All machines are suspended together if they are guests of one host.
    fn suspend(&mut self, at: Duration) -> Vec<Planned> {
        let nodes = if self.dice.one_in(4) { (1..=self.nodes).collect() } else { vec![self.node()] };
        let end = at + self.length() * *self.dice.pick(&[1, 1, 3]);
        let mut faults = Vec::new();
        for node in nodes {
            faults.push((at, Fault::Machine(node, MachineFault::Suspend)));
            faults.push((end, Fault::Machine(node, MachineFault::RunAgain)));
        }
        faults
    }

    fn paused_vm(&mut self, at: Duration) -> Vec<Planned> {
        let node = self.mix.only_clock_of.unwrap_or_else(|| self.node());
        let length = Duration::from_secs(1) + self.length() * 2;
        let resumed = at + length;
        vec![
            (at, Fault::Machine(node, MachineFault::Suspend)),
            (resumed, Fault::Machine(node, MachineFault::LoseTime(length))),
            (resumed, Fault::Machine(node, MachineFault::RunAgain)),
            (resumed + self.length(), Fault::Machine(node, MachineFault::SetClockRight)),
        ]
    }

    /// The stranger stays long enough for clients and peers to connect again.
    fn stranger(&mut self, at: Duration) -> Vec<Planned> {
        let node = self.node();
        let end = at + Duration::from_secs(1) + self.length() * 2;
        vec![(at, Fault::Stranger(node)), (end, Fault::Restart(vec![node]))]
    }

    fn skew_clock(&mut self, at: Duration) -> Vec<Planned> {
        let node = self.mix.only_clock_of.unwrap_or_else(|| self.node());
        let skew = MachineFault::SkewClock(*self.dice.pick(&SKEWS_MS));
        let end = self.mix.ends().saturating_sub(self.length()).max(at);
        vec![(at, Fault::Machine(node, skew)), (end, Fault::Machine(node, MachineFault::SetClockRight))]
    }

    /// The jump comes late enough for some histories to have begun. The machines follow their time server one by one.
    fn jump_all_clocks(&mut self, at: Duration) -> Vec<Planned> {
        let jump = MachineFault::JumpClock(if self.dice.one_in(3) { -3_600_000 } else { 3_600_000 });
        let begin = at + self.mix.ends() / 4;
        let end = self.mix.ends().min(begin + Duration::from_millis(self.dice.between(2_000, 14_000)));
        let mut faults = Vec::new();
        for node in 1..=self.nodes {
            let delay = Duration::from_millis(self.dice.below(300));
            faults.push((begin + delay, Fault::Machine(node, jump)));
            faults.push((end + delay, Fault::Machine(node, MachineFault::SetClockRight)));
        }
        faults
    }

    fn crash(&mut self, nodes: Vec<u64>, at: Duration) -> Vec<Planned> {
        let stuck = Duration::from_millis(self.dice.below(STUCK_MS_MAX));
        let back = at + stuck + self.length();
        vec![(at, self.stick(nodes.clone())), (at + stuck, Fault::Crash(nodes.clone())), (back, Fault::Restart(nodes))]
    }

    fn stick(&mut self, nodes: Vec<u64>) -> Fault {
        if self.dice.one_in(2) { Fault::Stick(nodes) } else { Fault::StickSyncs(nodes) }
    }

    fn corrupt(&mut self) -> Fault {
        Fault::Corrupt {
            node: self.node(),
            key: self.key(),
            at: usize::try_from(self.dice.below(1 << 16)).unwrap_or(0),
        }
    }

    fn unreadable(&mut self) -> Fault {
        Fault::Unreadable {
            node: self.node(),
            key: self.key(),
            times: u32::try_from(self.dice.between(1, FAILED_READS_MAX + 1)).unwrap_or(1),
        }
    }

    /// A node works alone, and knows nothing of what the others write; what it has written
    /// reaches one of them in the moment in which that one has lost what it knows.
    fn loss_at_delivery(&mut self, at: Duration) -> Vec<Planned> {
        if self.nodes < 2 {
            return Vec::new();
        }
        let lacking = self.node();
        let node = 1 + (lacking + self.dice.below(self.nodes - 1)) % self.nodes;
        let end = at + Duration::from_millis(self.dice.between(100, ALONE_MS_MAX));
        let others: Vec<_> = (1..=self.nodes).filter(|other| *other != lacking).collect();
        let pairs = links(&[lacking], &others);
        vec![
            (at, Fault::Hold(pairs.clone())),
            (end, Fault::CorruptUnshared { node, lacking }),
            (end, Fault::Release(pairs)),
        ]
    }

    /// Nothing where there are no clients.
    fn kill(&mut self, at: Duration) -> Vec<Planned> {
        let nodes = usize::try_from(self.nodes).unwrap_or(0);
        let clients = &self.hosts[nodes..];
        let drawn = self.dice.below(clients.len().max(1) as u64);
        let client = clients.get(usize::try_from(drawn).unwrap_or(0));
        client.map(|client| (at, Fault::kill_client(client))).into_iter().collect()
    }

    fn length(&mut self) -> Duration {
        Duration::from_millis(self.dice.between(50, LENGTH_MS_MAX))
    }

    fn node(&mut self) -> u64 {
        self.dice.between(1, self.nodes + 1)
    }

    fn key(&mut self) -> KeyChoice {
        KeyChoice::Drawn(self.dice.below(1 << 32))
    }

    /// A node, and another node or a client.
    fn pair(&mut self) -> Pair {
        let all = self.hosts.len() as u64;
        let node = self.dice.below(self.nodes);
        let other = (node + self.dice.between(1, all.max(2))) % all;
        let host = |at: u64| self.hosts[usize::try_from(at).unwrap_or(0)].clone();
        (host(node), host(other))
    }
}
