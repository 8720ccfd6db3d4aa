//! Whether the available nodes have every acknowledged write of a slice.

use cartwheel::bucket::Bucket;
use cartwheel::node::NodeId;

/// The write quorum of a bucket, if the nodes in `down` alone can have acknowledged one of its writes.
///
/// In a sloppy bucket any member may have stood in for an owner, so unavailable fallbacks count too.
pub fn exposed_quorum(bucket: &Bucket, owners: &[NodeId], down: &[NodeId]) -> Option<u8> {
    let count = u8::try_from(owners.len()).unwrap_or(u8::MAX);
    let w = bucket.w.least(count).max(bucket.pw.max(bucket.dw).min(count)).max(1);
    let owners_down = down.iter().filter(|node| owners.contains(node)).count();
    let is_sloppy = !bucket.is_strict() && !bucket.w.is_by_zone();
    let holders = if is_sloppy { down.len() } else { owners_down };
    (holders >= w.into() && owners_down >= bucket.pw.min(count).into()).then_some(w)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_may_miss_a_write_if_w_unavailable_nodes_can_hold_it() {
        let exposed = |w: u8, strict, down: &[u64]| {
            let bucket = Bucket { w: w.into(), strict, ..Bucket::default_bucket(3) };
            let down: Vec<_> = down.iter().copied().map(NodeId).collect();
            exposed_quorum(&bucket, &[1, 2, 3].map(NodeId), &down).is_some()
        };
        assert!(!exposed(2, false, &[1]) && !exposed(1, false, &[]));
        assert!(exposed(2, true, &[1, 2]) && exposed(1, true, &[3]));
        assert!(exposed(2, false, &[1, 4]) && !exposed(2, true, &[1, 4]));
    }
}
