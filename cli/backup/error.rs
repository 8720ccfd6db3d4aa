//! Failures of backup and restore.

use std::time::Duration;

use cartwheel::node::NodeId;

#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error("can't {action} {file}: {cause}")]
    File {
        action: &'static str,
        file: String,
        cause: String,
    },
    #[error("{file} is missing: choose another backup, or make a new one with --full")]
    Missing { file: String },
    #[error("{file} is damaged ({cause}): choose another backup, or make a new one with --full")]
    Damaged { file: String, cause: String },
    #[error("{file} is an unfinished backup: run `cartwheel backup` again to finish it")]
    Unfinished { file: String },
    #[error("{location} has no backup")]
    NoBackup { location: String },
    #[error("{location} has no backup {id}: `cartwheel backup list` shows the ids")]
    UnknownBackup { location: String, id: String },
    #[error("{location} has the backups of cluster {cluster}: choose another directory or prefix")]
    OtherCluster { location: String, cluster: String },
    #[error(
        "the layout is changing (epoch {epoch}): try again when `cartwheel cluster` shows a stable layout"
    )]
    LayoutChanging { epoch: u64 },
    #[error(
        "the restore of the backup {backup} is unfinished: finish it with `cartwheel restore SOURCE --resume --backup {backup}`"
    )]
    Restoring { backup: String },
    #[error("the job {job} is paused, and a backup needs it: run `cartwheel jobs resume {job}`")]
    Paused { job: &'static str },
    #[error("still waiting after {waited:.0?} for {what}: fix that, or raise --prepare-timeout")]
    NotPrepared { waited: Duration, what: String },
    #[error(
        "acknowledged writes of partition {partition} (n = {n}, w = {w}) may be only on nodes that are unavailable \
         ({down}): start these nodes, or accept the gap with --best-effort"
    )]
    TooFewOwners {
        partition: u16,
        n: u8,
        w: u8,
        down: String,
    },
    #[error(
        "no owner of partition {partition} (n = {n}) can be read ({causes}): fix that, and run the backup again"
    )]
    Unreadable {
        partition: u16,
        n: u8,
        causes: String,
    },
    #[error("a restore needs every member ({down}): start these nodes")]
    MembersDown { down: String },
    #[error(
        "cluster {cluster} is the original of this backup: restore into a new cluster from `cartwheel cluster init`"
    )]
    Original { cluster: String },
    #[error(
        "{node} has records in partition {partition}: unless a restore has already succeeded, restore into a new cluster from `cartwheel cluster init`"
    )]
    NotEmpty { node: NodeId, partition: u16 },
    #[error(
        "{node} did not store records of partition {partition}: {cause}; fix that, and continue with --resume"
    )]
    NotWritten {
        node: NodeId,
        partition: u16,
        cause: Box<cartwheel_client::Error>,
    },
    #[error(
        "{node} differs from the backup in {leaves} Merkle leaves of partition {partition}, so the restore is unfinished: \
         continue with --resume; if that fails too, a client has written to the cluster, so restore into a new one"
    )]
    Differs {
        node: NodeId,
        partition: u16,
        leaves: usize,
    },
    #[error(
        "the bucket {bucket:?} was truncated or deleted during the backup: run the backup again"
    )]
    BucketGone { bucket: String },
    #[error("the layout has changed during the restore: continue with --resume when it is stable")]
    LayoutChanged,
}
