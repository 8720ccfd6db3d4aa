//! Failures of backup and restore.

use std::time::Duration;

use cartwheel::message::client::RequestError;
use cartwheel::node::NodeId;

use crate::item_value::time_of;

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
    #[error(
        "the backup {backup} is of release 0.1: restore it with that release, save each bucket with its `cartwheel export BUCKET BUCKET.jsonl`, and load the files with this `cartwheel import`"
    )]
    OfRelease01 { backup: String },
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
        "the bucket {bucket:?} has new keys since its deletion or truncation: restore under another name with --as"
    )]
    WrittenSince { bucket: String },
    #[error(
        "the bucket {bucket:?} has another type, conflict rule or primary key than the original, such as linearizable or not: give a new name with --as"
    )]
    BucketDiffers { bucket: String },
    #[error(
        "the bucket {bucket:?} does not take the key {key} ({cause}), so nothing was restored: give a new name with --as"
    )]
    KeyRefused { bucket: String, key: String, cause: Box<RequestError> },
    #[error("{cause}, so nothing was restored into {bucket:?}: fix that, and run the restore again")]
    Interrupted { bucket: String, cause: Box<cartwheel_client::Error> },
    #[error("{cause}, so {bucket:?} has all restored keys or none: fix that, and run the restore again if it has none")]
    NotCommitted { bucket: String, cause: Box<cartwheel_client::Error> },
    #[error(
        "a client has written to {bucket:?} during the restore, so nothing was restored: give a new name with --as, or stop the clients, truncate the bucket and run the restore again"
    )]
    WrittenMeanwhile { bucket: String },
    #[error("a key of {bucket:?} was written faster than its changes could be logged")]
    TooBusy { bucket: String },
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
    #[error("{location} can't restore {}, but {ranges}", utc(*.time_ms))]
    OutsideBackups { location: String, time_ms: u64, ranges: String },
    #[error("the history of {bucket:?} can't restore {}, but {ranges}", utc(*.time_ms))]
    OutsideHistory { bucket: String, time_ms: u64, ranges: String },
    #[error(
        "the cluster has no history of a bucket {bucket:?}: check the name with `cartwheel bucket list`, or name the location of a backup"
    )]
    NoHistory { bucket: String },
    #[error("the cluster keeps no deleted or truncated bucket {bucket:?}: give the time to restore with --at")]
    NotDeleted { bucket: String },
    #[error(
        "the history of {bucket:?} has not begun: it begins once every member has heard of it, and all keys were read. See `cartwheel health`"
    )]
    NotBegun { bucket: String },
    #[error("the history of {bucket:?} has ended during the restore, so nothing was restored")]
    HistoryEnded { bucket: String },
    #[error(
        "{cause}: the time in the name of each change file before it can be restored with --at, and --partial restores the backup without its changes"
    )]
    BrokenChain { cause: String },
    #[error("no bucket has a history to follow: turn one on with `cartwheel bucket update NAME --history 7d`")]
    NothingToFollow,
    #[error(
        "the bucket {bucket:?} has no history, or is deleted, so its changes can't be undone: restore it from a backup, or see `cartwheel bucket list`"
    )]
    NothingToUndo { bucket: String },
    #[error(
        "--from is {}, and the history of {bucket:?} has {ranges}: choose a time in that range. `cartwheel restore --bucket {bucket}` undoes a truncation",
        utc(*.from_ms)
    )]
    UndoOutsideHistory { bucket: String, from_ms: u64, ranges: String },
    #[error("each history lags or has not begun: see `cartwheel health`")]
    NothingBegun,
    #[error(
        "the cluster's clocks were set back, so the times of changes between {} and {} are wrong: choose the first of these times or an earlier one, or go by the wrong times with --ignore-wrong-clocks",
        utc(*.from_ms), utc(*.until_ms)
    )]
    ClockStep { from_ms: u64, until_ms: u64 },
    #[error(
        "{bucket:?} was deleted or truncated several times: choose one of these with --bucket; `cartwheel bucket list` has their sizes{}",
        String::from_iter(.deleted.iter().map(|(name, time_ms)| format!("\n  {name}, from {}", utc(*time_ms))))
    )]
    SeveralDeleted { bucket: String, deleted: Vec<(String, u64)> },
    #[error("the backup {backup} is not of one instant, so it can't be followed")]
    NoInstant { backup: String },
    #[error("the backup {backup} does not have the bucket {bucket:?} at one instant: leave out --at")]
    NotAtInstant { backup: String, bucket: String },
    #[error(
        "the backup {backup} has {bucket} only up to {}, since that bucket has no history, was later deleted or truncated, or its history lagged: restore it to that time or an earlier one",
        utc(*.time_ms)
    )]
    BucketEnded { backup: String, bucket: String, time_ms: u64 },
}

/// A time in milliseconds since 1970, as RFC 3339 writes it.
fn utc(time_ms: u64) -> String {
    // The format ends with the year 9999.
    humantime::format_rfc3339_millis(time_of(time_ms.min(253_402_300_799_999))).to_string()
}

/// The end of a sentence that names ranges of times, of which those that overlap are joined.
pub(crate) fn ranges_as_text(mut ranges: Vec<(u64, u64)>) -> String {
    ranges.sort_unstable();
    let mut joined: Vec<(u64, u64)> = Vec::new();
    for (from, to) in ranges {
        match joined.last_mut() {
            Some((_, last)) if from <= *last => *last = to.max(*last),
            _ => joined.push((from, to)),
        }
    }
    let text =
        |(from, to): &(u64, u64)| if from == to { utc(*from) } else { format!("{} to {}", utc(*from), utc(*to)) };
    if joined.is_empty() {
        return "no instant at all".to_owned();
    }
    format!("only {}", Vec::from_iter(joined.iter().map(text)).join(", and "))
}

impl From<cartwheel_client::Error> for BackupError {
    fn from(error: cartwheel_client::Error) -> Self {
        Self::Request(Box::new(error))
    }
}
