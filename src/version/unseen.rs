//! The values in a lost node's record that the cluster does not have (REPLICATION.md, section 5).

use super::{ConflictRule, Context, Record, Version};

impl Record {
    /// The values that a read with this context does not cover: they are not live, replaced or deleted in the cluster.
    /// The cluster purges the history of values replaced long ago, so those values also count as unseen.
    pub fn unseen(&self, read: &Context) -> impl Iterator<Item = &Version> {
        self.live().filter(|version| {
            !read.dedup_ids.contains(version.request)
                && !version.dots().any(|dot| read.history.contains(dot))
        })
    }
}

impl Version {
    /// Whether this version would lose to the result of a read with this context.
    pub fn is_older(&self, read: &Context, rule: ConflictRule) -> bool {
        rule == ConflictRule::Lww && self.stamp <= read.stamp
    }
}
