//! One page of a history for a client.

use bytes::{Buf, BufMut, Bytes};

use super::segment::{Control, Segment};
use crate::failpoints::{self, PlantedBug};
use crate::key::BucketId;
use crate::limits::{LIST_LIMIT_MAX, WATCH_BYTES_MAX};
use crate::message::client::{HistoryPage, HistoryRead, KeyChange, RequestError};
use crate::version::Attributes;
use cartwheel_wire::listing::CursorError;

const CURSOR_FORMAT: u8 = 1;

/// The bytes that a change takes in a reply besides its key and its values.
const CHANGE_OVERHEAD: usize = 80;

/// A position in a history. It needs no seal, since it shows nothing that the role `read` hides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistoryCursor {
    /// The id of the bucket of segments.
    pub history: BucketId,
    /// The segment of the next change, and the change's index.
    pub segment: u64,
    index: u32,
    /// The version of the last segment that was read, which a rollback of the cluster changes; 0 before the first.
    witness: u64,
}

impl HistoryCursor {
    pub fn at(history: BucketId, segment: u64) -> Self {
        Self { history, segment, index: 0, witness: 0 }
    }

    /// The cursor before the change with this position.
    pub fn at_position(history: BucketId, (segment, index): (u64, u32)) -> Self {
        Self { history, segment, index, witness: 0 }
    }

    /// The position of the next change, unless its segment ends there.
    pub fn position(self) -> (u64, u32) {
        (self.segment, self.index)
    }

    pub fn decode(mut bytes: &[u8]) -> Result<Self, RequestError> {
        let mut parse = || {
            bytes.try_get_u8().ok().filter(|format| *format == CURSOR_FORMAT)?;
            let (history, segment) = (BucketId(bytes.try_get_u32().ok()?), bytes.try_get_u64().ok()?);
            let (index, witness) = (bytes.try_get_u32().ok()?, bytes.try_get_u64().ok()?);
            (bytes.is_empty() && segment > 0).then_some(Self { history, segment, index, witness })
        };
        parse().ok_or(RequestError::BadCursor(CursorError::Damaged))
    }

    pub fn encode(self) -> Bytes {
        let mut bytes = vec![CURSOR_FORMAT];
        bytes.put_u32(self.history.0);
        bytes.put_u64(self.segment);
        bytes.put_u32(self.index);
        bytes.put_u64(self.witness);
        bytes.into()
    }

    /// The number of the last segment that was read, if any.
    pub fn witnessed(self) -> Option<u64> {
        (self.witness > 0).then(|| self.segment - u64::from(self.index == 0))
    }
}

#[derive(Debug)]
pub struct Reader<'a> {
    request: &'a HistoryRead,
    start: HistoryCursor,
    cursor: HistoryCursor,
    changes: Vec<KeyChange>,
    bytes: usize,
    is_full: bool,
    is_caught_up: bool,
}

impl<'a> Reader<'a> {
    pub fn new(request: &'a HistoryRead, start: HistoryCursor) -> Self {
        Self { request, start, cursor: start, changes: Vec::new(), bytes: 0, is_full: false, is_caught_up: false }
    }

    /// The number of the segment to read next; `None` at the end of the page.
    pub fn wanted(&self) -> Option<u64> {
        (!self.is_full && !self.is_caught_up).then_some(self.cursor.segment)
    }

    /// Takes the wanted segment with its version, or `None` if it does not exist.
    pub fn add(&mut self, found: Option<(Segment, u64)>) -> Result<(), RequestError> {
        let Some((segment, version)) = found else {
            self.is_caught_up = true;
            return Ok(());
        };
        let HistoryRead { from_ms, key, limit, .. } = self.request;
        let limit = if *limit == 0 { LIST_LIMIT_MAX } else { LIST_LIMIT_MAX.min(*limit) };
        for change in segment.into_changes(self.cursor.segment)?.into_iter().skip(self.cursor.index as usize) {
            if change.time_ms >= *from_ms && key.as_ref().is_none_or(|key| *key == change.key) {
                self.bytes += len_of(&change);
                self.is_full =
                    self.changes.len() >= limit as usize || self.bytes > WATCH_BYTES_MAX && !self.changes.is_empty();
                if self.is_full {
                    return Ok(());
                }
                self.changes.push(change);
            }
            self.cursor.index += 1;
            self.cursor.witness = version;
        }
        self.cursor =
            HistoryCursor { segment: self.cursor.segment.saturating_add(1), index: 0, witness: version, ..self.cursor };
        Ok(())
    }

    /// The page, unless it may have a gap. Read `control` last (rule 5). `witness` is the version that the
    /// [witnessed](HistoryCursor::witnessed) segment of the request's cursor has now.
    pub fn finish(self, control: Control, witness: u64) -> Result<HistoryPage, RequestError> {
        let HistoryRead { bucket, cursor, from_ms, .. } = self.request;
        let refused = |cause| Err(RequestError::NotInHistory { name: bucket.clone(), cause });
        let kept = format!("it has all changes after {} ms since 1970", control.dropped_ms);
        let mut next = self.cursor;
        if cursor.is_empty() && (1..=control.dropped_ms).contains(from_ms) {
            return refused(format!("{from_ms} is before its retention, and {kept}"));
        }
        if self.start.segment < control.first {
            if failpoints::is_planted(PlantedBug::IgnoreTheFirstSegment) {
                next = HistoryCursor::at(next.history, next.segment.max(control.first));
            } else if cursor.is_empty() {
                // The retention has overtaken this read, and the next attempt begins later.
                return Err(RequestError::overloaded());
            } else {
                return refused(format!("the cursor is behind its retention, and {kept}: read without a cursor"));
            }
        }
        if self.start.witnessed().is_some_and(|number| number >= control.first) && witness != self.start.witness {
            return refused(
                "the cluster has lost changes that the cursor has passed: read without a cursor".to_owned(),
            );
        }
        Ok(HistoryPage { changes: self.changes, cursor: next.encode(), is_caught_up: self.is_caught_up })
    }
}

fn len_of(change: &KeyChange) -> usize {
    let mut len = CHANGE_OVERHEAD + change.key.len();
    for value in change.old.iter().chain(&change.new) {
        len += value.value.len() + value.attributes.as_deref().map_or(0, Attributes::len);
    }
    len
}
