//! The parts of the random mix, of which each seed draws a subset (Groce, Zhang, Eide, Chen, Regehr: "Swarm Testing",
//! ISSTA 2012).

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use crate::dice::Dice;
use crate::faults::FaultKind;

/// A workload, an operator command, a setting or a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Feature {
    /// Puts, gets, deletes, batches and lists in buckets with every conflict rule, durability and quorum.
    Values,
    /// Adds, removes and deletes of sets.
    Sets,
    /// Increments and deletes of counters.
    Counters,
    /// With `NewestVersion`: values, increments, removals and deletes of maps.
    Maps,
    /// Puts, deletes and scans in an ordered bucket.
    Files,
    /// Puts and deletes in a last-writer-wins bucket that operators change.
    Cache,
    /// Gets, compare-and-sets, increments and leases in a linearizable bucket.
    Registers,
    /// Transactions and snapshot reads of a bank and of lists, and queries; with `Registers`, transactions on these too.
    Transactions,
    /// Readers keep copies of buckets by their change feeds.
    Feeds,
    /// After all client writes, one node is down and another restarts; the watched cluster must stop writing.
    Idle,
    /// Times to live, of writes and of buckets.
    Expiry,
    /// Conditional writes.
    Conditions,
    /// Some operations of the typed workload go over HTTP.
    Http,
    /// Some operations on registers go over the Redis protocol, and operators change the number of their database.
    /// With `Transactions`, scripts and `MULTI` also append to keys of every Redis type.
    Redis,
    /// Clients of the DynamoDB API write and read tables with indexes, which operators change; with `Expiry`, also their
    /// time to live. With `Users`, operators change access keys.
    DynamoDb,
    /// Nodes restart with an old or a new version, and with either of two secrets; operators run `cluster upgrade`.
    Upgrade,
    /// `bucket update`.
    BucketUpdates,
    /// `bucket truncate`.
    Truncations,
    /// `bucket delete` and `bucket create`.
    BucketDeletions,
    /// Changes of users and their roles.
    Users,
    /// Jobs are paused, resumed and throttled.
    JobSettings,
    /// The admin requests that change nothing.
    Inspection,
    /// Joins, decommissions, replacements, and changes of capacity and zone.
    LayoutChanges,
    /// With `LayoutChanges`: changes of a keyspace's replication, in all or by zone.
    Replication,
    /// `cluster cancel`.
    Cancel,
    /// Four or five founding members instead of three, so that there are fallbacks.
    Fallbacks,
    /// Nine to twelve founding members. So many make a large cluster, with bounded fallbacks
    /// and links on demand.
    ManyNodes,
    /// One founding member instead of three. With layout changes, a second node replaces or joins the first.
    SingleNode,
    /// With `SingleNode`: the cluster grows to three, and the founder then starts from a snapshot of its time alone.
    SnapshotBeforeGrowth,
    /// With `RollBack`: one node starts from a snapshot of any earlier moment.
    OldSnapshot,
    /// Nodes have zones.
    Zones,
    /// The default of 256 partitions instead of a few.
    ManyPartitions,
    /// Tombstone GC is so fast that the run waits until all tombstones are purged.
    TombstoneGc,
    /// Any write fills a generation of origins, and the faults last until generations are closed among them.
    Generations,
    /// After the faults, an operator follows the advice of `health` until the cluster is healthy, and joins a node.
    Recovery,
    /// With `Recovery`: a node of the healthy cluster is stopped, and requests must succeed if the verdicts say so.
    Verdicts,
    /// Read repair and anti-entropy are off.
    HintsAlone,
    /// Hinted handoff and anti-entropy are off.
    ReadRepairAlone,
    /// Hinted handoff and read repair are off.
    AntiEntropyAlone,
    /// A client checks that gets succeed while a majority of their key's owners is well.
    Probes,
    /// A greedy client floods nodes with gets.
    Floods,
    /// Actors panic.
    Panics,
    /// Backups, prunes, and restores of a bucket under another name.
    Backups,
    /// No node is old, and an operator activates the newest cluster version as soon as the nodes are up.
    NewestVersion,
    /// Clients hedge their requests.
    Hedging,
    /// With `Recovery`: a node of the healthy cluster gets a gray failure, which must not delay requests at other nodes.
    TailLatency,
    /// Every slice has a key log, however few records it has.
    KeyLogs,
    /// A query makes a dead range of every tombstone, however few there are.
    DeadRanges,
    /// Operators delete a value, and request an erasure.
    Erasures,
    /// With `NewestVersion`: linearizable buckets and tables get histories, which a reader follows.
    History,
    /// Clients race through different nodes: conditional puts, Redis pipelines, and puts behind a truncation.
    Races,
    /// With `NewestVersion`: backups and exports of a bank without a history.
    Instants,
    /// With `NewestVersion`: bulk loads beside a client's put, and the undo of a deploy.
    Loads,
    /// With `NewestVersion` and `AllClocksJump`: restores to times that an operator has read from a right clock.
    TrueTimes,
    /// A kind of fault.
    Fault(FaultKind),
}

use Feature::*;

/// The features that are drawn independently, each with its chance in per cent.
const CHANCES: [(Feature, u64); 21] = [
    (Values, 50),
    (Sets, 60),
    (Counters, 60),
    (Files, 60),
    (Cache, 40),
    (Expiry, 60),
    (Conditions, 60),
    (BucketUpdates, 50),
    (Truncations, 35),
    (BucketDeletions, 25),
    (Users, 40),
    (JobSettings, 40),
    (Inspection, 40),
    (LayoutChanges, 45),
    (Cancel, 70),
    (Fallbacks, 40),
    (Zones, 25),
    (ManyPartitions, 8),
    (TombstoneGc, 50),
    (Panics, 50),
    (Backups, 35),
];

const LATER_CHANCES: [(Feature, u64); 17] = [
    (Http, 50),
    (Upgrade, 30),
    (Registers, 65),
    (Feeds, 50),
    (Redis, 70),
    (Generations, 8),
    (SingleNode, 8),
    (Probes, 25),
    (Verdicts, 35),
    (Floods, 12),
    (TailLatency, 15),
    (Replication, 60),
    (Transactions, 50),
    (DynamoDb, 45),
    (Erasures, 35),
    (Maps, 55),
    (History, 40),
];

const SNAPSHOT_CHANCES: [(Feature, u64); 2] = [(SnapshotBeforeGrowth, 55), (OldSnapshot, 70)];

/// Each of these hides the faults of the other two, so some runs have only one.
const ALONE: [Feature; 3] = [HintsAlone, ReadRepairAlone, AntiEntropyAlone];

/// The features of one run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Features(BTreeSet<Feature>);

impl Feature {
    /// Every feature.
    pub fn all() -> impl Iterator<Item = Self> {
        let drawn = CHANCES.into_iter().chain(LATER_CHANCES).chain(SNAPSHOT_CHANCES).map(|(feature, _)| feature);
        let faults = FaultKind::ALL.into_iter().chain(FaultKind::LATER.iter().map(|(kind, _)| *kind));
        drawn
            .chain([Recovery, Idle, NewestVersion, Hedging, ManyNodes, KeyLogs, DeadRanges, Races, Instants, Loads])
            .chain([TrueTimes])
            .chain(ALONE)
            .chain(faults.map(Fault))
    }
}

impl Features {
    /// The subset of a seed.
    pub fn draw(seed: u64) -> Self {
        let mut dice = Dice::new(seed, "features");
        let drawn = CHANCES.into_iter().filter(|(_, chance)| dice.below(100) < *chance);
        let mut own: Self = drawn.map(|(feature, _)| feature).chain([Recovery]).collect();
        let has_bad_disks = dice.below(100) < 45;
        // Among many faults most requests fail, and an unknown outcome excuses much. A stalled request is a fault of its own.
        let rarity = *dice.pick(&[2, 2, 5, 10]);
        let stalls = |kind: &FaultKind| matches!(kind, FaultKind::Pause | FaultKind::Hold);
        let faults = FaultKind::ALL.into_iter().filter(|kind| {
            dice.one_in(if stalls(kind) || kind.is_lasting() { 2 } else { rarity })
                && (has_bad_disks || !kind.destroys())
        });
        own.0.extend(faults.map(Fault));
        if let Some(alone) = ALONE.get(dice.below(24) as usize) {
            own.leave_alone(*alone);
        }
        // Later features have dice of their own, so that a seed keeps its other features.
        let mut later = Dice::new(seed, "later features");
        let is_alone = ALONE.iter().any(|alone| own.has(*alone));
        own.0.extend(
            LATER_CHANCES
                .into_iter()
                .filter(|(_, chance)| later.below(100) < *chance && !is_alone)
                .map(|(feature, _)| feature),
        );
        for (kind, chance) in FaultKind::LATER {
            if !is_alone && Dice::new(seed, &format!("{kind:?}")).below(100) < *chance {
                own.0.insert(Fault(*kind));
            }
        }
        if Dice::new(seed, "idle").one_in(2) {
            own.0.insert(Idle);
        }
        let mut snapshots = Dice::new(seed, "snapshots");
        for (feature, chance) in SNAPSHOT_CHANCES {
            if snapshots.below(100) < chance && !is_alone {
                own.0.insert(feature);
            }
        }
        // Most runs with `Upgrade` keep their old nodes.
        let newest_chance = if own.has(Upgrade) { 30 } else { 90 };
        for (feature, chance) in [
            (NewestVersion, newest_chance),
            (Hedging, 75),
            (ManyNodes, 10),
            (KeyLogs, 70),
            (DeadRanges, 80),
            (Races, 40),
            (Instants, 35),
            (Loads, 35),
            (TrueTimes, 100),
        ] {
            if Dice::new(seed, &feature.to_string()).below(100) < chance {
                own.0.insert(feature);
            }
        }
        own.resolve();
        own
    }

    /// A cluster without its other repairs neither heals lost data nor recovers from long faults.
    fn leave_alone(&mut self, alone: Feature) {
        let heals_disks = alone == AntiEntropyAlone;
        self.0.retain(|feature| match feature {
            Fault(kind) => !kind.is_lasting() && *kind != FaultKind::Move && (heals_disks || !kind.destroys()),
            TombstoneGc => heals_disks,
            feature => matches!(feature, Panics | ManyPartitions),
        });
        self.0.extend([alone, Values, Fallbacks]);
    }

    /// Removes the features that need a bucket of the typed workload if there is none, and says whether it has done so.
    pub(crate) fn need_buckets(&mut self) -> bool {
        let lacks_buckets =
            ![Sets, Counters, Maps, Files, Cache, Registers].into_iter().any(|workload| self.has(workload));
        self.0.retain(|feature| {
            !(lacks_buckets && matches!(feature, Expiry | BucketUpdates | Truncations | BucketDeletions | Backups))
        });
        lacks_buckets
    }

    /// Only the keys of a workload limit the faults that destroy: without any, all disks could be wiped at once.
    pub(crate) fn need_keys(&mut self) {
        let destroys = self.0.iter().any(|feature| matches!(feature, Fault(kind) if kind.destroys()));
        if destroys && self.need_buckets() {
            self.0.insert(Values);
        }
    }

    /// Whether the checks need a majority of right clocks: for expiry, and for the versions of a register after a
    /// truncation or a restore.
    pub(crate) fn needs_right_time(&self) -> bool {
        let has_new_buckets = self.has(Truncations) || self.has(BucketDeletions) || self.has(Backups);
        self.has(Expiry) || self.has(Registers) && has_new_buckets
    }

    /// No peer outvotes the clocks if all jump, and none repairs the records of a single node, or refuses its duplicate.
    pub(crate) fn spare_what_no_peer_corrects(&mut self) {
        use FaultKind::*;
        // Once a tombstone with a stamp from the future is purged, the stamps of its key fall, which the checker forbids.
        let needs_right_time = self.needs_right_time() || self.has(TombstoneGc) && self.has(Values);
        if needs_right_time {
            self.0.remove(&Fault(AllClocksJump));
        }
        if !self.has(SingleNode) {
            return;
        }
        self.0.retain(|feature| match feature {
            Fault(ClockJump | ClockDrift | LongClockError | PausedVm) => !needs_right_time,
            Fault(FailWrite | FailSync) => true,
            Fault(StartDuplicate) | Fallbacks | ManyNodes | TailLatency => false,
            Fault(kind) => !kind.destroys(),
            _ => true,
        });
    }

    /// The founder's disk is lost when its snapshot is restored, so no layout change or rollback may take its peers away.
    pub(crate) fn prepare_snapshots(&mut self) {
        if !self.has(Fault(FaultKind::RollBack)) || self.has(SingleNode) {
            self.0.remove(&OldSnapshot);
        }
        if !self.has(SingleNode) {
            self.0.remove(&SnapshotBeforeGrowth);
        }
        if self.has(SnapshotBeforeGrowth) {
            self.0.insert(Registers);
            self.0.retain(|feature| {
                !matches!(feature, LayoutChanges | Replication | Cancel | Fault(FaultKind::RollBackAll))
            });
        }
    }

    pub(crate) fn destroys_records(&self) -> bool {
        self.0.iter().any(|feature| matches!(feature, Fault(kind) if kind.destroys()))
    }

    /// Removes the features that lack another feature, or exclude another.
    fn resolve(&mut self) {
        self.prepare_snapshots();
        self.spare_what_no_peer_corrects();
        if !self.has(NewestVersion) {
            self.0.remove(&Maps);
            self.0.remove(&History);
        }
        // These lose the disks of a majority, or run a node twice. One repair mechanism alone does not heal the buckets.
        let excluding = [SingleNode, OldSnapshot, Fault(FaultKind::RollBackAll), Fault(FaultKind::StartDuplicate)];
        if !self.has(NewestVersion) || excluding.into_iter().chain(ALONE).any(|feature| self.has(feature)) {
            self.0.retain(|feature| !matches!(feature, Races | Instants | Loads | TrueTimes));
        }
        if self.need_buckets() {
            self.0.insert(Values);
        }
        if self.has(Fault(FaultKind::FullDisks)) {
            self.0.insert(Probes);
        }
        for (feature, needed) in [
            (Conditions, Files),
            (Redis, Registers),
            (Idle, Feeds),
            (TrueTimes, Fault(FaultKind::AllClocksJump)),
            (Cancel, LayoutChanges),
            (Replication, LayoutChanges),
            (Zones, LayoutChanges),
            (Fault(FaultKind::DistantZones), Zones),
            (Fault(FaultKind::ZoneOutage), Zones),
            (Generations, TombstoneGc),
        ] {
            if !self.has(needed) {
                self.0.remove(&feature);
            }
        }
        // The short steps of timed requests would make a long run too expensive.
        if self.has(Generations) {
            self.0.remove(&TailLatency);
        }
        // A duplicate node is refused only while the original replies at the member's address. Until then it counts as
        // the member, also for the phases of a layout change (REPLICATION.md, "Combined faults").
        let excluding = [Fault(FaultKind::Move), Fault(FaultKind::Destroy), LayoutChanges];
        if excluding.into_iter().any(|feature| self.has(feature)) {
            self.0.remove(&Fault(FaultKind::StartDuplicate));
        }
    }

    /// Whether the run has a feature.
    pub fn has(&self, feature: Feature) -> bool {
        self.0.contains(&feature)
    }

    /// The features in order.
    pub fn iter(&self) -> impl Iterator<Item = Feature> {
        self.0.iter().copied()
    }
}

impl FromIterator<Feature> for Features {
    fn from_iter<I: IntoIterator<Item = Feature>>(features: I) -> Self {
        Self(features.into_iter().collect())
    }
}

impl fmt::Display for Features {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&Vec::from_iter(self.iter().map(|feature| feature.to_string())).join(","))
    }
}

impl fmt::Display for Feature {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fault(kind) => write!(out, "{kind:?}"),
            feature => write!(out, "{feature:?}"),
        }
    }
}

impl FromStr for Feature {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let found = Self::all().find(|feature| feature.to_string().eq_ignore_ascii_case(name));
        found.ok_or_else(|| format!("no feature is called {name}: choose from {}", Features::from_iter(Self::all())))
    }
}
