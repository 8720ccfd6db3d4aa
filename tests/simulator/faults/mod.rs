//! What goes wrong: the faults that there are, when they come, and who makes them happen.
//!
//! To add one: a variant of [`Fault`] with its name, and its arm in the saboteur. For it to come
//! by itself: a [`FaultKind`], its arm in `draw.rs`, and its weight in a [`Mix`].

mod clock_check;
mod cluster_rollback;
mod crashes;
mod destruction;
mod draw;
mod duplicate;
mod erasures;
mod fault_injector;
mod full_disks;
mod gray;
mod key_choice;
mod kinds;
mod ledger;
mod loss_tracking;
mod machine;
mod mix;
mod old_snapshot;
mod plan;
mod replacements;
mod shapes;
mod snapshot_plan;
mod snapshots;
mod wellness;

use std::time::Duration;

use cartwheel::store::StoreOperation;

use crate::cluster::name;

pub(crate) use fault_injector::FaultInjector;
pub use gray::GrayFault;
pub use key_choice::KeyChoice;
pub use kinds::FaultKind;
pub(crate) use ledger::{Ledger, disk};
pub use machine::MachineFault;
pub use mix::Mix;
pub(crate) use plan::{Plan, plan};
pub(crate) use replacements::Replacements;
pub(crate) use snapshot_plan::SnapshotPlan;
pub(crate) use snapshots::Snapshots;

/// Two hosts, by name.
pub type Pair = (String, String);

/// A fault, or its end. Nodes count from 1.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The disks of these nodes write nothing more until the crash: what a node says now
    /// about what it keeps is tested by what it has afterwards.
    Stick(Vec<u64>),
    /// The disks of these nodes write and sync nothing more until the crash: synced writes wait,
    /// and all that buffered ones are acknowledged for may be gone.
    StickSyncs(Vec<u64>),
    /// The disks of these nodes write again, without a crash.
    Unstick(Vec<u64>),
    /// Each sync of a node takes so much longer. Zero ends the fault.
    DelaySyncs(u64, Duration),
    /// Each read of a record from a node's disk takes so much longer. Zero ends the fault.
    DelayReads(u64, Duration),
    /// The machines of these nodes lose power in the same moment, and of what was not synced a random
    /// end. Connecting to them ends with a timeout.
    Crash(Vec<u64>),
    /// The processes of these nodes are killed. Their machines keep what was written, close the
    /// connections and refuse new ones.
    Kill(Vec<u64>),
    /// These nodes start again, if they are down.
    Restart(Vec<u64>),
    /// What is sent between these hosts is lost, and connecting ends with a timeout. Where messages
    /// are held already they are held on, with what follows.
    Cut(Vec<Pair>),
    /// What the first of these hosts sends to the second is lost; not the other way round.
    CutOneWay(Vec<Pair>),
    /// The connections between these hosts break at the end of one of the two, now or in the first
    /// bytes of what it sends next; they may be made again at once.
    Break(Vec<Pair>),
    /// One cut between these hosts ends, in each direction that has one. Messages arrive again when
    /// no other cut or hold lasts.
    Mend(Vec<Pair>),
    /// One cut of what the first of these hosts sends to the second ends.
    MendOneWay(Vec<Pair>),
    /// What is sent between these hosts waits.
    Hold(Vec<Pair>),
    /// One hold between these hosts ends. What has waited arrives when no other hold or cut lasts.
    Release(Vec<Pair>),
    /// What the first of these hosts sends waits, on the connections that it has opened to the second. New
    /// connections work, and so do those of the second.
    Stall(Vec<Pair>),
    /// What has waited on stalled connections arrives.
    Unstall(Vec<Pair>),
    /// As [`Fault::Stall`], and the connects of the first host to the second get no answer either.
    BlockOutgoing(Vec<Pair>),
    /// The end of [`Fault::BlockOutgoing`].
    UnblockOutgoing(Vec<Pair>),
    /// A message between these hosts takes up to so long, each a random time.
    SlowLinks(Vec<Pair>, Duration),
    /// One slowness of that length between these hosts ends.
    SpeedUpLinks(Vec<Pair>, Duration),
    /// Each message between these hosts takes exactly so long, until all is healed or [`Fault::SlowLinks`] hits them.
    FixLatency(Vec<Pair>, Duration),
    /// A node loses power and its disk; it is down until it is restarted.
    Wipe(u64),
    /// A node loses power and its disk, and never starts again.
    Destroy(u64),
    /// The process of a node is killed. It is down until it is restarted, with other ports, and with the other nodes as
    /// its seeds. Clients that are created from now on know its new address.
    Move(u64),
    /// The process of a node is killed, and a node of another cluster takes its address until it is restarted.
    Stranger(u64),
    /// A copy of a node's directory is made, as for a backup.
    CopyDisk(u64),
    /// A node loses power, and its directory and the copy of it change places: it is rolled back,
    /// and the next time it is a clone that has gone on elsewhere. It is down until it is
    /// restarted.
    RollBack(u64),
    /// The directories of all nodes are copied in the same moment, as by a group of volume snapshots.
    CopyAllDisks,
    /// All nodes lose power, and get the directories of [`Fault::CopyAllDisks`] back, once in a run. They are down until
    /// they are restarted, and at least for a second.
    RollBackAll,
    /// A node loses power and its logs, when its records were last flushed at [`Fault::CopyDisk`], and its leaves and
    /// clocks just now. It is down until it is restarted, which accepts the loss.
    LoseLogs(u64),
    /// A second process with the id of a node opens a copy of its directory, once a run for each
    /// node, at an address of its own: see [`Cluster::client_of_duplicate`](crate::Cluster::client_of_duplicate).
    StartDuplicate(u64),
    /// A node drains, as at SIGTERM. Its process then ends, and starts again by itself.
    Stop(u64),
    /// The store of a node fails for good at the next such operation: the node ends, and
    /// starts again by itself.
    Fail(u64, StoreOperation),
    /// The disk of a node has so many per cent of its reserve free: it is low below 200, full below 100, exhausted
    /// below 50, and below its floor under 12. A later fault has to free it.
    FreeSpace(u64, u64),
    /// A bit of a node's record of a key flips.
    Corrupt {
        /// The node.
        node: u64,
        /// The key.
        key: KeyChoice,
        /// Which bit, counted round and round.
        at: usize,
    },
    /// A bit flips in each of a node's records that holds what another owner lacks.
    CorruptUnshared {
        /// The node whose records are damaged.
        node: u64,
        /// The other owner.
        lacking: u64,
    },
    /// A node's record of a key can't be read so many times.
    Unreadable {
        /// The node.
        node: u64,
        /// The key.
        key: KeyChoice,
        /// How many reads fail.
        times: u32,
    },
    /// So many reads of what extensions keep on a node fail, ranges among them.
    UnreadableData {
        /// The node.
        node: u64,
        /// How many reads fail.
        times: u32,
    },
    /// The next write of a node's extensions stalls for so long before it is sent, and all other nodes consume all
    /// shares meanwhile. The stalled consumer then resumes from the stored cursor, as after a crash. One write stalls at
    /// a time.
    Takeover(u64, Duration),
    /// The process of a client dies, with its connections and all that it has under way, and begins
    /// anew in the same moment, knowing nothing. One that is done stays done.
    KillClient(String),
    /// Something of a node's machine, beside its disk.
    Machine(u64, MachineFault),
    /// From now on every disk can be read.
    Readable,
    /// From now on no disk stalls at random, as all disks otherwise do for up to 60 ms. The usual latencies stay.
    SteadyDisks,
}

/// Something that happens at a simulated time.
pub type Planned = (Duration, Fault);

impl Fault {
    /// Its name in a report.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Stick(_) => "stick",
            Self::StickSyncs(_) => "stick syncs",
            Self::Unstick(_) => "unstick",
            Self::DelaySyncs(..) => "delay syncs",
            Self::DelayReads(..) => "delay reads",
            Self::Crash(_) => "crash",
            Self::Kill(_) => "kill",
            Self::Restart(_) => "restart",
            Self::Cut(_) => "cut",
            Self::CutOneWay(_) => "cut one way",
            Self::Break(_) => "break",
            Self::Mend(_) => "mend",
            Self::MendOneWay(_) => "mend one way",
            Self::Hold(_) => "hold",
            Self::Release(_) => "release",
            Self::Stall(_) => "stall",
            Self::Unstall(_) => "unstall",
            Self::BlockOutgoing(_) => "block outgoing",
            Self::UnblockOutgoing(_) => "unblock outgoing",
            Self::SlowLinks(..) => "slow links",
            Self::SpeedUpLinks(..) => "speed up links",
            Self::FixLatency(..) => "fix latency",
            Self::Wipe(_) => "wipe",
            Self::Destroy(_) => "destroy",
            Self::Move(_) => "move",
            Self::Stranger(_) => "stranger",
            Self::CopyDisk(_) => "copy",
            Self::RollBack(_) => "roll back",
            Self::CopyAllDisks => "copy all",
            Self::RollBackAll => "roll back all",
            Self::LoseLogs(_) => "lose logs",
            Self::FreeSpace(..) => "free space",
            Self::StartDuplicate(_) => "open twice",
            Self::Stop(_) => "stop",
            Self::Machine(_, MachineFault::Pause) => "pause",
            Self::Machine(_, MachineFault::SlowDown(_)) => "slow down",
            Self::Machine(_, MachineFault::Suspend) => "suspend",
            Self::Machine(_, MachineFault::SkewClock(_)) => "clock is skewed",
            Self::Machine(_, MachineFault::LoseTime(_)) => "both clocks stood still",
            Self::Machine(_, MachineFault::RunAgain) => "run again",
            Self::Machine(_, MachineFault::JumpClock(_)) => "clock jumps",
            Self::Machine(_, MachineFault::DriftClock(_)) => "clock drifts",
            Self::Machine(_, MachineFault::SetClockRight) => "clock set right",
            Self::Fail(_, StoreOperation::Sync) => "fail a sync",
            Self::Fail(..) => "fail a write",
            Self::Corrupt { .. } => "corrupt",
            Self::CorruptUnshared { .. } => "corrupt what is not shared",
            Self::Unreadable { .. } => "unreadable",
            Self::UnreadableData { .. } => "unreadable data",
            Self::Takeover(..) => "takeover",
            Self::KillClient(_) => "kill a client",
            Self::Readable => "readable",
            Self::SteadyDisks => "steady disks",
        }
    }

    /// Some nodes and others can't reach each other, until [`Fault::Mend`] with the same
    /// [`links`].
    pub fn partition(some: &[u64], others: &[u64]) -> Self {
        Self::Cut(links(some, others))
    }

    /// A client dies, and begins anew.
    pub fn kill_client(client: impl Into<String>) -> Self {
        Self::KillClient(client.into())
    }

    /// The nodes and hosts that it names.
    pub(crate) fn names(&self) -> Vec<String> {
        match self {
            Self::Stick(nodes)
            | Self::StickSyncs(nodes)
            | Self::Unstick(nodes)
            | Self::Crash(nodes)
            | Self::Kill(nodes)
            | Self::Restart(nodes) => nodes.iter().copied().map(name).collect(),
            Self::Cut(pairs)
            | Self::CutOneWay(pairs)
            | Self::Break(pairs)
            | Self::Mend(pairs)
            | Self::MendOneWay(pairs)
            | Self::Hold(pairs)
            | Self::Stall(pairs)
            | Self::Unstall(pairs)
            | Self::BlockOutgoing(pairs)
            | Self::UnblockOutgoing(pairs)
            | Self::SlowLinks(pairs, _)
            | Self::SpeedUpLinks(pairs, _)
            | Self::FixLatency(pairs, _)
            | Self::Release(pairs) => pairs.iter().cloned().flat_map(|(a, b)| [a, b]).collect(),
            Self::Wipe(node)
            | Self::Destroy(node)
            | Self::Move(node)
            | Self::Stranger(node)
            | Self::CopyDisk(node)
            | Self::RollBack(node)
            | Self::LoseLogs(node)
            | Self::FreeSpace(node, _)
            | Self::DelaySyncs(node, _)
            | Self::DelayReads(node, _)
            | Self::StartDuplicate(node)
            | Self::Stop(node)
            | Self::Takeover(node, _)
            | Self::Machine(node, _)
            | Self::Fail(node, _)
            | Self::Corrupt { node, .. }
            | Self::Unreadable { node, .. }
            | Self::UnreadableData { node, .. } => vec![name(*node)],
            Self::CorruptUnshared { node, lacking } => vec![name(*node), name(*lacking)],
            Self::KillClient(client) => vec![client.clone()],
            Self::Readable | Self::SteadyDisks | Self::CopyAllDisks | Self::RollBackAll => Vec::new(),
        }
    }
}

/// The links between each of some nodes and each of others.
pub fn links(some: &[u64], others: &[u64]) -> Vec<Pair> {
    let links = some.iter().flat_map(|one| others.iter().map(|other| (name(*one), name(*other))));
    links.collect()
}
