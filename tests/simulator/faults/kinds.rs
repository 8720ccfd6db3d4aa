//! The kinds of faults that come by themselves.

/// A kind of fault, each with a weight of its own in a [`Mix`](super::Mix).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FaultKind {
    /// One node loses power.
    CrashOne,
    /// All nodes lose power in the same moment.
    CrashAll,
    /// As many nodes lose power in the same moment as leave a majority.
    CrashMinority,
    /// The process of one node is killed, and its machine goes on.
    KillOne,
    /// What a node and another host send each other is gone for a while.
    Cut,
    /// What a node sends to another host, or that one to it, is gone; not the other way round.
    CutOneWay,
    /// The connections between a node and another host break, and are made again.
    Break,
    /// One node reaches no other.
    Isolate,
    /// Two halves that don't reach each other.
    Halves,
    /// Each node reaches a majority, and no two the same one.
    MajorityRing,
    /// Two halves that share one node.
    Bridge,
    /// What a node and another host send each other comes late.
    Hold,
    /// What a node and others send each other takes long, and each piece as long as chance has it.
    SlowLinks,
    /// Nothing of a node runs for a while.
    Pause,
    /// A node gets little of its processor for a while.
    SlowNode,
    /// A disk writes nothing for a while.
    SlowDisk,
    /// A wall clock jumps, by an hour or by little.
    ClockJump,
    /// A wall clock drifts.
    ClockDrift,
    /// A node loses power and its disk.
    Wipe,
    /// A node loses power and starts with an earlier copy of its directory, or with one that has
    /// gone on elsewhere.
    RollBack,
    /// A second process with the id of a node opens a copy of its directory, whatever becomes of
    /// the first one meanwhile.
    StartDuplicate,
    /// A node's store fails at a write.
    FailWrite,
    /// A node's store fails at a sync.
    FailSync,
    /// A bit of a record flips.
    Corrupt,
    /// A record can't be read for a few times.
    Unreadable,
    /// A node works alone; what it has written reaches another in the moment in which that one
    /// has lost what it knows.
    LossAtDelivery,
    /// The process of a client dies and begins anew.
    KillClient,
    /// The process of a node is killed, and starts again with other ports.
    Move,
    /// Once in a run, a node is down, paused or cut off until about the end of the faults.
    LongOutage,
    /// Once in a run, a wall clock is two hours off until about the end of the faults.
    LongClockError,
    /// Once in a run, a node fails permanently, and has to be force-removed.
    Destroy,
    /// A node drains and stops, as at SIGTERM, and starts again.
    Stop,
    /// One machine, or all, are suspended for a while: the monotonic clock stands still, and the wall clock goes on.
    Suspend,
    /// Once in a run, a wall clock is off by less than `lww.max_offset_ms` until about the end of the faults.
    ClockSkew,
    /// Once in a run, all nodes go back to snapshots of one earlier moment.
    RollBackAll,
    /// Once or twice in a run, one, several or all disks are below their reserve for a while.
    FullDisks,
    /// Once in a run, a node is killed, and a node of another cluster has its address for a few seconds.
    Stranger,
    /// Once in a run, a virtual machine is paused: both clocks stand still, until a time server corrects the wall clock.
    PausedVm,
    /// One node has a [`GrayFault`](super::GrayFault) for a few seconds.
    Gray,
    /// Once in a run, each pair of zones gets a round trip of 10 to 150 ms, which lasts as long as the faults.
    DistantZones,
    /// All nodes of one zone lose power, or are cut off from the other zones.
    ZoneOutage,
    /// The syncs of two or more disks hang or are slow, one disk after the other, and recover together.
    SickDisks,
    /// Once in a run, all wall clocks are an hour ahead or behind for some seconds, as with a wrong time server.
    AllClocksJump,
    /// A [`Fault::Takeover`](super::Fault::Takeover) of 5 to 8 seconds. The random mix has no extension, and never draws it.
    Takeover,
}

impl FaultKind {
    /// The kinds that a seed draws with dice of their own, so that a new kind leaves the others as they are. Each has
    /// its chance in per cent.
    pub const LATER: &[(Self, u64)] = &[
        (Self::Suspend, 30),
        (Self::ClockSkew, 25),
        (Self::RollBackAll, 12),
        (Self::FullDisks, 20),
        (Self::Stranger, 25),
        (Self::PausedVm, 25),
        (Self::Gray, 50),
        (Self::DistantZones, 50),
        (Self::ZoneOutage, 70),
        (Self::SickDisks, 25),
        (Self::AllClocksJump, 60),
    ];

    /// The kinds that a seed draws together.
    pub const ALL: [Self; 32] = [
        Self::CrashOne,
        Self::CrashAll,
        Self::CrashMinority,
        Self::KillOne,
        Self::Cut,
        Self::CutOneWay,
        Self::Break,
        Self::Isolate,
        Self::Halves,
        Self::MajorityRing,
        Self::Bridge,
        Self::Hold,
        Self::SlowLinks,
        Self::Pause,
        Self::SlowNode,
        Self::SlowDisk,
        Self::ClockJump,
        Self::ClockDrift,
        Self::Wipe,
        Self::RollBack,
        Self::StartDuplicate,
        Self::FailWrite,
        Self::FailSync,
        Self::Corrupt,
        Self::Unreadable,
        Self::LossAtDelivery,
        Self::KillClient,
        Self::Move,
        Self::LongOutage,
        Self::LongClockError,
        Self::Destroy,
        Self::Stop,
    ];

    /// Whether acknowledged records are lost, so that somebody must heal them meanwhile.
    pub fn destroys(self) -> bool {
        use FaultKind::*;
        matches!(self, Wipe | RollBack | FailWrite | FailSync | Corrupt | Unreadable | LossAtDelivery | Destroy)
    }

    /// Whether the fault comes once in a run, whatever its weight.
    pub fn is_lasting(self) -> bool {
        matches!(
            self,
            Self::LongOutage
                | Self::LongClockError
                | Self::Destroy
                | Self::ClockSkew
                | Self::RollBackAll
                | Self::FullDisks
                | Self::Stranger
                | Self::PausedVm
                | Self::DistantZones
                | Self::AllClocksJump
        )
    }
}
