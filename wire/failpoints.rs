//! Failpoints: deliberate bugs that tests switch on, to prove that the tests catch them.
//!
//! Planted bugs are compiled only with the feature `failpoints`, which is off by default and refused in a release build
//! of the server. The bug is chosen at run time, so that one build serves all tests.

/// Whether this build has failpoints.
pub const ENABLED: bool = cfg!(feature = "failpoints");

/// The environment variable that names the bug of a server process. A build without failpoints ignores it.
pub const VARIABLE: &str = "PLANTED_CARTWHEEL_BUG";

macro_rules! planted_bugs {
    ($($(#[$doc:meta])* $bug:ident,)*) => {
        /// A bug that can be planted.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[repr(u16)]
        pub enum PlantedBug { $($(#[$doc])* $bug,)* }

        impl PlantedBug {
            /// The bug with this name, such as `skip-the-sync`.
            pub fn of_name(name: &str) -> Option<Self> {
                let name = name.replace('-', "");
                [$(Self::$bug),*].into_iter().find(|bug| format!("{bug:?}").eq_ignore_ascii_case(&name))
            }
        }
    };
}

planted_bugs! {
    /// A replica acknowledges a record that is only queued for the store.
    AcknowledgeBeforeWrite,
    /// A restarted shard issues dots under the origin that it used before the restart.
    ReuseAnOrigin,
    /// The committer reports a batch as synced without syncing the batch.
    SkipTheSync,
    /// The last writer wins in a siblings bucket.
    LastWriterWins,
    /// A replica replies with a version that is not synced.
    ReplyBeforeSync,
    /// A retry loses its request id: a coordinator treats each attempt as a new write.
    IgnoreRequestId,
    /// A read replies before read repair has stored the returned values on W owners.
    ReplyBeforeReadRepair,
    /// A shard keeps its origin after finding a corrupt record, and so claims dots that the shard may have lost.
    KeepOriginOfLostDots,
    /// A last-writer-wins write is stamped by the clock alone, ignoring the stamp in the write's context.
    IgnoreContextStamp,
    /// A restarted replica keeps the queue of its last incarnation.
    KeepQueueAfterRestart,
    /// A session waits for ever for a client that died in the middle of a request.
    WaitForDeadClient,
    /// A listing asks one owner of each partition, whatever r is.
    ListOneOwner,
    /// An owner confirms the leaves of a listing, whatever its own sums are.
    ConfirmOtherSums,
    /// The ballot of a register stays cached when a later record is too large for the cache.
    KeepACachedBallot,
    /// A listing returns the values of the first owner, whatever the others have.
    ListValuesOfOneOwner,
    /// The first read of a watch reports the value of a majority, although another owner has a later one.
    WatchValuesOfAMajority,
    /// A listing shows a key that one owner has deleted, without a get.
    ListDisputedKeys,
/// A listing shows the keys of other buckets too.
    ListOtherBuckets,
    /// A page of a listing has one key more than its limit.
    OverfillAPage,
    /// A page of a listing reports the wrong partition as incomplete: the partition after the right one.
    MisreportIncomplete,
    /// A client ignores its timeout, and waits for a reply for as long as the connection lasts.
    IgnoreClientTimeout,
    /// A client draws its request ids from a small range.
    CollideRequestIds,
    /// Losing values stay beside the winner in a last-writer-wins bucket.
    KeepLwwLosers,
    /// A page of a listing starts with the last key of the page before.
    RepeatLastKeyOfPage,
    /// A last-writer-wins delete is stamped like a put, ignoring the values that the delete's context covers.
    StampADeleteLikeAPut,
    /// A replica acknowledges a hint that it has not recorded.
    AckUnstoredHint,
    /// An owner and its fallback count as two replicas for a quorum.
    CountAFallbackTwice,
    /// A fallback acknowledges a record without a hint for its owner.
    SkipFallbackHint,
    /// A record is written without updating its Merkle tree leaf.
    SkipMerkleLeafUpdate,
    /// A reply's context has a later stamp than the value in the same reply.
    ReplyWithLaterStamp,
    /// A node merges a peer's slice clock before receiving the peer's records.
    MergeClockBeforeRecords,
    /// The floor of a slice omits an owner that is down.
    PurgeWithoutDownOwner,
    /// A node that has lost its data replies "not found" to reads.
    ReadBeforeRebuild,
    /// An origin is closed although a shard still issues dots under that origin.
    CloseOriginInUse,
    /// A store that was restored from an old copy replies to reads at once.
    TrustRestoredStore,
    /// Reads switch to the new owners of a slice before its transfer is complete.
    ReadBeforeTransfer,
    /// When n falls, the owners that stay copy nothing from the other old owners.
    ShrinkWithoutATransfer,
    /// A node deletes records held for former owners, without first copying the records to the current owners.
    CleanUpWithoutHandoff,
    /// During a rebalance, a write skips the quorum of the old owners although the old owners still serve reads.
    SkipOldOwnerQuorum,
    /// A voter agrees to two layouts for one epoch.
    CommitTwice,
    /// A slice clock claims writes whose records the node has handed off and removed.
    KeepClockAfterHandoff,
    /// A force-removed member is admitted when it comes back.
    AdmitForceRemovedNode,
    /// The consistency level `each` is met by a majority of all owners, regardless of their zones.
    CountZonesTogether,
    /// A superseded write leaves no dedup id, although retries of the write may still arrive.
    DropDedupIdsAtOnce,
    /// A replica stores a record that was in flight for too long, although the record's origin may be closed.
    IgnoreMaxWriteAge,
    /// The scrub removes no dedup ids.
    KeepTheDedupIds,
    /// A rolled-back store rejoins its cluster although one side has closed generations that the other side has used.
    AdmitAnOutdatedStore,
    /// An old copy of the only member of a layout rejoins the cluster that has grown since, with the registers that it
    /// has written alone.
    AdmitTheCopyOfASingleNode,
    /// The only member of a layout serves registers before it has heard from its seeds.
    ServeBeforeASeedReplies,
    /// An exhausted owner refuses every new version, also one that keeps the record's size, or that a get needs.
    RefuseEveryNewVersion,
    /// A coordinator stamps a write on arrival, ignoring the stamp from the client.
    StampOnArrival,
    /// A node stamps writes by its own clock although no majority of the members has verified that clock.
    TrustALoneClock,
    /// A former owner drops a slice whose records the owners' clocks don't cover.
    DropUncoveredSlice,
    /// Expiry removes all versions of a record, also those without an expiry.
    ExpireConcurrentWrites,
    /// An index entry is written with a later batch than its record.
    IndexOutsideTheBatch,
    /// A remove covers later dots of the origins that it has observed.
    RemoveUnobservedAdds,
    /// A user who may read a bucket may also write it.
    LetReadersWrite,
    /// A node accepts a peer's link without checking the name in the peer's certificate.
    AcceptAnyCertificate,
    /// The HTTP API serves a page of another origin.
    ServeAnyOrigin,
    /// A draining node tells a client that its requests in flight were not started.
    DrainWithoutWaiting,
    /// The gateway replaces no value with a plain overwrite.
    ReplaceWithoutContext,
    /// A backup reads the owners before hinted handoff and anti-entropy have brought them every write.
    BackUpUnrepaired,
    /// The metadata does not keep the id of a deleted bucket, whose records become orphans.
    DropDeletedBucketIds,
    /// A delete of a counter covers only dots, so the next increment of a run brings the run's whole total back.
    DeleteCountersByDots,
    /// The median of the clocks counts as verified if a majority has replied, although the clocks disagree.
    VerifyByTheMidpoint,
    /// A delayed attempt of an operator's command is applied after its acknowledged retry.
    IgnoreCommandIds,
    /// An acceptor promises the same round to two proposers.
    PromiseTwice,
    /// A proposer builds on its own record of an earlier round.
    SkipThePull,
    /// A proposer's catch-up counts an owner that has not recovered.
    CatchUpFromAnOldCopy,
    /// A proposer's catch-up counts an owner that has restarted between its promise and the exchange.
    CatchUpAcrossAStart,
    /// An acceptor votes for a record of a round below its promise.
    AcceptBelowPromise,
    /// A proposer answers gets and failed conditions without a quorum.
    FailLocally,
    /// A linearizable get returns the newest record of a quorum, however few owners have it.
    ReadTheNewest,
    /// A record that anti-entropy has copied counts as a vote.
    CountCopiesAsVotes,
    /// A register applies the retry of a write again.
    IgnoreDedupEntries,
    /// A register applies a retry whose dedup entry may be evicted.
    IgnoreEvictedStamp,
    /// A register applies a first attempt after the dedup entry of its retry was evicted.
    IgnoreRepeatStamp,
    /// A retry that changes no value is answered without a write.
    AnswerRepeatsByARead,
    /// A retry whose condition fails leaves no dedup entry.
    ForgetFailedRepeats,
    /// A register counts its versions from 1, and starts again after a delete.
    CountVersions,
    /// A linearizable get hides a value that has expired by the clock of its own node.
    ExpireAtTheReader,
    /// In a layout change, a majority of the old owners alone chooses the value of a register.
    SkipJointQuorum,
    /// An acceptor serves proposers that still use the owners of an earlier layout.
    ServeEarlierStages,
    /// An empty store counts for the quorums of registers before its recovery.
    CountALostStore,
    /// A store that has just started counts for the quorums of registers like a recovered store.
    TrustAStart,
    /// A new or truncated bucket takes its versions from rounds that began before the bucket.
    IgnoreTheRoundFloor,
    /// A node's time stays verified although its monotonic clock has stood still.
    TrustTheTimeAfterASuspend,
    /// The health verdicts count `local` and `each` as a majority of all owners.
    JudgeWithoutZones,
    /// A shard coordinates a key that a truncation has just moved to another shard.
    KeepTheShardAfterTruncation,
    /// The monitor finds no sick node and no slow link.
    RankAllPeersAlike,
    /// The size of a bucket keeps the bytes of replaced values.
    CountReplacedValues,
    /// A merge consults no slice clock, and so keeps values whose tombstones are purged.
    IgnoreSliceClocks,
    /// A proposer builds on a pulled record that its slice clock proves obsolete.
    BuildOnAnObsoletePull,
    /// A GC round ends without its last exchanges, which bring an owner the records that it has lost in a crash.
    SkipLastGcExchanges,
    /// A GC round does not wait for the records that are in flight.
    SkipGcGracePeriod,
    /// A proposer applies a write of any age, although tombstone GC may have purged its dedup entry.
    ApplyOldWrites,
    /// A new owner counts the votes that it has from a cancelled layout change.
    KeepOldVotes,
    /// A recovery needs only a majority of the owners.
    RecoverFromAMajority,
    /// A majority of a register's owners can be force-removed without `--accept-data-loss`.
    ForceRemoveAMajority,
    /// A node admits the nodes of another cluster as its peers.
    AdmitAnotherCluster,
    /// A cursor passes a write that the log of its coordinator has missed.
    TrustTheFirstLog,
    /// Both of the last two: the get of an event causes the next event.
    LetAWatchFeedItself,
    /// A cursor needs no proof for a change log whose store no member has.
    TrustUnknownLogs,
    /// A retry of Redis commands runs them again if their replies do not fit a dedup entry.
    RunRepeatedCommands,
    /// A get joins a batch whose Accept was sent before the get began.
    JoinASentBatch,
    /// A query takes the record of one owner, whatever the other owners have.
    QueryOneOwner,
    /// An owner leaves its tombstones out of its reply to a query, and a key that no reply has counts as absent.
    QueryWithoutTombstones,
    /// A query ends its page after one round trip.
    EndAQueryPageEarly,
    /// A transaction prepares its keys before its record exists.
    PrepareBeforeBegin,
    /// An item that only checks a condition takes no intent.
    CheckWithoutAnIntent,
    /// A prepare replaces the intent of another transaction.
    PrepareOverAnIntent,
    /// A key lock replaces the intent of another transaction.
    ReserveOverAnIntent,
    /// The Redis port commits the result of commands on several keys without checking that these keys are unchanged.
    CommitAStaleRedisRun,
    /// The DynamoDB port gives each attempt of an SDK's call a request id of its own.
    IgnoreTheInvocationId,
    /// An SDK's retry runs although the item may have evicted the dedup entry of the first attempt.
    RunAForgottenRetry,
    /// After a jump of all clocks, an item takes the dedup entries from before the jump for old.
    AgeEntriesByAJumpedClock,
    /// A read of a global index returns the item of a stale entry.
    TrustAnIndexEntry,
    /// The indexer writes no missing entry.
    SkipIndexRepair,
    /// The indexer removes no stale entry.
    SkipIndexSweep,
    /// A stale index entry is deleted even if it was written again meanwhile.
    RemoveAChangedIndexEntry,
    /// An SDK's retry of a table's change is validated against the table that its first attempt has left.
    RefuseARetriedTableChange,
    /// A transaction commits whichever `Begin` has made its record pending.
    CommitAnyBegin,
    /// Any intent of a committed attempt is applied, also one that a late copy of a prepare has left.
    ApplyAnyIntent,
    /// The resolution of one attempt discards the intent of another.
    ResolveAnyAttempt,
    /// An intent is discarded while its transaction record stays pending.
    DiscardBeforeAbort,
    /// A committed transaction record is removed although some of its intents are unresolved.
    DropACommittedRecord,
    /// A transaction record is removed as soon as its intents are resolved.
    ForgetTheOutcome,
    /// A forward jump of the cluster time expires the transaction records.
    ExpireOutcomesAfterAJump,
    /// A failed condition is not kept in the transaction record.
    ForgetAFailedTransaction,
    /// A transaction with a reused request id gets the outcome of the earlier transaction.
    IgnoreTheDigest,
    /// A get returns the old value of a key that has an intent.
    ReadPastAnIntent,
    /// A write or an expiry changes the value of a key that has an intent.
    WritePastAnIntent,
    /// Tombstone GC purges a key that has an intent and no value.
    PurgeAnIntent,
    /// A snapshot read reads each key once.
    ReadASnapshotOnce,
    /// A snapshot read compares versions, and no ballots.
    CompareOnlyVersions,
    /// The probe of the DynamoDB port counts no peer towards a quorum.
    ProbeWithoutPeers,
    /// A node compares its delays only with those of its peers, also of the sick ones.
    JudgeOnlyByPeers,
    /// The retry of a committed transaction succeeds although its buckets were truncated or restored since.
    ReplayAcrossATruncation,
    /// A page of a global index lacks an item that has left the index key of its entry.
    DropAMovedItem,
    /// The old entry of an item that has a new index sort key is deleted at once.
    RemoveAMovedEntryAtOnce,
    /// A repair trusts the key logs, although their changes don't explain the difference of the Merkle leaves.
    TrustTheKeyLog,
    /// A tombstone gets no entry in the index of tombstones.
    SkipTheTombstoneIndex,
    /// A node reports an erasure without waiting for the deletes that it has missed.
    EraseBeforeTheGcRound,
    /// A dead range stays as it is when a key in it is written.
    KeepADeadRangeAfterAWrite,
    /// A query ignores a tombstone of one owner, because another owner has skipped its key.
    TrustAnotherOwnersDeadRange,
    /// A transaction keeps the key locks above a key for which it waits.
    WaitWithHigherKeyLocks,
    /// The key locks of a transaction belong to the attempt that prepares the keys.
    LockAsThePreparingAttempt,
    /// A Redis connection runs its plain commands before the transactions that have arrived earlier.
    OvertakeAPendingTransaction,
    /// The commands of a Redis pipeline on different keys run in parallel, also in a database with transactions.
    RunAPipelineInParallel,
    /// A bucket with sloppy quorums is truncated while members are cut off.
    TruncateWithAMajority,
    /// The registers of a slice are served again after a majority of its owners has lost its data.
    ServeLostSlices,
    /// A conditional write outside a linearizable bucket asks for no promises.
    WriteWithoutPromises,
    /// A replica removes the entry of a local index with the record that needs it.
    RemoveALocalEntryAtOnce,
    /// A node purges the removal of an entry although the get of its item has failed.
    PurgeAnUnconfirmedRemoval,
    /// A local index has no entry for the value of an intent.
    SkipTheEntriesOfAnIntent,
    /// The removal of a map's counter covers only dots, so the next increment of a run brings the run's whole total back.
    RemoveFieldsByDots,
    /// A map drops the reset of a removed counter before all owners have the reset.
    DropUnsettledResets,
    /// The update of a map ignores the versions that only its read has found.
    UpdateFieldsWithoutTheRead,
    /// A drainer replaces a segment that a rival has put.
    OverwriteASegment,
    /// A drainer trims the outboxes before it puts their segment.
    TrimBeforeAppend,
    /// A drainer that begins does not trim the changes of the last segment.
    ReadBeforeTrim,
    /// A trim also removes the later changes that have the same timestamp.
    TrimByTimestamp,
    /// A reader of a history skips the segments that the retention has deleted.
    IgnoreTheFirstSegment,
    /// A full outbox drops its changes, and takes the write.
    DropAFullOutbox,
    /// The change feed of a bucket with a history compares versions, which a put and a delete leave at zero.
    LogOnlyNewVersions,
    /// A drainer's read of all keys leaves out the tombstones.
    ReadAllWithoutTombstones,
    /// A change gets its proposer's time, even if its key has a later timestamp.
    LetATimestampFall,
    /// A commit has the least timestamp of its keys, and not the greatest.
    CommitBelowItsKeys,
    /// An expiry leaves no change in the outbox.
    ExpireWithoutAChange,
    /// A DynamoDB stream has a record for a put that leaves its item as it was.
    StreamUnchangedItems,
    /// `backup follow` copies no changes while it creates a backup.
    PauseTheFollower,
    /// A transaction commits without a look at the floors of its histories.
    CommitBelowTheFloor,
    /// A drainer closes the floor with a page of the feed that has not caught up.
    CloseWithALaggingPage,
    /// A late change keeps its timestamp, although that is closed.
    KeepAClosedTimestamp,
    /// The closing of the present ignores changes with later timestamps.
    CloseBelowTheNewestChange,
    /// A history does not notice that the clocks were set back.
    OverlookAClockStep,
    /// A node that starts does not compare the cluster time with the one that it has saved.
    ForgetTheTimeAtAStart,
    /// A temporary history begins without the outboxes and intents from before its first cursor.
    BeginWithoutDueKeys,
    /// A load replaces a bucket that it has found empty only before the seal.
    CommitWithoutASeal,
    /// Tombstone GC closes the origin of a load that has not ended.
    CloseTheOriginOfALoad,
    /// The retention of a history trusts a cluster time that has just jumped ahead.
    PurgeByAJumpedClock,
    /// A restore to a time does not undo the changes that were made during its copy.
    UndoOnlyUntilTheCopy,
    /// A restore takes the value of a copied register, whose last changes may never have been chosen.
    RestoreWithTheOutbox,
    /// A proposer that has not heard of a deletion goes on writing the deleted bucket.
    WriteADeletedBucket,
    /// The change feed does not log the Prepare of a write.
    OmitPreparesFromTheFeed,
    /// A drainer takes the outbox of the newest record, although no quorum has votes for that record.
    DrainAnUnchosenWrite,
    /// The command that turns a history on succeeds although a member has not saved the policy.
    SkipTheAnnouncement,
    /// A proposer that has not heard of a history drops a register's outbox.
    DropALaterHistory,
    /// A trim removes the changes of any history, and not only those of its own.
    TrimAnyHistory,
    /// The job `gc` never gets a register with an outbox.
    KeepAnEndedOutbox,
    /// A history begins without a read of all keys.
    BeginWithoutAScan,
    /// The instant of a backup is the start of its copy, and not the end.
    TakeTheInstantBeforeTheCopy,
}

#[cfg(feature = "failpoints")]
mod planted {
    use std::cell::Cell;
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::PlantedBug;

    const NONE: u32 = u32::MAX;

    static IN_PROCESS: AtomicU32 = AtomicU32::new(NONE);

    thread_local! {
        static ON_THREAD: Cell<Option<PlantedBug>> = const { Cell::new(None) };
    }

    /// Plants a bug in the whole process.
    pub fn plant(bug: Option<PlantedBug>) {
        IN_PROCESS.store(bug.map_or(NONE, |bug| bug as u32), Ordering::Relaxed);
    }

    /// Plants a bug for this thread only. A simulated cluster has one thread, so other tests can run beside it.
    pub fn plant_on_thread(bug: Option<PlantedBug>) {
        ON_THREAD.set(bug);
    }

    pub fn is_planted(bug: PlantedBug) -> bool {
        IN_PROCESS.load(Ordering::Relaxed) == bug as u32 || ON_THREAD.get() == Some(bug)
    }
}

#[cfg(feature = "failpoints")]
pub use planted::{is_planted, plant, plant_on_thread};

#[cfg(feature = "failpoints")]
mod switched {
    use std::cell::Cell;

    thread_local! {
        static REPAIRS_READS: Cell<bool> = const { Cell::new(true) };
        static ALLOWS_USERS: Cell<bool> = const { Cell::new(false) };
    }

    /// Switches read repair on or off for all nodes on this thread. Each simulated cluster has its own thread.
    pub fn switch_read_repair(on: bool) {
        REPAIRS_READS.set(on);
    }

    pub fn repairs_reads() -> bool {
        REPAIRS_READS.get()
    }

    /// Lets the nodes that start on this thread change users although they have no TLS, which is not simulated.
    pub fn allow_users_without_tls(on: bool) {
        ALLOWS_USERS.set(on);
    }

    pub fn allows_users_without_tls() -> bool {
        ALLOWS_USERS.get()
    }
}

#[cfg(feature = "failpoints")]
pub use switched::{allow_users_without_tls, allows_users_without_tls, repairs_reads, switch_read_repair};

/// The simulator's takeover: a consumer stalls just before a write, and the other nodes consume its shares meanwhile.
#[cfg(feature = "failpoints")]
pub mod takeover {
    use std::cell::Cell;
    use std::time::Duration;

    use crate::node::NodeId;

    thread_local! {
        static ARMED: Cell<Option<(NodeId, Duration)>> = const { Cell::new(None) };
        static STALLED: Cell<Option<NodeId>> = const { Cell::new(None) };
        static RESUMED: Cell<Option<NodeId>> = const { Cell::new(None) };
    }

    /// Stalls the next write of a node's extensions for some time, unless a write is stalled now.
    pub fn arm(node: NodeId, length: Duration) {
        if STALLED.get().is_none() {
            ARMED.set(Some((node, length)));
        }
    }

    /// The time for which a write of this node's extensions must wait, after which the caller calls [`end`].
    pub fn begin(node: NodeId) -> Option<Duration> {
        let (_, length) = ARMED.get().filter(|(armed, _)| *armed == node)?;
        ARMED.set(None);
        STALLED.set(Some(node));
        Some(length)
    }

    pub fn end() {
        RESUMED.set(STALLED.take());
    }

    pub fn stalled_node() -> Option<NodeId> {
        STALLED.get()
    }

    /// True once after each stall of this node.
    pub fn take_resumed(node: NodeId) -> bool {
        RESUMED.get() == Some(node) && RESUMED.take().is_some()
    }

    pub fn reset() {
        ARMED.set(None);
        STALLED.set(None);
        RESUMED.set(None);
    }
}

/// No consumer stalls in a build without the feature.
#[cfg(not(feature = "failpoints"))]
pub mod takeover {
    use std::time::Duration;

    use crate::node::NodeId;

    pub const fn begin(_node: NodeId) -> Option<Duration> {
        None
    }

    pub const fn end() {}

    pub const fn stalled_node() -> Option<NodeId> {
        None
    }

    pub const fn take_resumed(_node: NodeId) -> bool {
        false
    }
}

/// Users always need TLS in a build without the feature.
#[cfg(not(feature = "failpoints"))]
pub const fn allows_users_without_tls() -> bool {
    false
}

/// Read repair is always on in a build without the feature.
#[cfg(not(feature = "failpoints"))]
pub const fn repairs_reads() -> bool {
    true
}

/// No bug is planted in a build without the feature.
#[cfg(not(feature = "failpoints"))]
pub const fn is_planted(_bug: PlantedBug) -> bool {
    false
}

/// No bug can be planted in a build without the feature.
#[cfg(not(feature = "failpoints"))]
pub const fn plant(_bug: Option<PlantedBug>) {}
