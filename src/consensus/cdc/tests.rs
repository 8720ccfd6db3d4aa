//! Histories from the register to the reader, without a cluster.

use std::sync::Arc;

use bytes::Bytes;

use super::*;
use crate::bucket::Bucket;
use crate::consensus::messages::transaction::{AttemptId, IntentOwner, KeyAddress, OnConflict, Step, StepReply};
use crate::consensus::register::{
    Ballot, Change, DedupPolicy, Operation, Outbox, Outcome, Payload, Proposal, Register, Round, TransactionChange,
    apply, version_of,
};
use crate::key::BucketId;
use crate::limits::OUTBOX_LEN_MAX;
use crate::message::client::{
    ChangeCause, Event, EventKind, Expiry, Got, HistoryPage, HistoryRead, RequestError, Sibling, Watched,
};
use crate::message::encode;
use crate::node::NodeId;
use crate::time::WallTime;
use crate::version::{ConflictRule, Dot, Origin, Record, RequestId, Stamp};

const ATTEMPT: AttemptId = AttemptId { coordinator: NodeId(1), number: 1 };

/// A register that is encoded after each batch.
struct Key {
    record: Bytes,
    operations: u64,
    history: u32,
    now_ms: u64,
}

impl Key {
    fn new(history: u32) -> Self {
        Self { record: Record::new().encode(), operations: 0, history, now_ms: 1_000 }
    }

    fn run(&mut self, change: Change) -> Result<Outcome, RequestError> {
        let before = Ballot(Ballot::start_of(Round(1)).0 + self.operations);
        self.operations += 1;
        let (request, stamp) = (RequestId::new(self.operations.into()), Stamp::next(WallTime(1_000), Stamp::ZERO));
        let proposal = Proposal {
            round: Round(1),
            operations: vec![Operation { change, request, stamp, ..Operation::get() }],
            pulled: None,
            must_write: false,
            time: WallTime(self.now_ms),
            lease_start: WallTime(self.now_ms),
            renews_expiry: false,
            skew_ms: 0,
            attempt_age_ms: 60_000,
            dedup: DedupPolicy::of_keys(60_000),
            out_of_space: None,
            table: None,
            history: self.history,
            history_use: Default::default(),
        };
        let mut record = Record::decode(&self.record).unwrap();
        let mut register = Register::of(&record).unwrap();
        let outcome = apply(&mut register, &proposal, before).remove(0);
        if register.is_changed {
            let dot = Dot { origin: Origin(1), counter: self.operations };
            record.write(register.into_version(Ballot(before.0 + 1), dot), ConflictRule::Linearizable);
            self.record = record.encode();
        }
        outcome
    }

    fn put(&mut self, value: impl Into<Bytes>) -> Result<Outcome, RequestError> {
        self.run(store(value, Expiry::Never))
    }

    fn step(&mut self, step: TransactionChange) -> Result<Outcome, RequestError> {
        self.run(Change::Transaction(Arc::new(step)))
    }

    /// The version of the intent, and the least timestamp of the commit.
    fn prepare(&mut self, change: Change) -> Result<(u64, Option<u64>), RequestError> {
        let owner = IntentOwner { record: KeyAddress { bucket: BucketId(1), key: "t".into() }, attempt: ATTEMPT };
        let step = TransactionChange::Prepare { owner, change, on_conflict: OnConflict::Reply, returns_value: false };
        match *self.step(step)?.payload.unwrap() {
            Payload::Step(StepReply::Prepared { intent, timestamp_ms, .. }) => Ok((intent, timestamp_ms)),
            other => panic!("{other:?}"),
        }
    }

    fn commit(&mut self, intent: u64, timestamp_ms: u64) {
        let (committed, timestamp_ms) = (Some(intent), Some(timestamp_ms));
        self.step(TransactionChange::Resolve { attempt: ATTEMPT, committed, timestamp_ms }).unwrap();
    }

    fn outbox(&mut self) -> Option<Outbox> {
        match *self.run(Change::Nothing).unwrap().payload? {
            Payload::Outbox(outbox) => Some(outbox),
            other => panic!("{other:?}"),
        }
    }

    fn segment(&mut self) -> Segment {
        Segment { outboxes: Vec::from_iter(self.outbox().map(|outbox| ("key".into(), outbox))), ..Segment::default() }
    }

    fn trim(&mut self, segment: &Segment) {
        for (_, step) in Drainer::after(1, segment, Control::NEW).trims {
            let Step::Trim { history, up_to } = step else { panic!("{step:?}") };
            self.step(TransactionChange::Trim(history, Ballot(up_to))).unwrap();
        }
    }

    /// The changes in the outbox, as `TIME CAUSE OLD>NEW`.
    fn changes(&mut self) -> Vec<String> {
        let text = |value: Option<Sibling>| value.map_or("-".to_owned(), |own| own.value.escape_ascii().to_string());
        let changes = Segment::decode(&self.segment().encode()).unwrap().into_changes(1).unwrap().into_iter();
        changes.map(|own| format!("{} {} {}>{}", own.time_ms, own.cause, text(own.old), text(own.new))).collect()
    }

    fn is_tombstone(&self) -> bool {
        Record::decode(&self.record).unwrap().is_tombstone()
    }
}

fn store(value: impl Into<Bytes>, expiry: Expiry) -> Change {
    Change::Store { value: value.into(), attributes: None, expiry }
}

#[test]
fn writes_commits_and_expiries_are_changes_whose_timestamps_never_fall() {
    let mut key = Key::new(1);
    key.put("a").unwrap();
    key.now_ms = 900;
    key.run(store("b", Expiry::At(2_000))).unwrap();
    let (intent, least_ms) = key.prepare(Change::Nothing).unwrap();
    assert_eq!(least_ms, Some(1_000));
    key.commit(intent, 3_000);
    key.now_ms = 2_500;
    let (intent, _) = key.prepare(store("c", Expiry::Never)).unwrap();
    key.commit(intent, 4_000);
    assert_eq!(key.changes(), ["1000 write ->a", "1000 write a>b", "3000 expiry b>-", "4000 transaction ->c"]);
}

#[test]
fn a_trim_spares_a_later_change_with_the_same_timestamp_and_is_no_event_of_the_feed() {
    let mut key = Key::new(1);
    key.put("a").unwrap();
    let segment = key.segment();
    key.put("b").unwrap();
    let event = version_of(&key.record);
    key.trim(&segment);
    assert_eq!((key.changes(), version_of(&key.record)), (vec!["1000 write a>b".to_owned()], event));
    key.prepare(Change::Delete).unwrap();
    assert_ne!(version_of(&key.record), event);
}

#[test]
fn a_put_and_its_delete_are_an_event_of_the_feed() {
    let mut key = Key::new(1);
    let [first, second] = [(); 2].map(|()| {
        key.put("a").and(key.run(Change::Delete)).unwrap();
        version_of(&key.record)
    });
    assert_ne!(first, second);
}

/// The random mix has no values that fill an outbox, and its other writes of a key hide a missing event. It seldom trims
/// within a millisecond, closes a history that lags, backs up an Accept that is never chosen, or writes a key while its
/// history begins or ends.
#[cfg(feature = "failpoints")]
#[test]
fn the_planted_bugs_that_the_random_mix_misses_are_caught() {
    use crate::failpoints::{PlantedBug, plant_on_thread};

    let tests: [(_, fn()); 10] = [
        (
            PlantedBug::CloseWithALaggingPage,
            only_a_page_that_has_caught_up_closes_the_floor_and_begins_an_announced_history,
        ),
        (PlantedBug::TrimByTimestamp, a_trim_spares_a_later_change_with_the_same_timestamp_and_is_no_event_of_the_feed),
        (PlantedBug::RestoreWithTheOutbox, a_restore_takes_a_register_from_before_its_outbox_and_its_intent),
        (
            PlantedBug::OmitPreparesFromTheFeed,
            a_trim_spares_a_later_change_with_the_same_timestamp_and_is_no_event_of_the_feed,
        ),
        (PlantedBug::LogOnlyNewVersions, a_put_and_its_delete_are_an_event_of_the_feed),
        (PlantedBug::DropALaterHistory, a_proposer_that_is_behind_continues_a_history_and_a_later_one_drops_it),
        (PlantedBug::TrimAnyHistory, a_trim_of_an_ended_history_spares_the_next_one),
        (PlantedBug::KeepAnEndedOutbox, a_register_is_due_for_gc_until_its_trim),
        (
            PlantedBug::BeginWithoutAScan,
            only_a_page_that_has_caught_up_closes_the_floor_and_begins_an_announced_history,
        ),
        (PlantedBug::DropAFullOutbox, a_full_outbox_refuses_writes_and_prepares_but_no_resolve_or_expiry),
    ];
    for (bug, test) in tests {
        plant_on_thread(Some(bug));
        let outcome = std::panic::catch_unwind(test);
        plant_on_thread(None);
        assert!(outcome.is_err(), "nothing has noticed {bug:?}");
    }
}

#[test]
fn a_deleted_key_is_no_tombstone_before_its_trim() {
    let mut key = Key::new(1);
    key.put("a").unwrap();
    key.run(Change::Delete).unwrap();
    assert!(!key.is_tombstone());
    let segment = key.segment();
    key.trim(&segment);
    assert!(key.is_tombstone());
}

#[test]
fn a_full_outbox_refuses_writes_and_prepares_but_no_resolve_or_expiry() {
    let large = || store(vec![0; OUTBOX_LEN_MAX], Expiry::At(2_000));
    let mut key = Key::new(1);
    key.run(large()).unwrap();
    let (intent, _) = key.prepare(large()).unwrap();
    key.commit(intent, 1_000);
    for refusal in [key.put("a").unwrap_err(), key.prepare(Change::Delete).unwrap_err()] {
        assert!(refusal.is_retryable() && refusal.to_string().contains("not in its history yet"), "{refusal}");
    }
    key.now_ms = 3_000;
    let segment = key.segment();
    let causes = Vec::from_iter(segment.clone().into_changes(1).unwrap().iter().map(|change| change.cause));
    assert_eq!(causes, [ChangeCause::Write, ChangeCause::Transaction, ChangeCause::Expiry]);
    key.trim(&segment);
    key.put("a").unwrap();
}

#[test]
fn a_write_needs_a_verified_time_only_with_a_history() {
    let put = |history| Key { now_ms: WallTime::UNKNOWN.0, ..Key::new(history) }.put("a").err();
    assert_eq!([put(0), put(1), put(2)], [None, Some(RequestError::TimeUnverified), None]);
}

#[test]
fn a_proposer_that_is_behind_continues_a_history_and_a_later_one_drops_it() {
    let mut key = Key::new(1);
    key.put("a").unwrap();
    key.history = 0;
    key.put("b").unwrap();
    assert_eq!(key.changes().len(), 2);
    let ended = key.segment();
    key.history = 3;
    key.put("c").unwrap();
    key.trim(&ended);
    assert_eq!(key.changes(), ["1000 write b>c"]);
    key.history = 4;
    assert_eq!(key.outbox(), None);
    assert!(!Record::is_unresolved(&key.record));
}

#[test]
fn a_trim_of_an_ended_history_spares_the_next_one() {
    let mut key = Key::new(3);
    key.put("a").unwrap();
    let (up_to, _) = key.outbox().unwrap().newest().unwrap();
    key.step(TransactionChange::Trim(1, up_to)).unwrap();
    assert_eq!(key.changes(), ["1000 write ->a"]);
}

#[test]
fn a_register_is_due_for_gc_until_its_trim() {
    let mut key = Key::new(1);
    key.put("a").unwrap();
    assert_eq!(Record::due_time_of(&key.record), Some(WallTime(6_000)));
    let segment = key.segment();
    key.trim(&segment);
    assert_eq!(Record::due_time_of(&key.record), None);
}

#[test]
fn a_record_without_its_history_has_the_bytes_of_a_bucket_without_one() {
    let [with, without] = [1, 0].map(|history| {
        let mut key = Key::new(history);
        key.put("a").unwrap();
        key.record
    });
    assert_ne!(with, without);
    assert_eq!(Record::without_history(with), Ok(without));
}

#[test]
fn a_drainer_writes_a_segment_for_changes_of_its_own_history_or_to_renew_its_cursor() {
    let source = Bucket::default_bucket(3).with_history(60_000);
    let next = |history, now_ms| {
        let mut key = Key::new(history);
        key.put("a").unwrap();
        let value = Sibling { value: encode(&key.outbox().unwrap()), attributes: None, expires_ms: None };
        let state =
            Got { values: vec![value], context: Bytes::new(), explain: None, from_fallbacks: false, version: None };
        let events = vec![Event { key: "key".into(), kind: EventKind::Put, state }];
        let page = Watched { events, cursor: "next".into(), is_caught_up: true, has_unread_keys: None };
        let next = Drainer::after(0, &Segment::default(), Control::NEW).next_segment(&source, page, WallTime(now_ms));
        next.ok().map(|segment| segment.map(|segment| (segment.outboxes.len(), segment.newest_ms)))
    };
    assert_eq!(next(3, 1), Some(Some((1, 1_000))));
    assert_eq!([next(1, 1), next(1, source.feed_retention_ms), next(5, 1)], [Some(None), Some(Some((0, 0))), None]);
}

#[test]
fn only_a_page_that_has_caught_up_closes_the_floor_and_begins_an_announced_history() {
    let source = Bucket::default_bucket(3).with_history(60_000);
    let page =
        |is_caught_up| Watched { events: Vec::new(), cursor: "next".into(), is_caught_up, has_unread_keys: None };
    let last = Segment { cursor: "last".into(), written_ms: 900, closed_ms: 500, ..Segment::default() };
    let mut drainer = Drainer::after(1, &last, Control { floor_ms: 700, ..Control::NEW });
    assert!(!drainer.may_wait());
    assert_eq!(drainer.next_segment(&source, page(false), WallTime(1_000)), Ok(None));
    let closing = drainer.next_segment(&source, page(true), WallTime(1_000)).unwrap().unwrap();
    assert_eq!((closing.after_ms, closing.closed_ms, closing.beginning), (500, 700, Beginning::Unannounced));

    drainer.note_announcement();
    assert!(drainer.cursor.is_empty(), "it reads all keys again");
    let first = drainer.next_segment(&source, page(true), WallTime(1_000)).unwrap().unwrap();
    let earliest = |dropped_ms| Drainer::after(2, &first, Control { dropped_ms, ..Control::NEW }).describe(BucketId(1));
    assert_eq!([earliest(0).earliest_ms, earliest(2_000).earliest_ms], [Some(1_000), Some(2_000)]);
}

#[test]
fn an_announcement_is_stored_at_once_so_that_a_rival_continues_the_read_of_all_keys() {
    let source = Bucket::default_bucket(3).with_history(60_000);
    let page =
        |is_caught_up| Watched { events: Vec::new(), cursor: "next".into(), is_caught_up, has_unread_keys: None };
    let mut drainer = Drainer::after(1, &Segment { written_ms: 900, ..Segment::default() }, Control::NEW);
    assert!(drainer.may_wait());
    drainer.note_announcement();
    assert!(!drainer.may_wait());
    let stored = drainer.next_segment(&source, page(false), WallTime(1_000)).unwrap().unwrap();

    let mut rival = Drainer::after(2, &stored, Control::NEW);
    assert_eq!(rival.cursor, "next");
    let first = rival.next_segment(&source, page(true), WallTime(1_100)).unwrap().unwrap();
    assert_eq!(first.beginning, Beginning::At(1_100));
}

#[test]
fn a_late_change_is_logged_above_the_closed_timestamp() {
    let mut key = Key::new(1);
    key.put("late").unwrap();
    key.now_ms = 3_000;
    key.put("in time").unwrap();
    let changes = Segment { after_ms: 2_000, ..key.segment() }.into_changes(1).unwrap();
    assert_eq!(Vec::from_iter(changes.iter().map(|change| change.time_ms)), [2_001, 3_000]);
}

#[test]
fn a_restore_takes_a_register_from_before_its_outbox_and_its_intent() {
    let mut key = Key::new(1);
    let logged = key.put("logged").unwrap().version;
    let segment = key.segment();
    key.trim(&segment);
    key.put("perhaps never chosen").unwrap();
    key.prepare(store("intended", Expiry::Never)).unwrap();
    key.record = Record::before_outbox(key.record).unwrap();
    assert!(!Record::is_unresolved(&key.record) && !Record::has_history(&key.record));
    let found = key.run(Change::Nothing).unwrap();
    assert_eq!((found.value.unwrap().value, found.version), ("logged".into(), logged));
}

#[test]
fn the_retention_does_not_lower_the_age_of_a_backup() {
    let first = Control { dropped_ms: 1_000, ..Control::NEW }.with_backup(1_000);
    let later = Control { dropped_ms: 2_000, ..first };
    assert_eq!([0, 2_000, 2_001].map(|time_ms| later.with_backup(time_ms).backed_up_ms), [1_000, 1_000, 2_001]);
}

#[test]
fn a_search_finds_each_boundary_in_few_steps() {
    for (boundary, high) in (5..300).flat_map(|boundary| [(boundary, None), (boundary, Some(299))]) {
        let (mut search, mut steps) = (Search::new(5, high), 0);
        while let Some(number) = search.probe() {
            search.note(number, number < boundary);
            steps += 1;
        }
        assert!(search.result() == boundary && steps <= 18, "{search:?} after {steps} steps for {boundary}");
    }
}

/// A page of a log whose segments 1 and 2 have two changes each, and the versions 11 and 12.
fn read(cursor: &Bytes, limit: u32, first: u64, witness: Option<u64>) -> Result<HistoryPage, RequestError> {
    let request = HistoryRead { cursor: cursor.clone(), limit, ..HistoryRead::default() };
    let start = HistoryCursor::decode(cursor).unwrap_or(HistoryCursor::at(BucketId(1), first));
    let mut reader = Reader::new(&request, start);
    while let Some(number) = reader.wanted() {
        let mut key = Key::new(1);
        key.put("a").and(key.put("b")).unwrap();
        reader.add((first..=2).contains(&number).then(|| (key.segment(), 10 + number)))?;
    }
    reader
        .finish(Control { first, ..Control::NEW }, witness.or(start.witnessed().map(|number| 10 + number)).unwrap_or(0))
}

#[test]
fn pages_of_any_size_have_each_change_once() {
    for limit in 1..6 {
        let (mut page, mut positions) = (HistoryPage::default(), Vec::new());
        while !page.is_caught_up {
            page = read(&page.cursor, limit, 1, None).unwrap();
            positions.extend(page.changes.iter().map(|change| change.position));
        }
        assert_eq!(positions, [(1, 0), (1, 1), (2, 0), (2, 1)]);
    }
}

#[test]
fn a_cursor_is_refused_behind_the_retention_and_after_a_rollback() {
    let is_refused = |read_before, first, witness| {
        let cursor = read(&Bytes::new(), read_before, 1, None).unwrap().cursor;
        matches!(read(&cursor, 0, first, witness), Err(RequestError::NotInHistory { .. }))
    };
    assert_eq!([is_refused(1, 2, None), is_refused(2, 2, Some(0))], [true, false]);
    assert_eq!([is_refused(4, 1, None), is_refused(4, 1, Some(0)), is_refused(3, 1, Some(99))], [false, true, true]);
}
