//! The values in a lost node's record that the cluster does not have (REPLICATION.md, section 5).

use super::{ConflictRule, Context, Record, Version};

impl Record {
    /// The values of this record that the cluster has never seen, judging by the context of a read from the cluster.
    /// Values that were replaced long ago also count as unseen, since the cluster has purged their history.
    pub fn unseen(&self, read: &Context) -> impl Iterator<Item = &Version> {
        self.live().filter(|version| {
            !read.dedup_ids.contains(version.request) && !version.dots().any(|dot| read.history.contains(dot))
        })
    }
}

impl Version {
    /// Whether this version would lose to the result of a read with this context.
    pub fn is_older(&self, read: &Context, rule: ConflictRule) -> bool {
        rule == ConflictRule::Lww && self.stamp <= read.stamp
    }
}
