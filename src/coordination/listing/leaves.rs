//! The Merkle leaves in which a bucket may have records, so that a listing skips all other leaves.

use bytes::Bytes;

use crate::anti_entropy::merkle::TreeNode;
use crate::store::SliceId;

/// The key ranges of consecutive leaves with one of the `wanted` bucket bits, each with its number of leaves. `buckets`
/// has the bits of each leaf.
pub fn runs_of(
    wanted: u32,
    slice: SliceId,
    buckets: &[u32],
    partition_bits: u8,
) -> impl Iterator<Item = (Bytes, Bytes, u16)> {
    let (has, mut next) = (move |bits: &u32| bits & wanted != 0, 0);
    buckets.chunk_by(move |one, other| has(one) == has(other)).filter_map(move |run| {
        let (first, leaves) = (next, run.len() as u16);
        next += leaves;
        let range = |leaf| TreeNode::leaf(slice, leaf).range(partition_bits);
        has(&run[0]).then(|| (range(first).0, range(next - 1).1, leaves))
    })
}
