//! A page of a scan in a partitioned bucket without ordered keys: the keys of one partition key are in order anyway.

use bytes::Bytes;

use crate::bucket::Bucket;
use crate::coordination::listing::{CursorError, after_prefix};
use crate::key::{BucketId, split_key};
use crate::message::client::{Queried, Query, RequestError, Scan, Scanned};
use crate::store::successor;

/// A cursor is the bucket's id, the direction, and the bound that the scan has reached.
const CURSOR_HEAD_LEN: usize = 5;

#[derive(Debug)]
pub struct PrefixScan {
    bucket: BucketId,
    scan: Scan,
    /// The length of the partition key, with its separator.
    sort_at: usize,
}

impl PrefixScan {
    /// Whether only a query can serve a scan: its prefix has a whole partition key, and its bucket has no index of keys.
    pub fn serves(bucket: &Bucket, scan: &Scan) -> bool {
        bucket.partitioned && !bucket.ordered && split_key(&scan.prefix).is_some()
    }

    /// Fails if the cursor is of another bucket or direction.
    pub fn begin(bucket: BucketId, mut scan: Scan) -> Result<Self, RequestError> {
        if !scan.cursor.is_empty() {
            let [a, b, c, d, direction] = *scan.cursor.first_chunk::<CURSOR_HEAD_LEN>().ok_or(CursorError::Damaged)?;
            let found = BucketId(u32::from_be_bytes([a, b, c, d]));
            if found != bucket {
                return Err(CursorError::OtherBucket { wanted: bucket, found }.into());
            }
            if direction != u8::from(scan.reverse) {
                return Err(CursorError::OtherDirection.into());
            }
            let bound = scan.cursor.slice(CURSOR_HEAD_LEN..);
            if !scan.reverse {
                scan.start = bound.max(scan.start);
            } else if scan.end.is_empty() || bound < scan.end {
                scan.end = bound;
            }
        }
        let sort_at = split_key(&scan.prefix).map_or(0, |(partition, _)| partition.len() + 1);
        Ok(Self { bucket, scan, sort_at })
    }

    /// The scan as a query of its partition key; `None` if no key can be in the range.
    pub fn query(&self) -> Option<Query> {
        let Scan { bucket, prefix, start, end, reverse, limit, .. } = &self.scan;
        let from = prefix.max(start);
        if !from.starts_with(prefix) || !end.is_empty() && end <= from {
            return None;
        }
        Some(Query {
            bucket: bucket.clone(),
            partition_key: prefix.slice(..self.sort_at.checked_sub(1)?),
            prefix: prefix.slice(self.sort_at..),
            start: from.slice(self.sort_at..),
            end: if end.starts_with(prefix) { end.slice(self.sort_at..) } else { Bytes::new() },
            reverse: *reverse,
            cursor: Bytes::new(),
            limit: *limit,
            accepts_progress: None,
        })
    }

    /// Turns the query's page into the scan's page: groups keys by the delimiter, and builds the cursor.
    pub fn finish(self, queried: Queried) -> Scanned {
        let mut page = Scanned::default();
        let mut bound = None;
        for item in queried.items {
            if let Some(common) = self.common_prefix(&item.key) {
                bound = if self.scan.reverse { Some(common.clone()) } else { after_prefix(&common) };
                if page.prefixes.last() != Some(&common) {
                    page.prefixes.push(common);
                }
            } else {
                bound = Some(if self.scan.reverse { item.key.clone() } else { successor(&item.key) });
                page.keys.push(item.key);
            }
        }
        if let Some(bound) = bound
            && !queried.next.is_empty()
        {
            page.next = [&self.bucket.0.to_be_bytes()[..], &[self.scan.reverse.into()], &bound].concat().into();
        }
        page
    }

    /// The key up to and including the first delimiter after the prefix.
    fn common_prefix(&self, key: &Bytes) -> Option<Bytes> {
        let Scan { prefix, delimiter, .. } = &self.scan;
        if delimiter.is_empty() {
            return None;
        }
        let at = key.get(prefix.len()..)?.windows(delimiter.len()).position(|window| window == delimiter)?;
        Some(key.slice(..prefix.len() + at + delimiter.len()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::client::{Got, QueriedItem};

    const SORT_KEYS: [&str; 6] = ["", "a", "b:1", "b:2", "b:3", "c"];

    /// All pages of a scan of the partition key `p`, with two keys for each query.
    fn names(mut scan: Scan) -> Vec<String> {
        let mut names = Vec::new();
        loop {
            let page = PrefixScan::begin(BucketId(7), scan.clone()).unwrap();
            let Some(Query { prefix, start, end, reverse, .. }) = page.query() else {
                return names;
            };
            let is_in_range = |key: &Bytes| key.starts_with(&prefix) && *key >= start && (end.is_empty() || *key < end);
            let mut keys = Vec::from_iter(SORT_KEYS.into_iter().map(Bytes::from).filter(is_in_range));
            if reverse {
                keys.reverse();
            }
            let next = if keys.len() > 2 { Bytes::from("more") } else { Bytes::new() };
            let got =
                Got { values: Vec::new(), context: Bytes::new(), explain: None, from_fallbacks: false, version: None };
            let item = |key: &Bytes| QueriedItem { key: [b"p/", &key[..]].concat().into(), got: got.clone() };
            let page = page.finish(Queried { items: keys.iter().take(2).map(item).collect(), next, is_progress: None });
            names.extend(page.keys.iter().chain(&page.prefixes).map(|name| name.escape_ascii().to_string()));
            if page.next.is_empty() {
                return names;
            }
            scan.cursor = page.next;
        }
    }

    #[test]
    fn the_pages_have_each_key_and_common_prefix_of_the_range_once() {
        let all = Scan { prefix: "p/".into(), ..Scan::default() };
        assert_eq!(names(all.clone()), ["p/", "p/a", "p/b:1", "p/b:2", "p/b:3", "p/c"]);
        assert_eq!(names(Scan { delimiter: ":".into(), ..all.clone() }), ["p/", "p/a", "p/b:", "p/c"]);
        assert_eq!(names(Scan { delimiter: ":".into(), reverse: true, ..all.clone() }), ["p/c", "p/b:", "p/a", "p/"]);
        assert_eq!(names(Scan { start: "a".into(), end: "p/b".into(), ..all.clone() }), ["p/", "p/a"]);
        assert_eq!(names(Scan { start: "p/b:3".into(), end: "q".into(), ..all.clone() }), ["p/b:3", "p/c"]);
        assert!(names(Scan { start: "q".into(), ..all }).is_empty());
    }
}
