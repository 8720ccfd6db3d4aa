//! What the load of a range gives.

use bytes::{BufMut, Bytes, BytesMut};
use cartwheel::key::{BucketId, KeyHash, PartitionId};
use cartwheel::keyspace::Keyspace;
use cartwheel::store::{Batch, Completion, Durability, Family, Range, RangeRead, Selection, SliceId, StoredKey};

use super::{Shard, Subject, key};

pub fn a_range_is_ordered_and_includes_from_but_not_until<S: Subject>(subject: S) {
    let shard = with_keys(&subject, &[b"c", b"a", b"d", b"b"]);
    let read = shard.load_range(range("a", "d"));
    assert_eq!(keys(&read), ["a", "b", "c"]);
    assert!(read.whole);
    assert_eq!(read.entries[1].1, "value of b");
    assert_eq!(keys(&shard.load_range(range("aa", "cc"))), ["b", "c"]);
}

pub fn a_range_ends_at_its_entries_or_bytes<S: Subject>(subject: S) {
    let shard = with_keys(&subject, &[b"a", b"b", b"c"]);
    let entry_len = "a".len() + "value of a".len();
    for (entries_max, bytes_max, enough) in
        [(2, 1000, 2), (10, 1, 1), (10, entry_len, 1), (10, entry_len + 1, 2), (1, 1000, 1)]
    {
        let read = shard.load_range(Range { entries_max, bytes_max, ..range("a", "z") });
        assert_eq!(read.entries.len(), enough, "{entries_max} {bytes_max}");
        assert!(!read.whole);
    }
    assert!(shard.load_range(range("a", "z")).whole);
}

pub fn a_selection_reads_one_bucket_in_its_parts_and_passes_over_a_bounded_number<S: Subject>(subject: S) {
    let slice = SliceId { partition: PartitionId(0), keyspace: Keyspace(3) };
    let stored = |hash, bucket| StoredKey::new(slice, KeyHash(hash), BucketId(bucket), b"key").as_bytes().clone();
    let mut batch = Batch::new();
    (0..20_000).for_each(|hash| batch.put(Family::Objects, stored(hash, 1), "other".into()));
    (0..20).for_each(|step| batch.put(Family::Objects, stored(1000 * step, 2), "own".into()));
    let shard = Shard::attach(&subject, 0, 1);
    shard.commit(batch, Durability::Buffered);
    let read = |parts: &[(u64, u64)]| {
        let parts = parts.iter().map(|(from, until)| (stored(*from, 0), stored(*until, 0))).collect();
        shard.load_range(Range { selection: Some(Selection { bucket: BucketId(2), parts }), ..range("", "z") })
    };
    let some = read(&[(1, 2000), (2500, 2600), (7000, 8001)]);
    assert_eq!((keys(&some), some.whole), ([1000, 7000, 8000].map(|hash| stored(hash, 2)).to_vec(), true));
    let all = read(&[(0, 20_000)]);
    assert_eq!((all.entries.len(), all.whole), (18, false));
    assert_eq!(all.entries[17].1, "other", "the next read goes on from here");
}

pub fn a_range_leaves_out_its_skipped_parts_in_both_directions<S: Subject>(subject: S) {
    let shard = with_keys(&subject, &[b"a", b"b", b"c", b"d", b"e", b"f"]);
    let skipped = Vec::from([("a", "b"), ("c", "e"), ("g", "z")].map(|(from, until)| (from.into(), until.into())));
    let forward = Range { skipped, ..range("a", "z") };
    let all = shard.load_range(forward.clone());
    assert_eq!((keys(&all), all.whole), (vec!["b".into(), "e".into(), "f".into()], true));
    assert_eq!(keys(&shard.load_range(Range { entries_max: 2, ..forward.clone() })), ["b", "e"]);
    assert_eq!(keys(&shard.load_range(Range { is_reversed: true, ..forward })), ["f", "e", "b"]);
}

pub fn a_range_without_keys_is_whole<S: Subject>(subject: S) {
    let shard = with_keys(&subject, &[b"a", b"b", b"c"]);
    let nothing = RangeRead { entries: Vec::new(), whole: true };
    for (from, until) in [("b", "b"), ("c", "a"), ("d", "z"), ("", ""), ("a", "")] {
        assert_eq!(shard.load_range(range(from, until)), nothing, "{from:?} {until:?}");
    }
}

pub fn ranges_one_after_the_other_give_every_key_once<S: Subject>(subject: S) {
    let shard = Shard::attach(&subject, 0, 1);
    for number in 0..50_u64 {
        let value = vec![b'v'; usize::try_from(number % 7).unwrap() * 100];
        shard.put(&key(number), &value, Durability::Buffered);
    }
    shard.wait_for(50);
    let (mut found, mut next) = (Vec::new(), range("", "\u{7f}"));
    loop {
        let (entries_max, bytes_max) = (4, 900);
        let read = shard.load_range(Range { entries_max, bytes_max, ..next.clone() });
        found.extend(keys(&read));
        let Some(last) = found.last().filter(|_| !read.whole) else {
            break;
        };
        let mut behind = BytesMut::from(&last[..]);
        behind.put_u8(0);
        next.from = behind.freeze();
    }
    assert_eq!(found, (0..50).map(key).collect::<Vec<_>>());
}

pub fn a_range_answers_under_its_own_ticket<S: Subject>(subject: S) {
    let shard = with_keys(&subject, &[b"a", b"b"]);
    let all = shard.start_load_range(range("a", "z"));
    let one = shard.start_load_range(range("b", "z"));
    let value = shard.start_load(Family::Objects, b"a");
    for (ticket, count) in [(one, 1), (all, 2)] {
        match shard.wait_for_ticket(ticket) {
            Completion::RangeLoaded { read, .. } => assert_eq!(read.unwrap().entries.len(), count),
            other => panic!("{other:?}"),
        }
    }
    let answer = shard.wait_for_ticket(value);
    std::assert_matches!(answer, Completion::Loaded { .. });
}

/// All of a range, as far as a test goes.
pub fn range(from: &str, until: &str) -> Range {
    Range {
        family: Family::Objects,
        from: Bytes::copy_from_slice(from.as_bytes()),
        until: Bytes::copy_from_slice(until.as_bytes()),
        entries_max: 1000,
        bytes_max: 1 << 20,
        is_reversed: false,
        selection: None,
        skipped: Vec::new(),
    }
}

fn keys(read: &RangeRead) -> Vec<Bytes> {
    read.entries.iter().map(|(key, _)| key.clone()).collect()
}

fn with_keys<'a, S: Subject>(subject: &'a S, keys: &[&[u8]]) -> Shard<'a, S> {
    let shard = Shard::attach(subject, 0, 1);
    for key in keys {
        let value = [b"value of ".as_slice(), key].concat();
        shard.put(key, &value, Durability::Buffered);
    }
    shard.wait_for(keys.len());
    shard
}
