//! Failpoints: bugs that tests plant to see that the checks notice them.
//!
//! Only the feature `failpoints` compiles them. No default build has it, and a release build of the
//! server refuses it. The bug is chosen at run time, so that one build serves all tests.

/// Whether this build has failpoints.
pub const ENABLED: bool = cfg!(feature = "failpoints");

/// A bug that can be planted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum PlantedBug {
    /// A replica acknowledges a record that it has only queued.
    AcknowledgeBeforeWrite = 1,
    /// A replica looks for a record in the store and ignores queued writes.
    SkipTheOverlay = 2,
    /// A shard mints under the origin of its last incarnation.
    ReuseAnOrigin = 3,
    /// The committer reports a batch as synced that it has only written.
    SkipTheSync = 4,
    /// A merge keeps its own values and drops those that are concurrent with them.
    DropASibling = 5,
    /// The last writer wins in a siblings bucket.
    LastWriterWins = 6,
    /// A replica replies with a version that is not synced.
    AnswerUnsynced = 7,
    /// A context is accepted for any key.
    ContextOfAnotherKey = 8,
    /// A retry loses its request id: a coordinator treats each attempt as a new write.
    ForgetTheRequestId = 9,
    /// A restarted coordinator reuses the operation ids of its last incarnation.
    ReuseOperationIds = 10,
    /// A read replies before its values are on W owners.
    AnswerBeforeTheRepair = 11,
    /// A replica accepts any record in place of a corrupt one, and is back in the quorum.
    TakeAnythingForACorrupt = 12,
    /// A corrupt record is never repaired.
    LeaveTheCorrupt = 13,
    /// A shard that found a corrupt record keeps the origin whose dots it may have lost, and claims to know them.
    ClaimForgottenDots = 14,
    /// An owner that is found stale after the reply to the client gets no repair.
    DropTheLateRepair = 15,
    /// Requests are accepted however many are in flight.
    RefuseNothing = 16,
    /// A second live process with a node's id is accepted.
    AdmitTheSecond = 17,
    /// A last-writer-wins write is stamped by the clock alone, whatever its context covers.
    StampByTheClockAlone = 18,
    /// The lower stamp wins in a last-writer-wins bucket.
    KeepTheLowerStamp = 19,
    /// Requests in flight to a peer take none of its credits.
    TakeNoCredits = 20,
    /// Replica requests and forwarded requests share the credits of a peer.
    OneBudgetForAll = 21,
    /// A replica acknowledges a record of a buffered bucket that it has only queued.
    AcknowledgeUnbuffered = 22,
    /// A buffered bucket syncs no copy, whatever a write requests.
    SyncNoCopy = 23,
    /// A restarted replica keeps the queue of its last incarnation.
    KeepTheQueue = 24,
    /// The session of a client that died in the middle of a request waits for it for ever.
    WaitForTheDead = 25,
    /// A listing asks one owner of each partition, whatever r is.
    ListOneOwner = 26,
    /// The page after a full one starts after the partition in which that ended.
    SkipBehindAFullPage = 27,
    /// The outcomes of a batch are sent in the order of their arrival.
    AnswerABatchAsItComes = 28,
    /// A listing shows the keys of other buckets too.
    ListOtherBuckets = 29,
    /// A page of a listing has one key more than its limit.
    OverfillAPage = 30,
    /// A page of a listing reports the partition after the incomplete one as incomplete.
    MissThePartition = 31,
    /// A client waits for a reply for as long as its connection lasts.
    WaitForTheAnswer = 32,
    /// A client draws its request ids from a small range.
    DrawFromTooFewIds = 33,
    /// A write drops the versions that its context covers and does not remember their dots.
    ForgetTheCovered = 34,
    /// Losing values stay beside the winner in a last-writer-wins bucket.
    KeepTheLosers = 35,
    /// A merge gives the versions that it adds a new stamp.
    StampAMerge = 36,
    /// A page of a listing starts with the last key of the page before.
    BeginWithTheLastKey = 37,
    /// A repeated write that its coordinator knows gets its reply at once.
    AnswerARepeatAtOnce = 38,
    /// A delete mints no dot, so that its context is that of the read before it.
    MintNoDotForADelete = 39,
    /// A merge drops the dedup ids of both records.
    ForgetDedupIdsAtAMerge = 40,
    /// A merge keeps one dot of a write that has several, and treats the others as replaced.
    DropAliasesAtAMerge = 41,
    /// A last-writer-wins delete is stamped like a put, whatever its context covers.
    StampADeleteLikeAPut = 42,
    /// A blind put in a bucket that refuses conflicts checks only its coordinator's record.
    PutBlindWithoutARead = 43,
    /// A replica acknowledges a hint that it has not recorded.
    ForgetAHint = 44,
    /// An owner and the fallback that stands in for it count as two.
    CountAFallbackTwice = 45,
    /// A fallback counts where owners are required.
    CountAFallbackAsOwner = 46,
    /// A fallback acknowledges a record without a hint for its owner.
    StandInWithoutAHint = 47,
    /// A hint is removed although its record has changed since the delivery.
    RemoveAnyHint = 48,
    /// A fallback that has handed off a record keeps the origin of its dots.
    KeepTheOriginOfAReleased = 49,
    /// A member list drops removed members, and an outdated list brings them back.
    DropATombstone = 50,
    /// A restarted node delivers none of the hints that it has recorded before.
    ForgetHintsAtARestart = 51,
    /// A peer that was down once is never asked again.
    NeverForgive = 52,
    /// A record is written without the leaf of its tree.
    LeaveOutTheLeaves = 53,
    /// A context has a later stamp than the value that it comes with.
    AnswerALaterStamp = 54,
    /// An anti-entropy exchange skips the last child of each tree node.
    OverlookTheLastChild = 55,
    /// A node joins the clock of a peer before it has the peer's records.
    JoinTheClockFirst = 56,
    /// A slice that has lost a record keeps its clock.
    KeepTheClockOfALost = 57,
    /// A clock counts own writes that no store has yet.
    CountTheUnwritten = 58,
    /// A node joins the clock of a peer that could not read all its records.
    JoinWhatWasUnreadable = 59,
    /// A tombstone is purged after a fixed time, even if an owner has not seen the delete.
    ForgetByTime = 60,
    /// The floor of a slice omits an owner that is down.
    ForgetWithoutTheAway = 61,
    /// A store that has lost its data replies that it has no record.
    ReadTheEmpty = 62,
    /// An origin is closed though a shard draws from it.
    CloseWhatIsInUse = 63,
    /// An origin is closed while a fallback that may have one of its writes is down.
    CloseWithoutTheAway = 64,
    /// A record is pruned of the counters of superseded writes that other owners may still have.
    SettleAboveTheFloor = 65,
    /// A store that was restored from an old copy replies to reads at once.
    TrustTheRestored = 66,
    /// Reads switch to the new owners of a slice before its transfer is complete.
    ReadBeforeTheCopy = 67,
    /// A node removes records for former owners without a copy on the current ones.
    RetireByTheLayout = 68,
    /// A write needs no quorum of the old owners while they still serve reads.
    WriteToTheNewAlone = 69,
    /// A replica counts for operations that began under an earlier layout.
    CountTheLate = 70,
    /// A voter agrees to two layouts for one epoch.
    CommitTwice = 71,
    /// A slice clock claims writes whose records the node has handed off and removed.
    KeepTheClockOfAReleased = 72,
    /// An exchange treats records that the peer holds back as purged.
    TakeTheHeldBackForGone = 73,
    /// A force-removed member is admitted when it comes back.
    AdmitTheLost = 74,
    /// Requests need a quorum of the old owners, force-removed ones included.
    CountTheLost = 75,
    /// A quorum of each zone is a majority of all owners, wherever they are.
    CountZonesTogether = 76,
    /// A superseded write leaves no dedup id, though other attempts of it may exist.
    DropDedupIdsAtOnce = 77,
    /// A record is taken however long it was in flight, though its origin may be closed by now.
    CloseWithoutTheFence = 78,
    /// A node joins the clock that its peer has at the end of an exchange.
    JoinTheClockOfTheEnd = 79,
    /// An exchange keeps a value that the peer has processed and lacks.
    KeepTheCovered = 80,
    /// The scrub removes no dedup ids.
    KeepTheDedupIds = 81,
    /// A pull names a node of a tree together with its ancestor.
    PullOverlappingNodes = 82,
    /// A pull ends with its first reply, though the reply has a cursor.
    LoseTheCursor = 83,
    /// The context of a read in a buffered bucket names first attempts by their dots alone.
    NameNoUnsyncedId = 84,
    /// A peer that rebuilds gets no record that is only queued.
    RebuildWithoutTheQueued = 85,
    /// A rebuilding store whose records are only queued tells its peers that it is empty.
    CallTheQueuedEmpty = 86,
    /// A rebuild waits for an owner that an operator has removed.
    WaitForTheRemoved = 87,
    /// Cleanup drains no slice after one that it can't read.
    StopAtTheDamaged = 88,
    /// The context of a put covers the obsolete dots of other clients, without what their writes have replaced.
    CoverTheWritesOfOthers = 89,
    /// A forwarded write is coordinated however long it was in flight.
    TakeALateForward = 90,
    /// A copy of a store that another one has replaced since replies to reads at once.
    TrustAReplacedStore = 91,
    /// A replica replies `Same` to a read with the sum of a leaf, whatever its own sum is.
    ConfirmAnyLeaf = 92,
    /// A merge discards the version of a closed origin, and keeps the history that replaces a live value.
    TrustAClosedOrigin = 93,
    /// A store that has lost records with its logs keeps the clocks that cover them.
    KeepClocksWithoutLogs = 94,
    /// Later writes evict the id of a retried write like any other.
    EvictRetriedDedupIds = 95,
    /// The context of a read of a minority lacks the ids of its values.
    NameNoIdAfterAWeakRead = 96,
    /// A layout change continues although its new owners were removed before their transfers completed.
    SettleOnTheLost = 97,
    /// A node takes puts and transfers however full its disk is.
    IgnoreAFullDisk = 98,
    /// A coordinator stamps an attempt when it arrives, whatever its client has issued.
    StampOnArrival = 99,
    /// A node stamps by its clock although no majority has verified it.
    TrustALoneClock = 100,
    /// A put is acknowledged although it has lost to a stored stamp.
    AcknowledgeAnOutrankedPut = 101,
    /// An exchange continues after a layout change, and joins its clocks.
    OutliveTheLayout = 102,
}

impl PlantedBug {
    /// Every bug with its name.
    pub const ALL: [(&'static str, Self); 102] = [
        ("acknowledge-before-write", Self::AcknowledgeBeforeWrite),
        ("skip-the-overlay", Self::SkipTheOverlay),
        ("reuse-an-origin", Self::ReuseAnOrigin),
        ("skip-the-sync", Self::SkipTheSync),
        ("drop-a-sibling", Self::DropASibling),
        ("last-writer-wins", Self::LastWriterWins),
        ("answer-unsynced", Self::AnswerUnsynced),
        ("context-of-another-key", Self::ContextOfAnotherKey),
        ("forget-the-request-id", Self::ForgetTheRequestId),
        ("reuse-operation-ids", Self::ReuseOperationIds),
        ("answer-before-the-repair", Self::AnswerBeforeTheRepair),
        ("leave-the-corrupt", Self::LeaveTheCorrupt),
        ("take-anything-for-a-corrupt", Self::TakeAnythingForACorrupt),
        ("claim-forgotten-dots", Self::ClaimForgottenDots),
        ("drop-the-late-repair", Self::DropTheLateRepair),
        ("refuse-nothing", Self::RefuseNothing),
        ("admit-the-second", Self::AdmitTheSecond),
        ("stamp-by-the-clock-alone", Self::StampByTheClockAlone),
        ("keep-the-lower-stamp", Self::KeepTheLowerStamp),
        ("take-no-credits", Self::TakeNoCredits),
        ("one-budget-for-all", Self::OneBudgetForAll),
        ("acknowledge-unbuffered", Self::AcknowledgeUnbuffered),
        ("sync-no-copy", Self::SyncNoCopy),
        ("keep-the-queue", Self::KeepTheQueue),
        ("list-one-owner", Self::ListOneOwner),
        ("skip-behind-a-full-page", Self::SkipBehindAFullPage),
        ("answer-a-batch-as-it-comes", Self::AnswerABatchAsItComes),
        ("wait-for-the-dead", Self::WaitForTheDead),
        ("list-other-buckets", Self::ListOtherBuckets),
        ("overfill-a-page", Self::OverfillAPage),
        ("miss-the-partition", Self::MissThePartition),
        ("wait-for-the-answer", Self::WaitForTheAnswer),
        ("draw-from-too-few-ids", Self::DrawFromTooFewIds),
        ("forget-the-covered", Self::ForgetTheCovered),
        ("keep-the-losers", Self::KeepTheLosers),
        ("stamp-a-merge", Self::StampAMerge),
        ("begin-with-the-last-key", Self::BeginWithTheLastKey),
        ("answer-a-repeat-at-once", Self::AnswerARepeatAtOnce),
        ("mint-no-dot-for-a-delete", Self::MintNoDotForADelete),
        ("forget-dedup-ids-at-a-merge", Self::ForgetDedupIdsAtAMerge),
        ("drop-aliases-at-a-merge", Self::DropAliasesAtAMerge),
        ("stamp-a-delete-like-a-put", Self::StampADeleteLikeAPut),
        ("put-blind-without-a-read", Self::PutBlindWithoutARead),
        ("forget-a-hint", Self::ForgetAHint),
        ("count-a-fallback-twice", Self::CountAFallbackTwice),
        ("count-a-fallback-as-owner", Self::CountAFallbackAsOwner),
        ("count-zones-together", Self::CountZonesTogether),
        ("stand-in-without-a-hint", Self::StandInWithoutAHint),
        ("remove-any-hint", Self::RemoveAnyHint),
        (
            "keep-the-origin-of-a-released",
            Self::KeepTheOriginOfAReleased,
        ),
        ("drop-a-tombstone", Self::DropATombstone),
        ("forget-hints-at-a-restart", Self::ForgetHintsAtARestart),
        ("never-forgive", Self::NeverForgive),
        ("leave-out-the-leaves", Self::LeaveOutTheLeaves),
        ("answer-a-later-stamp", Self::AnswerALaterStamp),
        ("overlook-the-last-child", Self::OverlookTheLastChild),
        ("join-the-clock-first", Self::JoinTheClockFirst),
        ("keep-the-clock-of-a-lost", Self::KeepTheClockOfALost),
        ("count-the-unwritten", Self::CountTheUnwritten),
        ("join-what-was-unreadable", Self::JoinWhatWasUnreadable),
        ("forget-by-time", Self::ForgetByTime),
        ("forget-without-the-away", Self::ForgetWithoutTheAway),
        ("read-the-empty", Self::ReadTheEmpty),
        ("close-what-is-in-use", Self::CloseWhatIsInUse),
        ("close-without-the-away", Self::CloseWithoutTheAway),
        ("settle-above-the-floor", Self::SettleAboveTheFloor),
        ("trust-the-restored", Self::TrustTheRestored),
        ("read-before-the-copy", Self::ReadBeforeTheCopy),
        ("retire-by-the-layout", Self::RetireByTheLayout),
        ("write-to-the-new-alone", Self::WriteToTheNewAlone),
        ("count-the-late", Self::CountTheLate),
        ("commit-twice", Self::CommitTwice),
        (
            "keep-the-clock-of-a-released",
            Self::KeepTheClockOfAReleased,
        ),
        ("take-the-held-back-for-gone", Self::TakeTheHeldBackForGone),
        ("admit-the-lost", Self::AdmitTheLost),
        ("count-the-lost", Self::CountTheLost),
        ("drop-dedup-ids-at-once", Self::DropDedupIdsAtOnce),
        ("close-without-the-fence", Self::CloseWithoutTheFence),
        ("join-the-clock-of-the-end", Self::JoinTheClockOfTheEnd),
        ("keep-the-covered", Self::KeepTheCovered),
        ("keep-the-dedup-ids", Self::KeepTheDedupIds),
        ("pull-overlapping-nodes", Self::PullOverlappingNodes),
        ("lose-the-cursor", Self::LoseTheCursor),
        ("name-no-unsynced-id", Self::NameNoUnsyncedId),
        ("rebuild-without-the-queued", Self::RebuildWithoutTheQueued),
        ("call-the-queued-empty", Self::CallTheQueuedEmpty),
        ("wait-for-the-removed", Self::WaitForTheRemoved),
        ("stop-at-the-damaged", Self::StopAtTheDamaged),
        ("cover-the-writes-of-others", Self::CoverTheWritesOfOthers),
        ("take-a-late-forward", Self::TakeALateForward),
        ("trust-a-replaced-store", Self::TrustAReplacedStore),
        ("confirm-any-leaf", Self::ConfirmAnyLeaf),
        ("trust-a-closed-origin", Self::TrustAClosedOrigin),
        ("keep-clocks-without-logs", Self::KeepClocksWithoutLogs),
        ("evict-retried-dedup-ids", Self::EvictRetriedDedupIds),
        ("name-no-id-after-a-weak-read", Self::NameNoIdAfterAWeakRead),
        ("settle-on-the-lost", Self::SettleOnTheLost),
        ("ignore-a-full-disk", Self::IgnoreAFullDisk),
        ("stamp-on-arrival", Self::StampOnArrival),
        ("trust-a-lone-clock", Self::TrustALoneClock),
        (
            "acknowledge-an-outranked-put",
            Self::AcknowledgeAnOutrankedPut,
        ),
        ("outlive-the-layout", Self::OutliveTheLayout),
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
    }

    /// Switches read repair on or off for all nodes on this thread: a simulated cluster has its own.
    pub fn switch_read_repair(on: bool) {
        REPAIRS_READS.set(on);
    }

    /// Whether read repair is on.
    pub fn repairs_reads() -> bool {
        REPAIRS_READS.get()
    }
}

#[cfg(feature = "failpoints")]
pub use switched::{repairs_reads, switch_read_repair};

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
