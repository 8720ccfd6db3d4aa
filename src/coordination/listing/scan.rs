//! One page of a scan: the merge of the nodes' first keys (REPLICATION.md, "Ordered keys").
//!
//! Keys are placed by hash, so every node has some keys of any range, and a page asks all nodes at once.

use std::sync::Arc;

use bytes::Bytes;

use super::CursorError;
use super::disputes::{Dispute, Disputes};
use super::index_walk::after_prefix;
use super::quorum::ListingQuorum;
use crate::bucket::Bucket;
use crate::key::BucketId;
use crate::limits::{KEY_LEN_CEILING, LIST_LIMIT_MAX};
use crate::message::client::{RequestError, Scan, Scanned};
use crate::node::NodeId;
use crate::replica::messages::{ReplicaScan, ReplicaScanned};
use crate::ring::Ring;
use crate::store::SliceId;

/// A cursor has a byte for the direction, the bucket id, and the bound of the next page.
const CURSOR_HEAD_LEN: usize = 5;
const FORWARD: u8 = b's';
const REVERSE: u8 = b'r';

#[derive(Debug)]
pub struct ScanPage {
    ring: Arc<Ring>,
    bucket: Arc<Bucket>,
    /// The node that assembles the page.
    node: NodeId,
    /// The request for each node.
    pub request: ReplicaScan,
    replies: Vec<(NodeId, ReplicaScanned)>,
}

impl ScanPage {
    pub fn begin(ring: Arc<Ring>, node: NodeId, scan: Scan) -> Result<Self, RequestError> {
        ring.check_not_restoring()?;
        let bucket = Arc::clone(ring.bucket(&scan.bucket)?);
        if !bucket.ordered {
            return Err(RequestError::NotOrdered { name: scan.bucket });
        }
        let len = [&scan.prefix, &scan.start, &scan.end, &scan.delimiter, &scan.cursor]
            .map(|bound| bound.len() as u64)
            .into_iter()
            .max()
            .unwrap_or(0);
        // A cursor is a head, a key and a byte.
        let limit = u64::from(KEY_LEN_CEILING) + CURSOR_HEAD_LEN as u64 + 1;
        if len > limit {
            return Err(RequestError::KeyLength { len, limit });
        }
        let mut request = ReplicaScan {
            bucket: bucket.id,
            until: after_prefix(&scan.prefix).into_iter().chain(Some(scan.end).filter(|end| !end.is_empty())).min(),
            prefix_len: scan.prefix.len() as u32,
            from: scan.prefix.max(scan.start),
            reverse: scan.reverse,
            delimiter: scan.delimiter,
            limit: scan.limit.clamp(1, LIST_LIMIT_MAX),
        };
        if !scan.cursor.is_empty() {
            request.narrow(bound_of(&scan.cursor, &request)?);
        }
        Ok(Self { ring, bucket, node, request, replies: Vec::new() })
    }

    pub fn nodes(&self) -> Vec<NodeId> {
        self.ring.layout().members().iter().map(|member| member.node).collect()
    }

    /// Adds a node's reply. A former owner may lack keys that were written after the layout change.
    pub fn answered(&mut self, node: NodeId, reply: ReplicaScanned) {
        if self.ring.layout().view().counts_for_reads(reply.view) {
            self.replies.push((node, reply));
        }
    }

    /// The partitions for which fewer than r owners have replied.
    pub fn incomplete(&self) -> Vec<u16> {
        let lacks_replies = |slice: &SliceId| {
            let counted = self.replies.iter().filter(|(_, reply)| !reply.lacking.contains(&slice.partition.0));
            let quorum = ListingQuorum::new(self.ring.layout(), &self.bucket, slice.partition, self.node);
            !quorum.is_met_by(counted.map(|(node, _)| *node))
        };
        self.ring
            .slices()
            .filter(|slice| slice.keyspace == self.bucket.keyspace())
            .filter(lacks_replies)
            .map(|slice| slice.partition.0)
            .collect()
    }

    pub fn bucket(&self) -> &Arc<Bucket> {
        &self.bucket
    }

    /// Whether an owner of a key has replied without this name, which is the key or its common prefix.
    fn lacks(&self, key: &Bytes, name: &Bytes) -> bool {
        let slice = self.ring.target(&self.bucket, key).stored.slice();
        let placement = self.ring.layout().placement(slice.partition, slice.keyspace);
        let order = |(own, _): &(Bytes, bool)| if self.request.reverse { name.cmp(own) } else { own.cmp(name) };
        self.replies.iter().any(|(node, reply)| {
            placement.readers().contains(node)
                && !reply.lacking.contains(&slice.partition.0)
                && reply.names.binary_search_by(order).is_err()
        })
    }

    /// A key of a common prefix, unless some key of the prefix is known to be on all its owners that have replied.
    fn disputed_key_of(&self, prefix: &Bytes) -> Option<&Bytes> {
        let mut disputed = None;
        for (_, ReplicaScanned { witnesses, .. }) in &self.replies {
            let is_before = |key: &Bytes| !key.starts_with(prefix) && (key < prefix) != self.request.reverse;
            if let Some(key) = witnesses.get(witnesses.partition_point(is_before)).filter(|key| key.starts_with(prefix))
            {
                if !self.lacks(key, prefix) {
                    return None;
                }
                disputed = Some(key);
            }
        }
        disputed
    }

    fn dispute(&self, name: &Bytes, key: &Bytes) -> Dispute {
        Dispute { name: name.clone(), partition: self.ring.target(&self.bucket, key).stored.slice().partition.0 }
    }

    /// Merges the replies into a page: the keys and common prefixes up to the bound that every reply has reached, and a
    /// cursor if more may follow.
    pub fn finish(&mut self) -> (Scanned, Disputes) {
        let mut page = Scanned { incomplete: self.incomplete(), ..Scanned::default() };
        let (reverse, limit) = (self.request.reverse, self.request.limit as usize);
        let rests = self.replies.iter().filter_map(|(_, reply)| reply.rest.clone());
        let reached = if reverse { rests.max() } else { rests.min() };
        // In reverse, a reply may end among the keys of a common prefix that another reply names.
        let is_reached = |(name, is_prefix): &(Bytes, bool)| {
            reached
                .as_ref()
                .is_none_or(|reached| (name < reached) != reverse || *is_prefix && reached.starts_with(name))
        };
        let mut all =
            Vec::from_iter(self.replies.iter().flat_map(|(_, reply)| &reply.names).filter(|name| is_reached(name)));
        // The stable sort merges the sorted replies.
        all.sort_by(|one, other| if reverse { other.cmp(one) } else { one.cmp(other) });
        let (mut disputes, mut last, mut is_cut) = (Disputes::default(), None, false);
        for same in all.chunk_by(|one, next| one == next) {
            is_cut = page.keys.len() + page.prefixes.len() == limit || disputes.is_full(&self.bucket);
            if is_cut {
                break;
            }
            let ((name, is_prefix), is_in_all) = (same[0], same.len() == self.replies.len());
            if *is_prefix {
                page.prefixes.push(name.clone());
                if !is_in_all && let Some(key) = self.disputed_key_of(name) {
                    disputes.prefixes.push(self.dispute(name, key));
                }
            } else {
                page.keys.push(name.clone());
                if !is_in_all && self.lacks(name, name) {
                    disputes.keys.push(self.dispute(name, name));
                }
            }
            last = Some(same[0]);
        }
        let goes_on = last.is_none_or(|last| self.request.pass(last)) && (is_cut || reached.is_some());
        if let Some(reached) = reached.filter(|_| !is_cut) {
            self.request.narrow(reached);
        }
        if goes_on {
            page.next = [&cursor_head(&self.request)[..], &self.request.bound()].concat().into();
        }
        (page, disputes)
    }
}

fn cursor_head(request: &ReplicaScan) -> [u8; CURSOR_HEAD_LEN] {
    let [a, b, c, d] = request.bucket.0.to_be_bytes();
    [if request.reverse { REVERSE } else { FORWARD }, a, b, c, d]
}

/// The bound in a cursor. Refuses a cursor of another bucket or direction, which would silently omit keys.
fn bound_of(cursor: &Bytes, request: &ReplicaScan) -> Result<Bytes, CursorError> {
    let wanted = cursor_head(request);
    match cursor.first_chunk() {
        Some(head) if *head == wanted => Ok(cursor.slice(CURSOR_HEAD_LEN..)),
        Some(&[tag, a, b, c, d]) if tag == wanted[0] => {
            Err(CursorError::OtherBucket { wanted: request.bucket, found: BucketId(u32::from_be_bytes([a, b, c, d])) })
        }
        Some([FORWARD | REVERSE, ..]) => Err(CursorError::OtherDirection),
        _ => Err(CursorError::Damaged),
    }
}
