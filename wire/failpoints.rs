//! Failpoints: deliberate bugs that tests switch on, to prove that the tests catch them.
//!
//! Planted bugs are compiled only with the feature `failpoints`, which is off by default and refused in a release build
//! of the server. The bug is chosen at run time, so that one build serves all tests.

/// Whether this build has failpoints.
pub const ENABLED: bool = cfg!(feature = "failpoints");

/// The environment variable that names the bug of a server process. A build without failpoints ignores it.
pub const VARIABLE: &str = "PLANTED_CARTWHEEL_BUG";

/// A bug that can be planted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum PlantedBug {
    /// A replica acknowledges a record that is only queued for the store.
    AcknowledgeBeforeWrite = 1,
    /// A replica looks for a record in the store and ignores queued writes.
    IgnoreQueuedWrites = 2,
    /// A restarted shard issues dots under the origin that it used before the restart.
    ReuseAnOrigin = 3,
    /// The committer reports a batch as synced without syncing the batch.
    SkipTheSync = 4,
    /// A merge keeps the local values of a record and drops their incoming siblings.
    DropASibling = 5,
    /// The last writer wins in a siblings bucket.
    LastWriterWins = 6,
    /// A replica replies with a version that is not synced.
    ReplyBeforeSync = 7,
    /// A context is accepted for any key.
    ContextOfAnotherKey = 8,
    /// A retry loses its request id: a coordinator treats each attempt as a new write.
    IgnoreRequestId = 9,
    /// A restarted coordinator reuses the operation ids of its last incarnation.
    ReuseOperationIds = 10,
    /// A read replies before read repair has stored the returned values on W owners.
    ReplyBeforeReadRepair = 11,
    /// A replica replaces a corrupt record with any incoming record, and counts for the key's quorums again.
    OverwriteCorruptRecord = 12,
    /// A corrupt record is never repaired.
    SkipCorruptionRepair = 13,
    /// A shard keeps its origin after finding a corrupt record, and so claims dots that the shard may have lost.
    KeepOriginOfLostDots = 14,
    /// An owner that is found stale after the reply to the client gets no repair.
    SkipLateReadRepair = 15,
    /// A coordinator accepts requests without a limit on the number in flight.
    SkipLoadShedding = 16,
    /// A node admits a second live process that has the same node id as a peer.
    AdmitDuplicateNode = 17,
    /// A last-writer-wins write is stamped by the clock alone, ignoring the stamp in the write's context.
    IgnoreContextStamp = 18,
    /// The lower stamp wins in a last-writer-wins bucket.
    KeepTheLowerStamp = 19,
    /// Requests in flight to a peer take none of its credits.
    TakeNoCredits = 20,
    /// Replica requests and forwarded requests share the credits of a peer.
    ShareForwardCredits = 21,
    /// In a buffered bucket, a replica acknowledges a record that is only queued for the store.
    AckQueuedBufferedWrite = 22,
    /// A buffered bucket syncs no replica to disk, even if a write sets `dw`.
    IgnoreDw = 23,
    /// A restarted replica keeps the queue of its last incarnation.
    KeepQueueAfterRestart = 24,
    /// A session waits for ever for a client that died in the middle of a request.
    WaitForDeadClient = 25,
    /// A listing asks one owner of each partition, whatever r is.
    ListOneOwner = 26,
    /// After a full page, a listing skips the rest of the partition in which the page ended.
    SkipKeysAfterFullPage = 27,
    /// The outcomes of a batch are sent in the order of their arrival.
    ReorderBatchReplies = 28,
    /// A listing shows the keys of other buckets too.
    ListOtherBuckets = 29,
    /// A page of a listing has one key more than its limit.
    OverfillAPage = 30,
    /// A page of a listing reports the wrong partition as incomplete: the partition after the right one.
    MisreportIncomplete = 31,
    /// A client ignores its timeout, and waits for a reply for as long as the connection lasts.
    IgnoreClientTimeout = 32,
    /// A client draws its request ids from a small range.
    CollideRequestIds = 33,
    /// A write drops the versions that its context covers and does not remember their dots.
    DropSupersededDots = 34,
    /// Losing values stay beside the winner in a last-writer-wins bucket.
    KeepLwwLosers = 35,
    /// A merge gives a new stamp to each version that is added to the record.
    StampAMerge = 36,
    /// A page of a listing starts with the last key of the page before.
    RepeatLastKeyOfPage = 37,
    /// A coordinator that recognizes a retried write replies at once, without waiting for a quorum.
    AckRetryWithoutQuorum = 38,
    /// A delete gets no dot, so its reply has the same context as the preceding read.
    IssueNoDotForDelete = 39,
    /// A merge drops the dedup ids of both records.
    DropDedupIdsAtAMerge = 40,
    /// If a retried write has several dots, a merge keeps one dot and treats the other dots as superseded.
    DropAliasesAtAMerge = 41,
    /// A last-writer-wins delete is stamped like a put, ignoring the values that the delete's context covers.
    StampADeleteLikeAPut = 42,
    /// A blind put in a bucket that refuses conflicts checks only its coordinator's record.
    PutBlindWithoutARead = 43,
    /// A replica acknowledges a hint that it has not recorded.
    AckUnstoredHint = 44,
    /// An owner and its fallback count as two replicas for a quorum.
    CountAFallbackTwice = 45,
    /// A fallback counts for a quorum that requires owners.
    CountAFallbackAsOwner = 46,
    /// A fallback acknowledges a record without a hint for its owner.
    SkipFallbackHint = 47,
    /// A hint is removed although its record has changed since the delivery.
    RemoveHintOfNewerRecord = 48,
    /// A fallback keeps its origin after handing off a record with dots of that origin.
    KeepOriginAfterHandoff = 49,
    /// A member list drops removed members, and an outdated list brings them back.
    DropMemberTombstone = 50,
    /// A restarted node delivers none of the hints that were recorded before the restart.
    LoseHintsAtRestart = 51,
    /// A peer that was down once is never asked again.
    NeverMarkPeerUp = 52,
    /// A record is written without updating its Merkle tree leaf.
    SkipMerkleLeafUpdate = 53,
    /// A reply's context has a later stamp than the value in the same reply.
    ReplyWithLaterStamp = 54,
    /// An anti-entropy exchange skips the last child of each tree node.
    SkipLastMerkleChild = 55,
    /// A node merges a peer's slice clock before receiving the peer's records.
    MergeClockBeforeRecords = 56,
    /// A node keeps the clock of a slice after losing a record of the slice.
    KeepClockOfLostRecord = 57,
    /// A slice clock covers the node's own writes before any store has written them.
    AdvanceClockBeforeWrite = 58,
    /// A node merges the slice clock of a peer that could not read all its records.
    MergeClockOfUnreadable = 59,
    /// A tombstone is purged after a fixed time, even if an owner has not seen the delete.
    PurgeTombstonesByTime = 60,
    /// The floor of a slice omits an owner that is down.
    PurgeWithoutDownOwner = 61,
    /// A node that has lost its data replies "not found" to reads.
    ReadBeforeRebuild = 62,
    /// An origin is closed although a shard still issues dots under that origin.
    CloseOriginInUse = 63,
    /// An origin is closed while a fallback that may hold a write of that origin is down.
    CloseOriginWithNodeDown = 64,
    /// Pruning removes the counters of superseded writes that other owners may still hold.
    PruneAboveTheFloor = 65,
    /// A store that was restored from an old copy replies to reads at once.
    TrustRestoredStore = 66,
    /// Reads switch to the new owners of a slice before its transfer is complete.
    ReadBeforeTransfer = 67,
    /// A node deletes records held for former owners, without first copying the records to the current owners.
    CleanUpWithoutHandoff = 68,
    /// During a rebalance, a write skips the quorum of the old owners although the old owners still serve reads.
    SkipOldOwnerQuorum = 69,
    /// A replica counts for the quorum of an operation that began under an earlier layout.
    CountReplyAcrossLayouts = 70,
    /// A voter agrees to two layouts for one epoch.
    CommitTwice = 71,
    /// A slice clock claims writes whose records the node has handed off and removed.
    KeepClockAfterHandoff = 72,
    /// An exchange treats records as purged when the peer has only left them out of its reply.
    TreatOmittedAsPurged = 73,
    /// A force-removed member is admitted when it comes back.
    AdmitForceRemovedNode = 74,
    /// Requests need a quorum of the old owners, force-removed ones included.
    CountForceRemovedOwners = 75,
    /// The consistency level `each` is met by a majority of all owners, regardless of their zones.
    CountZonesTogether = 76,
    /// A superseded write leaves no dedup id, although retries of the write may still arrive.
    DropDedupIdsAtOnce = 77,
    /// A replica stores a record that was in flight for too long, although the record's origin may be closed.
    IgnoreMaxWriteAge = 78,
    /// A node merges the peer's slice clock from the end of an exchange, instead of the clock from the start.
    MergeClockOfExchangeEnd = 79,
    /// An exchange keeps a local value that the peer has already seen and superseded.
    KeepSupersededValue = 80,
    /// The scrub removes no dedup ids.
    KeepTheDedupIds = 81,
    /// An anti-entropy pull names a Merkle tree node together with that tree node's ancestor.
    PullOverlappingNodes = 82,
    /// An anti-entropy pull ends after the first reply, although the reply has a cursor to further records.
    IgnorePullCursor = 83,
    /// In a buffered bucket, a read's context omits the request ids of writes that were not retried.
    OmitUnsyncedRequestIds = 84,
    /// A node does not send a rebuilding peer the records that are still queued for the store.
    SkipQueueInRebuild = 85,
    /// A rebuilding node tells its peers that its store is empty, although records are queued for the store.
    ReportEmptyDespiteQueue = 86,
    /// A rebuild waits for an owner that an operator has removed.
    WaitForRemovedOwner = 87,
    /// Cleanup stops at an unreadable slice, and does not drain the remaining slices.
    AbortCleanupAtBadSlice = 88,
    /// A put's context covers superseded dots of other clients, but not the values that those writes replaced.
    CoverTheWritesOfOthers = 89,
    /// A coordinator accepts a forwarded write that was in flight for too long.
    AcceptLateForward = 90,
    /// An old copy of a store serves reads at once, although another store has replaced the copy since.
    TrustAReplacedStore = 91,
    /// A replica replies `Same` to every read that carries a Merkle leaf hash, even if the local hash differs.
    ConfirmAnyLeaf = 92,
    /// A merge discards a version from a closed origin, but lets that version's history supersede a live value.
    TrustAClosedOrigin = 93,
    /// A store that has lost its write-ahead logs keeps the slice clocks that cover the lost records.
    KeepClocksWithoutLogs = 94,
    /// Later writes evict the dedup id of a retried write as if the write had not been retried.
    EvictRetriedDedupIds = 95,
    /// The context of a read from a minority of the owners lacks the request ids of the returned values.
    OmitIdsOfMinorityRead = 96,
    /// A layout change continues although its new owners were removed before their transfers completed.
    RebalanceOntoDeadNodes = 97,
    /// A node takes puts and transfers however full its disk is.
    IgnoreAFullDisk = 98,
    /// A coordinator stamps a write on arrival, ignoring the stamp from the client.
    StampOnArrival = 99,
    /// A node stamps writes by its own clock although no majority of the members has verified that clock.
    TrustALoneClock = 100,
    /// A last-writer-wins put is acknowledged although a stored value has a later stamp.
    AcknowledgeAnOutrankedPut = 101,
    /// An exchange continues after a layout change, and joins its clocks.
    ExchangeAcrossLayouts = 102,
    /// A table is ingested although some of its keys have local records.
    IngestOverNewerWrites = 103,
    /// A former owner drops a slice whose records the owners' clocks don't cover.
    DropUncoveredSlice = 104,
    /// A bucket that is created again gets the id of the deleted bucket.
    ReuseDeletedBucketId = 120,
    /// A write that was stamped before its bucket was truncated is applied to the emptied bucket.
    AcceptTruncatedWrite = 126,
    /// Expiry removes all versions of a record, also those without an expiry.
    ExpireConcurrentWrites = 121,
    /// An index entry is written with a later batch than its record.
    IndexOutsideTheBatch = 122,
    /// Every owner decides conditional writes.
    CheckConditionAnywhere = 123,
    /// A remove covers later dots of the origins that it has observed.
    RemoveUnobservedAdds = 124,
    /// The versions of old origins are folded without their totals.
    LoseFoldedIncrements = 125,
    /// A user who may read a bucket may also write it.
    LetReadersWrite = 110,
    /// A node accepts a peer's link without checking the name in the peer's certificate.
    AcceptAnyCertificate = 111,
    /// The HTTP API serves a page of another origin.
    ServeAnyOrigin = 112,
    /// A draining node tells a client that its requests in flight were not started.
    DrainWithoutWaiting = 134,
    /// An increment reports the total of its coordinator alone.
    ReportLocalTotal = 136,
    /// The gateway replaces no value with a plain overwrite.
    ReplaceWithoutContext = 137,
    /// A backup reads the owners before hinted handoff and anti-entropy have brought them every write.
    BackUpUnrepaired = 135,
    /// The metadata does not keep the id of a deleted bucket, whose records become orphans.
    DropDeletedBucketIds = 133,
    /// An owner that lacks a counter begins a new window of expiry without asking the other owners.
    RestartCounterExpiry = 132,
    /// A delete of a counter covers only dots, so the next increment of a run brings the run's whole total back.
    DeleteCountersByDots = 131,
    /// A remove takes the adds that its coordinator has, and not only those that its client has observed.
    ObserveAtEachAttempt = 130,
    /// The median of the clocks counts as verified if a majority has replied, although the clocks disagree.
    VerifyByTheMidpoint = 129,
    /// A delayed attempt of an operator's command is applied after its acknowledged retry.
    IgnoreCommandIds = 128,
    /// A cancellation takes the metadata that its node knows, while the new members go on choosing revisions.
    CancelOutsidePaxos = 127,
}

impl PlantedBug {
    /// Every bug with its name.
    pub const ALL: [(&'static str, Self); 125] = [
        ("acknowledge-before-write", Self::AcknowledgeBeforeWrite),
        ("ignore-queued-writes", Self::IgnoreQueuedWrites),
        ("reuse-an-origin", Self::ReuseAnOrigin),
        ("skip-the-sync", Self::SkipTheSync),
        ("drop-a-sibling", Self::DropASibling),
        ("last-writer-wins", Self::LastWriterWins),
        ("reply-before-sync", Self::ReplyBeforeSync),
        ("context-of-another-key", Self::ContextOfAnotherKey),
        ("ignore-request-id", Self::IgnoreRequestId),
        ("reuse-operation-ids", Self::ReuseOperationIds),
        ("reply-before-read-repair", Self::ReplyBeforeReadRepair),
        ("skip-corruption-repair", Self::SkipCorruptionRepair),
        ("overwrite-corrupt-record", Self::OverwriteCorruptRecord),
        ("keep-origin-of-lost-dots", Self::KeepOriginOfLostDots),
        ("skip-late-read-repair", Self::SkipLateReadRepair),
        ("skip-load-shedding", Self::SkipLoadShedding),
        ("admit-duplicate-node", Self::AdmitDuplicateNode),
        ("ignore-context-stamp", Self::IgnoreContextStamp),
        ("keep-the-lower-stamp", Self::KeepTheLowerStamp),
        ("take-no-credits", Self::TakeNoCredits),
        ("share-forward-credits", Self::ShareForwardCredits),
        ("ack-queued-buffered-write", Self::AckQueuedBufferedWrite),
        ("ignore-dw", Self::IgnoreDw),
        ("keep-queue-after-restart", Self::KeepQueueAfterRestart),
        ("list-one-owner", Self::ListOneOwner),
        ("skip-keys-after-full-page", Self::SkipKeysAfterFullPage),
        ("reorder-batch-replies", Self::ReorderBatchReplies),
        ("wait-for-dead-client", Self::WaitForDeadClient),
        ("list-other-buckets", Self::ListOtherBuckets),
        ("overfill-a-page", Self::OverfillAPage),
        ("misreport-incomplete", Self::MisreportIncomplete),
        ("ignore-client-timeout", Self::IgnoreClientTimeout),
        ("collide-request-ids", Self::CollideRequestIds),
        ("drop-superseded-dots", Self::DropSupersededDots),
        ("keep-lww-losers", Self::KeepLwwLosers),
        ("stamp-a-merge", Self::StampAMerge),
        ("repeat-last-key-of-page", Self::RepeatLastKeyOfPage),
        ("ack-retry-without-quorum", Self::AckRetryWithoutQuorum),
        ("issue-no-dot-for-delete", Self::IssueNoDotForDelete),
        ("drop-dedup-ids-at-a-merge", Self::DropDedupIdsAtAMerge),
        ("drop-aliases-at-a-merge", Self::DropAliasesAtAMerge),
        ("stamp-a-delete-like-a-put", Self::StampADeleteLikeAPut),
        ("put-blind-without-a-read", Self::PutBlindWithoutARead),
        ("ack-unstored-hint", Self::AckUnstoredHint),
        ("count-a-fallback-twice", Self::CountAFallbackTwice),
        ("count-a-fallback-as-owner", Self::CountAFallbackAsOwner),
        ("count-zones-together", Self::CountZonesTogether),
        ("skip-fallback-hint", Self::SkipFallbackHint),
        ("remove-hint-of-newer-record", Self::RemoveHintOfNewerRecord),
        ("keep-origin-after-handoff", Self::KeepOriginAfterHandoff),
        ("drop-member-tombstone", Self::DropMemberTombstone),
        ("lose-hints-at-restart", Self::LoseHintsAtRestart),
        ("never-mark-peer-up", Self::NeverMarkPeerUp),
        ("skip-merkle-leaf-update", Self::SkipMerkleLeafUpdate),
        ("reply-with-later-stamp", Self::ReplyWithLaterStamp),
        ("skip-last-merkle-child", Self::SkipLastMerkleChild),
        ("merge-clock-before-records", Self::MergeClockBeforeRecords),
        ("keep-clock-of-lost-record", Self::KeepClockOfLostRecord),
        ("advance-clock-before-write", Self::AdvanceClockBeforeWrite),
        ("merge-clock-of-unreadable", Self::MergeClockOfUnreadable),
        ("purge-tombstones-by-time", Self::PurgeTombstonesByTime),
        ("purge-without-down-owner", Self::PurgeWithoutDownOwner),
        ("read-before-rebuild", Self::ReadBeforeRebuild),
        ("close-origin-in-use", Self::CloseOriginInUse),
        ("close-origin-with-node-down", Self::CloseOriginWithNodeDown),
        ("prune-above-the-floor", Self::PruneAboveTheFloor),
        ("trust-restored-store", Self::TrustRestoredStore),
        ("read-before-transfer", Self::ReadBeforeTransfer),
        ("clean-up-without-handoff", Self::CleanUpWithoutHandoff),
        ("skip-old-owner-quorum", Self::SkipOldOwnerQuorum),
        ("count-reply-across-layouts", Self::CountReplyAcrossLayouts),
        ("commit-twice", Self::CommitTwice),
        ("keep-clock-after-handoff", Self::KeepClockAfterHandoff),
        ("treat-omitted-as-purged", Self::TreatOmittedAsPurged),
        ("admit-force-removed-node", Self::AdmitForceRemovedNode),
        ("count-force-removed-owners", Self::CountForceRemovedOwners),
        ("drop-dedup-ids-at-once", Self::DropDedupIdsAtOnce),
        ("ignore-max-write-age", Self::IgnoreMaxWriteAge),
        ("merge-clock-of-exchange-end", Self::MergeClockOfExchangeEnd),
        ("keep-superseded-value", Self::KeepSupersededValue),
        ("keep-the-dedup-ids", Self::KeepTheDedupIds),
        ("pull-overlapping-nodes", Self::PullOverlappingNodes),
        ("ignore-pull-cursor", Self::IgnorePullCursor),
        ("omit-unsynced-request-ids", Self::OmitUnsyncedRequestIds),
        ("skip-queue-in-rebuild", Self::SkipQueueInRebuild),
        ("report-empty-despite-queue", Self::ReportEmptyDespiteQueue),
        ("wait-for-removed-owner", Self::WaitForRemovedOwner),
        ("abort-cleanup-at-bad-slice", Self::AbortCleanupAtBadSlice),
        ("cover-the-writes-of-others", Self::CoverTheWritesOfOthers),
        ("accept-late-forward", Self::AcceptLateForward),
        ("trust-a-replaced-store", Self::TrustAReplacedStore),
        ("confirm-any-leaf", Self::ConfirmAnyLeaf),
        ("trust-a-closed-origin", Self::TrustAClosedOrigin),
        ("keep-clocks-without-logs", Self::KeepClocksWithoutLogs),
        ("evict-retried-dedup-ids", Self::EvictRetriedDedupIds),
        ("omit-ids-of-minority-read", Self::OmitIdsOfMinorityRead),
        ("rebalance-onto-dead-nodes", Self::RebalanceOntoDeadNodes),
        ("ignore-a-full-disk", Self::IgnoreAFullDisk),
        ("stamp-on-arrival", Self::StampOnArrival),
        ("trust-a-lone-clock", Self::TrustALoneClock),
        ("acknowledge-an-outranked-put", Self::AcknowledgeAnOutrankedPut),
        ("exchange-across-layouts", Self::ExchangeAcrossLayouts),
        ("ingest-over-newer-writes", Self::IngestOverNewerWrites),
        ("drop-uncovered-slice", Self::DropUncoveredSlice),
        ("reuse-deleted-bucket-id", Self::ReuseDeletedBucketId),
        ("accept-truncated-write", Self::AcceptTruncatedWrite),
        ("expire-concurrent-writes", Self::ExpireConcurrentWrites),
        ("index-outside-the-batch", Self::IndexOutsideTheBatch),
        ("check-condition-anywhere", Self::CheckConditionAnywhere),
        ("remove-unobserved-adds", Self::RemoveUnobservedAdds),
        ("lose-folded-increments", Self::LoseFoldedIncrements),
        ("let-readers-write", Self::LetReadersWrite),
        ("accept-any-certificate", Self::AcceptAnyCertificate),
        ("serve-any-origin", Self::ServeAnyOrigin),
        ("drain-without-waiting", Self::DrainWithoutWaiting),
        ("report-local-total", Self::ReportLocalTotal),
        ("replace-without-context", Self::ReplaceWithoutContext),
        ("back-up-unrepaired", Self::BackUpUnrepaired),
        ("drop-deleted-bucket-ids", Self::DropDeletedBucketIds),
        ("restart-counter-expiry", Self::RestartCounterExpiry),
        ("delete-counters-by-dots", Self::DeleteCountersByDots),
        ("observe-at-each-attempt", Self::ObserveAtEachAttempt),
        ("verify-by-the-midpoint", Self::VerifyByTheMidpoint),
        ("ignore-command-ids", Self::IgnoreCommandIds),
        ("cancel-outside-paxos", Self::CancelOutsidePaxos),
    ];

    /// The bug with this name.
    pub fn of_name(name: &str) -> Option<Self> {
        let mut all = Self::ALL.into_iter();
        all.find_map(|(own, bug)| (own == name).then_some(bug))
    }
}

#[cfg(feature = "failpoints")]
mod planted {
    use std::sync::atomic::{AtomicU8, Ordering};

    use super::PlantedBug;

    static PLANTED: AtomicU8 = AtomicU8::new(0);

    /// Plants a bug in this process, or none.
    pub fn plant(bug: Option<PlantedBug>) {
        PLANTED.store(bug.map_or(0, |bug| bug as u8), Ordering::Relaxed);
    }

    /// Whether the bug is planted.
    pub fn is_planted(bug: PlantedBug) -> bool {
        PLANTED.load(Ordering::Relaxed) == bug as u8
    }
}

#[cfg(feature = "failpoints")]
pub use planted::{is_planted, plant};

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

    /// Whether read repair is on.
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
