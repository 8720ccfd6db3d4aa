//! The records that the sender of a [`RecordsPull`](crate::message::tree::RecordsPull) has below a tree node.

use std::sync::Arc;

use bytes::Bytes;

use super::SetSums;
use crate::gc::SliceClock;
use crate::merkle::TreeNode;
use crate::version::Record;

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
