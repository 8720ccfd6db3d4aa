//! The write-back of a read to a fallback: each record that is sent takes credits of its peer, and one
//! reply gives them back.

use std::time::Duration;

use cartwheel::coordination::{Coordinator, Effect};
use cartwheel::node::{NodeId, OperationId};
use cartwheel::replica::{RecordReply, ReplicaReply};
use cartwheel::ring::layout::View;
use cartwheel::store::ReplicaError;
use cartwheel::time::{Moment, WallTime};
use cartwheel::version::ConflictRule;

use crate::coordinators::{coordinator, get, owners, record, request, ring};

/// The time between two sweeps: a longer one would count as a pause of the coordinator.
const SWEEP_EVERY: Duration = Duration::from_millis(100);

/// A coordinator that owns a key with two others, behind which is one fallback.
struct Reading {
    machine: Coordinator<()>,
    view: View,
    now: Moment,
    read: OperationId,
    /// The nodes that were sent the merged record.
    repaired: Vec<NodeId>,
}

impl Reading {
    fn start(others: [NodeId; 2], machine: Coordinator<()>, view: View) -> Self {
        let (mut machine, now, mut effects) = (machine, Moment::from_micros(1), Vec::new());
        machine.start(request(get()), now, WallTime(1), &mut effects);
        let [Effect::Execute(read)] = &effects[..] else { panic!("{effects:?}") };
        let read = read.operation;
        let repaired = Vec::new();
        let mut reading = Self { machine, view, now, read, repaired };
        reading.local(got(1));
        reading.got(others[0], 2);
        reading
    }

    fn local(&mut self, reply: ReplicaReply) {
        let mut effects = Vec::new();
        self.machine.on_local(self.read, reply, self.now, &mut effects);
        self.note(&effects);
    }

    fn got(&mut self, from: NodeId, origin: u64) {
        let (record, mut effects) = (record(origin).encode(), Vec::new());
        let reply = RecordReply::Record(record);
        self.machine.on_got(from, self.view, self.read, reply, self.now, &mut effects);
        self.note(&effects);
    }

    fn stored(&mut self, from: NodeId, outcome: Result<(), ReplicaError>) {
        let mut effects = Vec::new();
        self.machine.on_stored(from, self.view, self.read, outcome, self.now, &mut effects);
        self.note(&effects);
    }

    fn wait(&mut self, time: Duration) {
        let until = self.now.after(time);
        while self.now < until {
            self.now = self.now.after(SWEEP_EVERY);
            let mut effects = Vec::new();
            self.machine.sweep(self.now, &mut effects);
            self.note(&effects);
        }
    }

    fn note(&mut self, effects: &[Effect<()>]) {
        let puts = effects.iter().filter_map(|effect| match effect {
            Effect::Put(to, _) => Some(*to),
            _ => None,
        });
        self.repaired.extend(puts);
    }

    fn in_flight_to(&self, node: NodeId) -> u32 {
        let mut peers = self.machine.peers();
        let credits = peers.find(|(peer, _)| *peer == node);
        credits.map_or(0, |(_, credits)| credits.replica)
    }
}

fn got(origin: u64) -> ReplicaReply {
    ReplicaReply::Got(RecordReply::Record(record(origin).encode()))
}

/// One owner is silent, so the fallback gets the record; then both owners fail, and the repair looks for
/// others to send it to. Were the fallback among them, one of its two puts would never be counted back.
#[test]
fn read_repair_writes_to_a_fallback_once_and_releases_the_credit() {
    let ring = ring(4, ConflictRule::Siblings);
    let owners = owners(&ring);
    let [local, second, third] = owners[..] else { panic!("{owners:?}") };
    let mut fallbacks = (1..=4).map(NodeId).filter(|node| !owners.contains(node));
    let fallback = fallbacks.next().expect("one node that is no owner");
    let (machine, view) = (coordinator(local, &ring), ring.layout().view());
    let mut reading = Reading::start([second, third], machine, view);
    reading.wait(Duration::from_millis(1_500));
    assert_eq!(reading.repaired, [second, fallback]);
    let failed = || Err(ReplicaError::Restarted);
    reading.local(ReplicaReply::Stored(failed()));
    reading.stored(second, failed());
    reading.stored(fallback, Ok(()));
    reading.stored(fallback, Ok(()));
    let to_fallback = reading.repaired.iter().filter(|node| **node == fallback);
    assert_eq!(to_fallback.count(), 1, "{:?}", reading.repaired);
    assert_eq!(reading.in_flight_to(fallback), 0);
}
