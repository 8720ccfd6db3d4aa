//! The planted bugs of the simulation, each with the run that shows it.

use Shown::{In, Only, Showing, With};
use cartwheel::failpoints::PlantedBug;
use cartwheel_simulation::FaultKind::*;
use cartwheel_simulation::Feature::*;
use cartwheel_simulation::{Feature, Simulation};

use crate::cases;

/// What shows a bug.
pub enum Shown {
    /// The random mix, with exactly these features.
    Only(&'static [Feature]),
    /// As `Only`, and the run must show this kind of violation.
    Showing(&'static str, &'static [Feature]),
    /// Puts and gets under everyday faults, with these further features.
    With(&'static [Feature]),
    /// A directed scenario.
    In(fn(u64) -> Simulation),
}

const BAD_DISKS: &[Feature] = &[
    Fault(Wipe),
    Fault(RollBack),
    Fault(Corrupt),
    Fault(Unreadable),
    Fault(Ambush),
];

/// Each bug, and what shows it soonest.
pub const BUGS: &[(PlantedBug, Shown)] = &[
    (
        PlantedBug::ForgetDeletedBuckets,
        In(cases::data_types::of_a_recreated_bucket),
    ),
    (
        PlantedBug::BeginAWindowBlindly,
        In(cases::data_types::of_a_counter_that_expires_as_a_whole),
    ),
    (
        PlantedBug::VerifyByTheMidpoint,
        Showing(
            "Expired",
            &[Cache, Expiry, Fault(LongOutage), Fault(LongClockError)],
        ),
    ),
    (PlantedBug::DeleteCountersByDots, Only(&[Counters])),
    (
        PlantedBug::DrainWithoutWaiting,
        Only(&[Counters, Fault(Stop)]),
    ),
    (
        PlantedBug::BackUpUnrepaired,
        Only(&[Files, Sets, Backups, Fault(Isolate), Fault(KillOne)]),
    ),
    (
        PlantedBug::ObserveAtEachAttempt,
        In(cases::data_types::of_removes_that_arrive_after_later_adds),
    ),
    (
        PlantedBug::VerifyByTheMidpoint,
        Only(&[Files, Expiry, Fault(LongOutage), Fault(LongClockError)]),
    ),
    (
        PlantedBug::ForgetCommandIds,
        Only(&[
            Files,
            BucketUpdates,
            JobSettings,
            Users,
            Truncations,
            Fault(Pause),
            Fault(Hold),
        ]),
    ),
    (
        PlantedBug::CancelOutsidePaxos,
        Only(&[
            Files,
            LayoutChanges,
            Cancel,
            BucketUpdates,
            JobSettings,
            Users,
        ]),
    ),
    (
        PlantedBug::LoseFoldedIncrements,
        In(cases::data_types::of_a_counter_across_restarts),
    ),
    (
        PlantedBug::RemoveUnobservedAdds,
        In(cases::data_types::of_a_remove_beside_a_concurrent_add),
    ),
    (
        PlantedBug::DecideAnywhere,
        In(cases::data_types::of_racing_conditions),
    ),
    (
        PlantedBug::IndexOutsideTheBatch,
        In(cases::data_types::of_an_index_across_crashes),
    ),
    (
        PlantedBug::ExpireConcurrentWrites,
        In(cases::data_types::of_an_expiry_beside_a_concurrent_write),
    ),
    (
        PlantedBug::TakeInADeletedBucket,
        In(cases::data_types::of_a_recreated_bucket),
    ),
    (
        PlantedBug::TakeInAWriteBeforeTruncation,
        In(cases::data_types::of_a_put_that_arrives_after_a_truncation),
    ),
    (
        PlantedBug::DropBeforeTheProof,
        In(cases::bulk_transfers::from_an_owner_with_the_only_copy),
    ),
    (
        PlantedBug::IngestOverNewerWrites,
        In(cases::bulk_transfers::beside_writes),
    ),
    (
        PlantedBug::OutliveTheLayout,
        In(cases::slow_exchanges::across_a_cancel),
    ),
    (
        PlantedBug::AcknowledgeAnOutrankedPut,
        In(cases::wrong_stamps::of_all_clocks),
    ),
    (
        PlantedBug::TrustALoneClock,
        In(cases::wrong_stamps::of_a_lone_clock),
    ),
    (
        PlantedBug::StampOnArrival,
        In(cases::wrong_stamps::of_a_paused_node),
    ),
    (
        PlantedBug::IgnoreAFullDisk,
        In(cases::full_disks::of_one_owner_and_then_of_two),
    ),
    (
        PlantedBug::SettleOnTheLost,
        In(cases::dying_changes::onto_dead_nodes),
    ),
    (
        PlantedBug::NameNoIdAfterAWeakRead,
        In(cases::retries::of_a_value_that_a_minority_has_shown),
    ),
    (
        PlantedBug::EvictRetriedDedupIds,
        In(cases::retries::of_a_value_on_a_busy_key),
    ),
    (
        PlantedBug::KeepClocksWithoutLogs,
        In(cases::returning_stores::without_their_logs),
    ),
    (
        PlantedBug::TrustAClosedOrigin,
        In(cases::returning_stores::after_their_origins_were_closed),
    ),
    (PlantedBug::ConfirmAnyLeaf, With(&[])),
    (
        PlantedBug::TrustAReplacedStore,
        In(cases::lost_stores::that_were_replaced),
    ),
    (
        PlantedBug::TakeALateForward,
        In(cases::retries::of_a_forward_that_is_stalled),
    ),
    (
        PlantedBug::CoverTheWritesOfOthers,
        In(cases::deletes::before_a_put_of_another_client),
    ),
    (
        PlantedBug::WaitForTheRemoved,
        In(cases::leaving::beside_a_removed_and_a_wiped_owner),
    ),
    (
        PlantedBug::StopAtTheDamaged,
        In(cases::leaving::with_a_damaged_slice),
    ),
    (
        PlantedBug::CallTheQueuedEmpty,
        In(cases::lost_stores::that_count_for_the_first_write),
    ),
    (
        PlantedBug::RebuildWithoutTheQueued,
        In(cases::lost_stores::that_count_for_an_open_write),
    ),
    (
        PlantedBug::NameNoUnsyncedId,
        In(cases::power_cuts::of_an_attempt_that_was_read),
    ),
    (
        PlantedBug::LoseTheCursor,
        In(cases::interrupted_copies::simulation),
    ),
    (
        PlantedBug::PullOverlappingNodes,
        In(cases::full_trees::simulation),
    ),
    (PlantedBug::KeepTheDedupIds, With(&[])),
    (
        PlantedBug::KeepTheCovered,
        In(cases::clocks::of_a_backup_from_before_a_forgotten_delete),
    ),
    (PlantedBug::JoinTheClockOfTheEnd, With(&[])),
    (
        PlantedBug::CloseWithoutTheFence,
        In(cases::clocks::of_an_origin_with_a_write_in_flight),
    ),
    (
        PlantedBug::DropDedupIdsAtOnce,
        In(cases::retries::of_a_replaced_value),
    ),
    (
        PlantedBug::ReadTheEmpty,
        In(cases::lost_stores::that_are_empty),
    ),
    (
        PlantedBug::ForgetByTime,
        In(cases::deletes::that_an_owner_misses),
    ),
    (
        PlantedBug::ForgetWithoutTheAway,
        In(cases::deletes::that_an_owner_misses),
    ),
    (PlantedBug::JoinTheClockFirst, With(&[])),
    (
        PlantedBug::JoinTheClockFirst,
        In(cases::bulk_transfers::from_diverged_owners),
    ),
    (
        PlantedBug::KeepTheClockOfALost,
        In(cases::clocks::of_an_owner_that_has_lost_a_record),
    ),
    (
        PlantedBug::CountTheUnwritten,
        In(cases::clocks::of_a_writer_whose_disk_is_stuck),
    ),
    (
        PlantedBug::JoinWhatWasUnreadable,
        In(cases::clocks::of_a_peer_with_a_corrupt_record),
    ),
    (
        PlantedBug::TakeTheHeldBackForGone,
        In(cases::clocks::of_an_owner_that_has_missed_a_sibling),
    ),
    (
        PlantedBug::CloseWithoutTheAway,
        In(cases::clocks::of_an_origin_with_a_write_on_a_fallback),
    ),
    (
        PlantedBug::CloseWhatIsInUse,
        In(cases::clocks::of_an_origin_in_use),
    ),
    (PlantedBug::SettleAboveTheFloor, With(BAD_DISKS)),
    (
        PlantedBug::ReadBeforeTheCopy,
        With(&[Fallbacks, LayoutChanges, Recovery]),
    ),
    (
        PlantedBug::RetireByTheLayout,
        In(cases::layouts::whose_old_owner_has_missed_writes),
    ),
    (
        PlantedBug::WriteToTheNewAlone,
        In(cases::layouts::whose_old_owners_are_slow),
    ),
    (
        PlantedBug::CountTheLate,
        In(cases::layouts::that_a_coordinator_misses),
    ),
    (
        PlantedBug::CommitTwice,
        In(cases::layouts::for_which_two_halves_vote),
    ),
    (
        PlantedBug::AdmitTheLost,
        In(cases::lost_majorities::that_come_back),
    ),
    (
        PlantedBug::CountTheLost,
        In(cases::lost_majorities::that_leave_one_owner),
    ),
    (
        PlantedBug::KeepTheClockOfAReleased,
        In(cases::layouts::whose_new_owner_was_a_fallback),
    ),
    (
        PlantedBug::TrustTheRestored,
        In(cases::lost_stores::that_are_older),
    ),
    (
        PlantedBug::CountZonesTogether,
        In(cases::zones::that_are_cut_off),
    ),
    (
        PlantedBug::OverlookTheLastChild,
        With(&[Fallbacks, AntiEntropyAlone]),
    ),
    (PlantedBug::AnswerALaterStamp, With(&[])),
    (PlantedBug::LeaveOutTheLeaves, With(&[])),
    (
        PlantedBug::StandInWithoutAHint,
        In(cases::fallbacks::of_all_owners),
    ),
    (
        PlantedBug::KeepTheOriginOfAReleased,
        In(cases::fallbacks::that_write_again),
    ),
    (
        PlantedBug::CountAFallbackTwice,
        In(cases::fallbacks::of_a_slow_owner),
    ),
    (
        PlantedBug::CountAFallbackAsOwner,
        In(cases::fallbacks::where_owners_are_required),
    ),
    (
        PlantedBug::RemoveAnyHint,
        In(cases::fallbacks::of_a_writer_that_goes_on),
    ),
    (
        PlantedBug::DropATombstone,
        In(cases::members::of_a_removed_member),
    ),
    (
        PlantedBug::ForgetAHint,
        In(cases::hints::of_a_cut_off_owner),
    ),
    (
        PlantedBug::ForgetHintsAtARestart,
        In(cases::hints::of_killed_coordinators),
    ),
    (
        PlantedBug::NeverForgive,
        In(cases::hints::of_a_cut_off_owner),
    ),
    (
        PlantedBug::PutBlindWithoutARead,
        In(cases::blind_puts::simulation),
    ),
    (
        PlantedBug::AnswerARepeatAtOnce,
        In(cases::repeats::simulation),
    ),
    (
        PlantedBug::BeginWithTheLastKey,
        In(cases::listings::of_two_buckets),
    ),
    (PlantedBug::ForgetTheCovered, In(cases::deletes::simulation)),
    (
        PlantedBug::KeepTheLosers,
        In(cases::last_writers::on_both_sides_of_a_cut),
    ),
    (PlantedBug::StampAMerge, With(BAD_DISKS)),
    (
        PlantedBug::ListOtherBuckets,
        In(cases::listings::of_two_buckets),
    ),
    (PlantedBug::OverfillAPage, With(&[])),
    (
        PlantedBug::MissThePartition,
        In(cases::listings::of_one_owner),
    ),
    (PlantedBug::WaitForTheAnswer, With(&[])),
    (PlantedBug::DrawFromTooFewIds, With(&[])),
    (
        PlantedBug::ListOneOwner,
        In(cases::listings::of_what_was_missed),
    ),
    (
        PlantedBug::SkipBehindAFullPage,
        In(cases::listings::of_what_was_missed),
    ),
    (PlantedBug::AnswerABatchAsItComes, With(&[])),
    (
        PlantedBug::WaitForTheDead,
        In(cases::dead_clients::simulation),
    ),
    (
        PlantedBug::AcknowledgeUnbuffered,
        In(cases::power_cuts::of_queued),
    ),
    (PlantedBug::SyncNoCopy, In(cases::power_cuts::of_unsynced)),
    (
        PlantedBug::ClaimForgottenDots,
        In(cases::forgotten::simulation),
    ),
    (
        PlantedBug::DropTheLateRepair,
        In(cases::stragglers::simulation),
    ),
    (PlantedBug::RefuseNothing, In(cases::flood::simulation)),
    (PlantedBug::AdmitTheSecond, In(cases::twins::simulation)),
    (
        PlantedBug::StampByTheClockAlone,
        In(cases::wrong_stamps::in_a_context),
    ),
    (PlantedBug::KeepTheLowerStamp, With(&[])),
    (PlantedBug::TakeNoCredits, In(cases::credits::of_one_peer)),
    (
        PlantedBug::OneBudgetForAll,
        In(cases::credits::of_each_class),
    ),
    (
        PlantedBug::KeepTheQueue,
        In(cases::late_answers::simulation),
    ),
    (
        PlantedBug::TakeAnythingForACorrupt,
        In(cases::corruption::simulation),
    ),
    (PlantedBug::SkipTheSync, With(&[])),
    (PlantedBug::DropASibling, With(&[])),
    (PlantedBug::LastWriterWins, With(&[])),
    (
        PlantedBug::AnswerUnsynced,
        In(cases::unsynced_answers::simulation),
    ),
    (PlantedBug::ContextOfAnotherKey, With(&[])),
    (
        PlantedBug::ForgetTheRequestId,
        In(cases::retries::of_a_kept_value),
    ),
    (
        PlantedBug::MintNoDotForADelete,
        In(cases::deletes::of_what_one_owner_missed),
    ),
    (
        PlantedBug::ForgetDedupIdsAtAMerge,
        In(cases::retries::of_a_replaced_value),
    ),
    (
        PlantedBug::DropAliasesAtAMerge,
        In(cases::retries::of_a_kept_value),
    ),
    (
        PlantedBug::StampADeleteLikeAPut,
        In(cases::deletes::with_an_old_context),
    ),
    (
        PlantedBug::ReuseOperationIds,
        In(cases::late_answers::simulation),
    ),
    (PlantedBug::AnswerBeforeTheRepair, With(&[])),
    (PlantedBug::LeaveTheCorrupt, With(BAD_DISKS)),
    (PlantedBug::AcknowledgeBeforeWrite, With(&[])),
    (PlantedBug::SkipTheOverlay, With(&[])),
    (PlantedBug::ReuseAnOrigin, With(&[])),
];
