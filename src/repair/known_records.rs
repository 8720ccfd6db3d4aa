//! What the sender of a [`RecordsPull`](crate::message::tree::RecordsPull) has of a node.

use std::sync::Arc;

use bytes::Bytes;

use super::SetSums;
use crate::gc::SliceClock;
use crate::merkle::TreeNode;
use crate::version::Record;

/// The records of a node that the sender of a pull has.
#[derive(Debug)]
pub(super) struct KnownRecords {
    pub node: TreeNode,
    /// Those that it has named.
    pub fingerprints: Bytes,
    /// The place of the first one among those of the request.
    pub first: usize,
    /// The sums of all, in place of names.
    pub sums: Option<SetSums>,
    /// What it has processed.
    pub clock: Option<Arc<SliceClock>>,
}

impl KnownRecords {
    /// The place of a fingerprint in the request.
    pub fn find(&self, fingerprint: u64) -> Option<usize> {
        let (known, _) = self.fingerprints.as_chunks::<8>();
        let found = known.binary_search(&fingerprint.to_be_bytes());
        found.ok().map(|at| self.first + at)
    }

    /// Whether the sender needs no record like this one.
    pub fn implies(&self, record: &Bytes) -> bool {
        self.clock.as_ref().is_some_and(|clock| {
            let record = Record::decode_unchecked(record);
            record.is_ok_and(|record| clock.implies(&record))
        })
    }
}
