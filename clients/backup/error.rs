//! Failures of backup and restore.

use std::time::Duration;

use cartwheel::node::NodeId;

#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error(transparent)]
    Request(Box<cartwheel_client::Error>),
    #[error("can't {action} {file}: {cause}")]
    File { action: &'static str, file: String, cause: String },
    #[error("{file} is missing")]
    Missing { file: String },
    #[error("{file} is damaged ({cause})")]
    Damaged { file: String, cause: String },
    #[error(
        "{first}; files of the backup {backup} that can't be read: {files}. The next backup copies their records again; `cartwheel restore --partial` restores the other files"
    )]
    Incomplete { backup: String, files: usize, first: String },
    #[error(
        "{location} has backups of the clusters {clusters:?}: find them with `cartwheel backup list -o json`, and delete the foreign ones"
    )]
    MixedClusters { location: String, clusters: [String; 2] },
    #[error("no number follows that of the backup {backup}: delete that backup")]
    LastNumber { backup: String },
    #[error(
        "{cause}, so nothing was deleted: mark the damage with `cartwheel backup verify TARGET --backup {backup}`, and prune again"
    )]
    NotPruned { backup: String, cause: String },
    #[error(
        "the backup {backup} has the format {found}, and this version reads {supported}: use the version that wrote it"
    )]
    OtherFormat { backup: String, found: String, supported: &'static str },
    #[error("{location} is encrypted: give its key with --key-file")]
    Encrypted { location: String },
    #[error("{backup} is an unfinished backup: run `cartwheel backup create` again to finish it")]
    Unfinished { backup: String },
    #[error("the backup {backup} has no bucket {bucket:?}, but {known}")]
    UnknownBucket { backup: String, bucket: String, known: String },
    #[error(
        "the bucket {bucket:?} has keys: restore under another name with --as, or first empty it with `cartwheel bucket truncate`"
    )]
    BucketNotEmpty { bucket: String },
    #[error(
        "the bucket {bucket:?} has another type or conflict rule than in the backup: restore under another name with --as"
    )]
    BucketDiffers { bucket: String },
    #[error(
        "{failed} keys, which are named above, were not restored into {bucket:?}: write them by hand, or truncate the bucket and restore it again"
    )]
    KeysFailed { bucket: String, failed: u64 },
    #[error(
        "the restore has stopped at the key {key} ({cause}): fix that, delete the bucket {bucket:?} (truncate it, if it existed before), and restore it again"
    )]
    Interrupted { bucket: String, key: String, cause: Box<cartwheel_client::Error> },
    #[error("{location} has no backup")]
    NoBackup { location: String },
    #[error("{location} has no backup {id}: `cartwheel backup list` shows the ids")]
    UnknownBackup { location: String, id: String },
    #[error("{location} has the backups of cluster {cluster}: choose another directory or prefix")]
    OtherCluster { location: String, cluster: String },
    #[error("the layout is changing (epoch {epoch}): try again when `cartwheel cluster` shows a stable layout")]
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
    TooFewOwners { partition: u16, n: u8, w: u8, down: String },
    #[error("no owner of partition {partition} (n = {n}) can be read ({causes}): fix that, and run the backup again")]
    Unreadable { partition: u16, n: u8, causes: String },
    #[error(
        "members can't be reached at their client addresses ({down}): start these nodes, or run the command where it reaches them"
    )]
    MembersDown { down: String },
    #[error(
        "cluster {cluster} is the original of this backup: restore single buckets with --bucket, or all into a new cluster from `cartwheel cluster init`"
    )]
    Original { cluster: String },
    #[error(
        "{node} has records in partition {partition}: unless a restore has already succeeded, restore into a new cluster from `cartwheel cluster init`"
    )]
    NotEmpty { node: NodeId, partition: u16 },
    #[error("{node} did not store records of partition {partition}: {cause}; fix that, and continue with --resume")]
    NotWritten { node: NodeId, partition: u16, cause: Box<cartwheel_client::Error> },
    #[error(
        "{node} differs from the backup in {leaves} Merkle leaves of partition {partition}, so the restore is unfinished: \
         continue with --resume; if that fails too, a client has written to the cluster, so restore into a new one"
    )]
    Differs { node: NodeId, partition: u16, leaves: usize },
    #[error("the cluster has no bucket {bucket:?}: `cartwheel bucket list` shows the names")]
    NoSuchBucket { bucket: String },
    #[error("{location} has backups of {selection}: give the same --bucket flags, or another location")]
    OtherSelection { location: String, selection: String },
    #[error("the layout has changed during the restore: continue with --resume when it is stable")]
    LayoutChanged,
}

impl From<cartwheel_client::Error> for BackupError {
    fn from(error: cartwheel_client::Error) -> Self {
        Self::Request(Box::new(error))
    }
}
