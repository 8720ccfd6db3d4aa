//! Watches, reads of change logs, and histories.

use bytes::Bytes;
use cartwheel::feed::messages::{Changes, ChangesRead, FeedId, KnownEnd, LogEnd, ScanRole, Wanted};
use cartwheel::key::BucketId;
use cartwheel::message::client::{BucketChange, BucketCreate, BucketDescription, BucketEdit, BucketUpdate};
use cartwheel::message::client::{
    ChangeCause, HistoryPage, HistoryRead, KeyChange, LaggingHistory, Status, StatusDescription,
};
use cartwheel::message::client::{ClosedHistory, HistoryClose, HistoryClosed};
use cartwheel::message::client::{Event, EventKind, Get, Got, Part, Sibling, Watch, Watched, WatchedKeys};
use cartwheel::ring::layout::{Phase, View};
use cartwheel::version::LogId;

use super::data::get;
use super::{Example, reply, request};

pub fn examples() -> Vec<Example> {
    [watches(), logs(), histories()].into_iter().flatten().collect()
}

fn watches() -> Vec<Example> {
    let all = Watch { bucket: "carts".into(), wait_ms: 5000, ..Watch::default() };
    let share = WatchedKeys { prefix: "cart:".into(), is_key: false, share: Some((1, 4)) };
    let key = WatchedKeys { prefix: "cart:1001".into(), is_key: true, share: None };
    let event = |key: &'static str, kind, values| {
        let state = Got { values, context: "context".into(), explain: None, from_fallbacks: false, version: None };
        Event { key: key.into(), kind, state }
    };
    let events = vec![
        event("cart:1001", EventKind::Put, vec![Sibling { value: "milk".into(), attributes: None, expires_ms: None }]),
        event("cart:1002", EventKind::Delete, Vec::new()),
        event("cart:1003", EventKind::Expire, Vec::new()),
    ];
    vec![
        request("read all, then follow", all.clone()),
        request(
            "resume a share of a prefix",
            Watch { cursor: "cursor".into(), keys: share, limit: 100, ..all.clone() },
        ),
        request("one key, from now", Watch { keys: key, from_now: true, ..all }),
        reply::<Watch>(
            "three events",
            Watched { events, cursor: "cursor".into(), is_caught_up: false, has_unread_keys: None },
        ),
        reply::<Watch>(
            "a heartbeat",
            Watched { events: Vec::new(), cursor: "cursor".into(), is_caught_up: true, has_unread_keys: None },
        ),
        reply::<Watch>(
            "with unread keys",
            Watched { events: Vec::new(), cursor: "cursor".into(), is_caught_up: false, has_unread_keys: Some(true) },
        ),
        request("as an event has it", Get { part: Some(Part::Settled), ..get() }),
    ]
}

fn logs() -> Vec<Example> {
    let read = |wanted| ChangesRead {
        feed: FeedId { bucket: BucketId(7), nonce: 2, lineage: 0, was_restored: false },
        wanted,
    };
    let changes = Changes {
        view: View { epoch: 3, phase: Phase::Stable },
        lacking: vec![5],
        time: 1_700_000_000,
        current: LogId(9),
        logs: vec![LogEnd { id: LogId(8), complete: 256, last: 768 }],
        blocks: vec![(0, 768, "block".into())],
        rest: Bytes::new(),
        is_whole: true,
        known: vec![KnownEnd { id: LogId(7), last: 512, told: 1_700_000_000 }],
        sums: Vec::new(),
        records: Vec::new(),
    };
    let first = Changes { sums: vec![(0, 3, 77)], records: vec![("a".into(), "record".into())], ..changes.clone() };
    let records =
        |role| read(Wanted::Records { partitions: vec![0, 1], from: "a".into(), until: "b".into(), limit: 100, role });
    vec![
        request("the ends", read(Wanted::Ends)),
        request("entries", read(Wanted::Entries { after: vec![(LogId(8), 256)], bytes: 4096, wait_ms: 1000 })),
        request("records", records(None)),
        request("the proof of a cursor", read(Wanted::Proof(vec![LogId(7), LogId(8)]))),
        request("the inheritance", read(Wanted::Inheritance)),
        reply::<ChangesRead>("a log that a crash has ended", changes),
        request("the first read of records", records(Some(ScanRole::First))),
        request("the confirmation of records", records(Some(ScanRole::Confirms(vec![(0, 3, 77)])))),
        reply::<ChangesRead>("the first read of records", first),
    ]
}

fn histories() -> Vec<Example> {
    let all = HistoryRead { bucket: "orders".into(), ..HistoryRead::default() };
    let of_key = HistoryRead { from_ms: 1_700_000_000_000, key: Some("order:7".into()), limit: 100, ..all.clone() };
    let value = |value: &'static str| Some(Sibling { value: value.into(), attributes: None, expires_ms: None });
    let change = |index, cause, (old, old_version), (new, new_version)| {
        let (position, time_ms, key) = ((3, index), 1_700_000_000_000, "order:7".into());
        KeyChange { position, time_ms, key, cause, old, old_version, new, new_version, merged_from_ms: None }
    };
    let changes = vec![
        change(0, ChangeCause::Write, (None, 0), (value("open"), 5)),
        change(1, ChangeCause::Transaction, (value("open"), 5), (value("paid"), 9)),
        change(2, ChangeCause::Expiry, (value("paid"), 9), (None, 0)),
    ];
    let update = BucketEdit::Update(BucketUpdate { history_ms: Some(604_800_000), ..BucketUpdate::default() });
    let bucket =
        cartwheel::bucket::Bucket { history_ms: 604_800_000, ..super::bucket::linearizable() }.with_first_history();
    let lagging_histories = vec![LaggingHistory { bucket: "orders".into(), lag_ms: 31_000, error: None }];
    let closed = |id, earliest_ms| ClosedHistory { id: BucketId(id), earliest_ms, end: 4 };
    let histories = vec![closed(8, Some(1_690_000_000_000)), closed(9, None)];
    let present = HistoryClosed { time_ms: 1_700_000_000_000, histories, clock_steps_ms: Vec::new() };
    vec![
        request("from the oldest change", all.clone()),
        request("after a cursor", HistoryRead { cursor: "cursor".into(), ..all }),
        request("one key from a time", of_key),
        reply::<HistoryRead>("three changes", HistoryPage { changes, cursor: "cursor".into(), is_caught_up: true }),
        request("two buckets", HistoryClose { buckets: vec!["orders".into(), "stock".into()], backed_up_ms: 0 }),
        reply::<HistoryClose>("one that has not begun", present.clone()),
        reply::<HistoryClose>(
            "after a step of the clocks",
            HistoryClosed { clock_steps_ms: vec![(1_695_000_000_000, 1_695_003_600_000)], ..present },
        ),
        reply::<BucketCreate>(
            "deleted",
            BucketDescription { bucket: bucket.deleted_at(cartwheel::time::WallTime(1_700_000_000_000)) },
        ),
        request("the outbox", Get { part: Some(Part::Outbox), ..get() }),
        request(
            "a history",
            BucketChange { name: "orders".into(), id: None, change: update, force: false, request: 7 },
        ),
        reply::<BucketCreate>("with a history", BucketDescription { bucket }),
        reply::<Status>("with a lagging history", StatusDescription { lagging_histories, ..super::status::status() }),
    ]
}
