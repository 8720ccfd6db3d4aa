//! The values of a lost node's record that its cluster does not have (REPLICATION.md, section 5).

use super::{ConflictRule, Context, Record, Version};

impl Record {
    /// The values of which a read with this context shows no trace: they are neither there, nor replaced or deleted. A
    /// cluster forgets what was replaced long ago, so such values count as unseen.
    pub fn unseen(&self, read: &Context) -> impl Iterator<Item = &Version> {
        self.live().filter(|version| {
            !read.dedup_ids.contains(version.request)
                && !version.dots().any(|dot| read.history.contains(dot))
        })
    }
}

impl Version {
    /// Whether it would lose against what a read with this context has found.
    pub fn is_older(&self, read: &Context, rule: ConflictRule) -> bool {
        rule == ConflictRule::Lww && self.stamp <= read.stamp
    }
}
