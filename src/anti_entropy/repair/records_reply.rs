//! The reply to a [`RecordsPull`]: the records that the requesting node lacks.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::SetSums;
use super::contents::{fingerprint, range};
use crate::anti_entropy::gc::{SliceClock, SliceClocks, is_below_watermark};
use crate::anti_entropy::merkle::TreeNode;
use crate::anti_entropy::messages::{RecordsPull, RecordsPulled};
use crate::limits::{COMPARED_BYTES_MAX, RANGE_BYTES_MAX};
use crate::store::{Range, RangeRead, StoredKey};
use crate::version::Record;

/// A reply ends once its records reach this many bytes. The last record may exceed the limit by its full size, and the
/// reply still fits into one message between nodes.
const BYTES_MAX: usize = RANGE_BYTES_MAX / 4;

#[derive(Debug)]
pub struct RecordsReply {
    /// The tree nodes to read, in reverse order.
    nodes: Vec<KnownRecords>,
    partition_bits: u8,
    /// The last key that was read.
    after: Bytes,
    until: Option<Bytes>,
    records: Vec<(Bytes, Bytes)>,
    /// Bytes of the records to send.
    bytes: usize,
    /// Bytes of all records that were read.
    read: usize,
    /// A bit for each fingerprint in the request: whether this node has the same record.
    common: Vec<u8>,
    /// For each tree node that was requested with sums, the fingerprint that only the requesting node has.
    summed: Vec<Option<u64>>,
    /// Whether records were omitted because the requesting node's clock covers their writes.
    holds_back: bool,
    /// False if a record could not be read.
    is_whole: bool,
    /// The GC watermark. The requesting node may already have purged tombstones at or below the watermark.
    gc_watermark: Arc<SliceClocks>,
}

impl RecordsReply {
    /// The reply to a pull, on a ring of `2^partition_bits` partitions.
    /// Tombstones at or below the GC watermark are left out.
    pub fn new(pull: RecordsPull, partition_bits: u8, gc_watermark: Arc<SliceClocks>) -> Self {
        let clocks: Vec<_> = pull.clocks.into_iter().map(Arc::new).collect();
        let mut named = 0;
        let known = pull.nodes.into_iter().map(|contents| {
            let first = named;
            named += contents.fingerprints.len() / 8;
            let clock = contents.clock.map(usize::from);
            KnownRecords {
                node: contents.node,
                fingerprints: contents.fingerprints,
                first,
                sums: contents.sums,
                clock: clock.and_then(|number| clocks.get(number).cloned()),
            }
        });
        let is_left = |known: &KnownRecords| {
            let node = known.node;
            node.is_valid() && node.range(partition_bits).1 > pull.after
        };
        let mut nodes: Vec<_> = known.filter(is_left).collect();
        // One cursor runs through all tree nodes. If tree nodes overlapped, the cursor would skip records, and the
        // requesting node would treat its copies of these records as deleted.
        let is_whole = nodes.is_sorted_by(|one, next| one.node.is_before(next.node));
        nodes.reverse();
        Self {
            nodes,
            partition_bits,
            after: pull.after,
            until: pull.until,
            records: Vec::new(),
            bytes: 0,
            read: 0,
            common: vec![0; named.div_ceil(8)],
            summed: Vec::new(),
            holds_back: false,
            is_whole,
            gc_watermark,
        }
    }

    /// The next range to read; `None` if the reply is complete.
    pub fn range(&self) -> Option<Range> {
        let next = self.nodes.last()?;
        // The reply is complete once it is full, or once it has compared too many bytes.
        let left = BYTES_MAX.checked_sub(self.bytes + 1)?;
        let _has_time = COMPARED_BYTES_MAX.checked_sub(self.read)?;
        // A tree node that was requested with sums must be read whole. The reply has at most one of its records.
        let bytes_max = next.sums.map_or(left + 1, |_| BYTES_MAX);
        let mut range = Range { bytes_max, ..range(next.node, self.partition_bits, &self.after) };
        if let Some(until) = &self.until {
            range.until = range.until.min(until.clone()).max(range.from.clone());
        }
        Some(range)
    }

    /// Adds the records of one range read. Corrupt records are left out, so that corruption does not spread.
    pub fn read(&mut self, read: RangeRead) {
        let Some(next) = self.nodes.pop() else {
            return;
        };
        if let Some(sums) = next.sums {
            return self.read_summed(&next, sums, read);
        }
        let last = read.entries.last().map(|(key, _)| key.clone());
        for (key, record) in read.entries {
            self.read += key.len() + record.len();
            match fingerprint(&key, &record) {
                Some((stored, own)) => match next.find(own) {
                    Some(at) => self.common[at / 8] |= 1 << (at % 8),
                    None => self.add(&next, &stored, record),
                },
                None => self.is_whole = false,
            }
        }
        self.after = last.unwrap_or_default().max(std::mem::take(&mut self.after));
        if !read.whole {
            self.nodes.push(next);
        }
    }

    /// Compares all local records of a tree node with the requesting node's sums. If they differ in at most one record
    /// on each side, adds the local record to the reply, and reports the requester's fingerprint (0 for none).
    /// Otherwise reports `None`.
    fn read_summed(&mut self, known: &KnownRecords, sums: SetSums, read: RangeRead) {
        self.after = known.node.range(self.partition_bits).1;
        let entries = read.entries.len();
        let own: BTreeMap<_, _> = read
            .entries
            .into_iter()
            .filter_map(|(key, record)| {
                self.read += key.len() + record.len();
                let (key, own) = fingerprint(&key, &record)?;
                Some((SetSums::residue(own), (key, record)))
            })
            .collect();
        self.is_whole &= own.len() == entries;
        let difference = SetSums::of(own.keys().copied()).difference(sums);
        let difference = difference.filter(|difference| {
            let is_own = |residue| own.contains_key(&residue);
            read.whole && difference.first.is_none_or(is_own) && !difference.second.is_some_and(is_own)
        });
        self.summed.push(difference.map(|difference| difference.second.unwrap_or(0)));
        let first = difference.and_then(|difference| difference.first);
        if let Some((key, record)) = first.and_then(|first| own.get(&first)) {
            self.add(known, key, record.clone());
        }
    }

    /// Adds a record that the requesting node lacks, unless the record is purgeable or that node's clock covers it.
    fn add(&mut self, known: &KnownRecords, key: &StoredKey, record: Bytes) {
        if is_below_watermark(&self.gc_watermark, key, &record) {
            return;
        }
        if known.implies(&record) {
            self.holds_back = true;
            return;
        }
        self.bytes += key.as_bytes().len() + record.len();
        self.records.push((key.as_bytes().clone(), record));
    }

    /// Builds the reply. `origins_digest` changes when this node may have lost a record.
    pub fn finish(self, origins_digest: u64) -> RecordsPulled {
        let through = if self.nodes.is_empty() { Bytes::new() } else { self.after };
        RecordsPulled {
            records: self.records,
            through,
            common: self.common.into(),
            summed: self.summed,
            holds_back: self.holds_back,
            is_whole: self.is_whole,
            requests: (0, 0),
            origins_digest,
        }
    }
}

/// The records that the sender of a [`RecordsPull`](crate::anti_entropy::messages::RecordsPull) has below a tree node.
#[derive(Debug)]
pub(super) struct KnownRecords {
    pub node: TreeNode,
    /// The fingerprints that the sender has listed.
    pub fingerprints: Bytes,
    /// The position of the first of these fingerprints in the whole request.
    pub first: usize,
    /// The sums of all the sender's fingerprints, if the sender has sent sums instead of a list.
    pub sums: Option<SetSums>,
    /// The sender's slice clock.
    pub clock: Option<Arc<SliceClock>>,
}

impl KnownRecords {
    /// The position of a fingerprint in the request.
    pub fn find(&self, fingerprint: u64) -> Option<usize> {
        let (known, _) = self.fingerprints.as_chunks::<8>();
        let found = known.binary_search(&fingerprint.to_be_bytes());
        found.ok().map(|at| self.first + at)
    }

    /// Whether the sender's clock shows that the sender does not need this record.
    pub fn implies(&self, record: &Bytes) -> bool {
        self.clock.as_ref().is_some_and(|clock| {
            let record = Record::decode_unchecked(record);
            record.is_ok_and(|record| clock.implies(&record))
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::keyspace::Keyspace;
    use crate::version::Extras;
    use std::collections::BTreeMap;

    use super::*;
    use crate::anti_entropy::gc::SliceClock;
    use crate::anti_entropy::merkle::TreeNode;
    use crate::anti_entropy::repair::{Contents, ContentsRead, Pulling};
    use crate::key::{BucketId, KeyHash};
    use crate::store::{SliceId, StoredKey};
    use crate::version::{ConflictRule, Dot, Origin, Record, RequestId, Stamp, Value, Version};

    const BITS: u8 = 3;

    type Records = BTreeMap<Bytes, Bytes>;

    fn record(counter: u64) -> Bytes {
        let origin = Origin(1);
        let mut record = Record::new();
        record.see(Dot { origin, counter });
        record.encode()
    }

    fn live(counter: u64) -> Bytes {
        let mut record = Record::new();
        let dot = Dot { origin: Origin(1), counter };
        let version = Version {
            dot,
            aliases: Vec::new(),
            extras: Extras::default(),
            repeated: false,
            request: RequestId::new(u128::from(counter)),
            stamp: Stamp::ZERO,
            value: Value::Live { bytes: Bytes::from_static(b"value"), attributes: None },
        };
        record.write(version, ConflictRule::Siblings);
        record.encode()
    }

    /// Every record of a bucket with 500 keys.
    fn records() -> Records {
        let stored = |number: u64| {
            let key = number.to_be_bytes();
            let hash = KeyHash::of(BucketId(1), &key);
            let partition = hash.partition(BITS);
            let slice = SliceId { partition, keyspace: Keyspace(3) };
            StoredKey::new(slice, hash, BucketId(1), &key)
        };
        (0..500).map(|number| (stored(number).as_bytes().clone(), record(number))).collect()
    }

    fn leaves(records: &Records) -> Vec<TreeNode> {
        let keys = records.keys().cloned().map(|key| StoredKey::parse(key).unwrap());
        let leaf = |key: StoredKey| {
            let leaf = crate::anti_entropy::merkle::node::leaf_of(key.hash(), BITS);
            TreeNode::leaf(key.slice(), leaf)
        };
        let mut leaves: Vec<_> = keys.map(leaf).collect();
        leaves.dedup();
        leaves
    }

    /// Reads at most three entries at once.
    fn read(records: &Records, range: &Range) -> RangeRead {
        let range = Range { entries_max: 3, ..range.clone() };
        let inside = records.range(range.from.clone()..range.until.clone());
        let entries = inside.map(|(key, record)| Ok::<_, ()>((key.clone(), record.clone())));
        range.read(entries).unwrap()
    }

    fn contents(records: &Records, leaf: TreeNode, clock: &Arc<SliceClock>) -> Contents {
        let mut contents = ContentsRead::new(leaf, BITS, Arc::clone(clock));
        loop {
            if let Some(contents) = contents.read(&read(records, &contents.range())) {
                return contents;
            }
        }
    }

    /// What a node gets from a peer with this clock, and its keys that the peer has forgotten.
    fn exchanged(from: &Records, to: &Records, clock: SliceClock) -> (Records, Vec<Bytes>) {
        let (mut pulling, mut pulled) = (Pulling::new(0), Records::new());
        let (clock, mut all) = (Arc::new(clock), from.clone());
        all.extend(to.clone());
        for leaf in leaves(&all) {
            pulling.add(contents(to, leaf, &clock));
        }
        while let Some(pull) = pulling.next() {
            let mut reply = RecordsReply::new(pull, BITS, Arc::default());
            // As if it were full after a few ranges.
            for _ in 0..20 {
                if let Some(range) = reply.range() {
                    reply.read(read(from, &range));
                }
            }
            let reply = reply.finish(0);
            pulling.take(&reply, BITS).unwrap();
            pulled.extend(reply.records);
        }
        let doubtful = pulling.doubtful(BITS);
        assert!(doubtful.held_back.is_empty());
        let obsolete = doubtful.obsolete.into_iter().map(|key| key.as_bytes().clone());
        (pulled, obsolete.collect())
    }

    fn pulled(from: &Records, to: &Records) -> Records {
        exchanged(from, to, SliceClock::default()).0
    }

    #[test]
    fn equal_tombstones_under_one_partition_key_leave_a_pull_complete() {
        let bucket = BucketId(0xC000_0001);
        assert!(bucket.is_partitioned());
        let slice = SliceId { partition: KeyHash(7).partition(BITS), keyspace: Keyspace(3) };
        let key = |name: &[u8]| StoredKey::new(slice, KeyHash(7), bucket, name).as_bytes().clone();
        let there = Records::from([b"p/a", b"p/b"].map(|name| (key(name), Record::new().encode())));
        let mut pulling = Pulling::new(0);
        let nothing = contents(&Records::new(), leaves(&there)[0], &Arc::default());
        pulling.add(Contents { sums: Some(SetSums::of([])), ..nothing });
        let mut reply = RecordsReply::new(pulling.next().unwrap(), BITS, Arc::default());
        reply.read(read(&there, &reply.range().unwrap()));
        assert!(reply.finish(0).is_whole, "tombstone GC would never purge them");
    }

    #[test]
    fn a_pull_returns_only_the_records_that_the_requester_lacks() {
        let all = records();
        assert_eq!(pulled(&all, &all), Records::new());
        assert_eq!(pulled(&all, &Records::new()), all);
        let mut other = all.clone();
        let keys: Vec<_> = all.keys().cloned().collect();
        other.remove(&keys[7]);
        other.insert(keys[300].clone(), record(7000));
        let expected = [&keys[7], &keys[300]].map(|key| (key.clone(), all[key].clone()));
        assert_eq!(pulled(&all, &other), Records::from(expected));
    }

    #[test]
    fn a_pull_detects_the_keys_that_the_peer_has_purged() {
        let keys = records().into_keys().step_by(100);
        let to: Records = keys.zip((1..).map(live)).collect();
        let mut from = to.clone();
        let [_same, other, purged, ..] = &to.keys().collect::<Vec<_>>()[..] else { panic!("five keys") };
        from.insert((*other).clone(), live(7));
        from.retain(|key, _| key <= *other);
        let mut clock = SliceClock::default();
        let (origin, counter) = (Origin(1), 3);
        clock.cover(Dot { origin, counter });
        let (pulled, obsolete) = exchanged(&from, &to, clock);
        assert_eq!(pulled.len(), 1);
        assert_eq!(obsolete, [(*purged).clone()], "it has never seen the last two");
    }

    #[test]
    fn anti_entropy_does_not_propagate_corrupt_records() {
        let mut all = records();
        let first = all.keys().next().unwrap().clone();
        all.insert(first.clone(), Bytes::from_static(b"not a record"));
        assert!(!pulled(&all, &Records::new()).contains_key(&first));
    }

    #[test]
    fn a_corrupt_record_on_the_peer_is_not_mistaken_for_a_purged_key() {
        let key = records().into_keys().next().unwrap();
        let to = Records::from([(key.clone(), live(1))]);
        let mut clock = SliceClock::default();
        let (origin, counter) = (Origin(1), 1);
        clock.cover(Dot { origin, counter });
        let nothing = Records::new();
        assert_eq!(exchanged(&nothing, &to, clock.clone()).1, std::slice::from_ref(&key));
        let corrupt = Records::from([(key, Bytes::from_static(b"not a record"))]);
        assert!(exchanged(&corrupt, &to, clock).1.is_empty());
    }

    /// One pull with sums of all records of a slice, and its reply.
    fn pulled_with_sums(from: &Records, to: &Records) -> (Pulling, RecordsPulled) {
        let first = StoredKey::parse(to.keys().next().unwrap().clone()).unwrap();
        let (mut clock, origin) = (SliceClock::default(), Origin(1));
        clock.cover(Dot { origin, counter: 1000 });
        let read = |records: &Records, range: &Range| {
            let inside = records.range(range.from.clone()..range.until.clone());
            let entries = inside.map(|(key, record)| Ok::<_, ()>((key.clone(), record.clone())));
            range.read(entries).unwrap()
        };
        let root = TreeNode::root(first.slice());
        let mut contents = ContentsRead::new(root, BITS, Arc::new(clock));
        contents.sums = true;
        let contents = contents.read(&read(to, &contents.range())).unwrap();
        let mut pulling = Pulling::new(0);
        pulling.add(contents);
        let pull = pulling.next().unwrap();
        assert!(pull.nodes[0].fingerprints.is_empty());
        let mut reply = RecordsReply::new(pull, BITS, Arc::default());
        while let Some(range) = reply.range() {
            reply.read(read(from, &range));
        }
        let reply = reply.finish(0);
        pulling.take(&reply, BITS).unwrap();
        assert!(pulling.next().is_none());
        (pulling, reply)
    }

    #[test]
    fn set_sums_identify_a_single_key_that_the_peer_has_purged() {
        let to: Records = records().into_keys().take(20).zip((1..).map(live)).collect();
        let purged: Vec<_> = to.keys().take(2).cloned().collect();
        let mut from = to.clone();
        for (gone, key) in (1..).zip(&purged) {
            from.remove(key);
            let (pulling, reply) = pulled_with_sums(&from, &to);
            assert!(reply.records.is_empty());
            let doubtful = pulling.doubtful(BITS);
            let obsolete = doubtful.obsolete.iter().map(StoredKey::as_bytes);
            let is_clear = gone == 1;
            assert_eq!(doubtful.unclear.is_empty(), is_clear);
            assert!(obsolete.eq(purged.iter().take(usize::from(is_clear))));
        }
    }
}
