//! What authorization and the audit log need to know of an encoded request.

use std::fmt::Debug;

use crate::limits::{BUCKET_NAME_LEN_MAX, USERS_MAX};
use crate::message::client::{
    BucketChange, BucketCreate, JobsChange, LayoutCommit, LayoutStage, List, Locate, MemberChange, RequestError,
    RestoreBegin, Scan, Tombstone, UserChange,
};
use crate::message::client::{MetadataExport, Watch};
use crate::message::{Access, Kind, Message, decode};

/// The most characters of a command in the audit log: enough for a user with the most grants.
const AUDITED_LEN_MAX: usize = 8192;

/// The bucket that a request off the hot path names. A kind that is missing here needs its role on all buckets.
pub fn bucket_of(kind: Kind, body: &[u8]) -> Result<Option<String>, RequestError> {
    let bucket = match kind {
        List::KIND => decode(kind, body).map(|List { bucket, .. }| bucket),
        Locate::KIND => decode(kind, body).map(|Locate { bucket, .. }| bucket),
        Tombstone::KIND => decode(kind, body).map(|Tombstone { bucket, .. }| bucket),
        BucketCreate::KIND => decode(kind, body).map(|BucketCreate { bucket, .. }| bucket.name),
        BucketChange::KIND => decode(kind, body).map(|BucketChange { name, .. }| name),
        Scan::KIND => decode(kind, body).map(|Scan { bucket, .. }| bucket),
        Watch::KIND => decode(kind, body).map(|Watch { bucket, .. }| bucket),
        _ => return Ok(None),
    };
    bucket.map(Some).map_err(RequestError::malformed)
}

/// An administrative command with its arguments, on one line and without passwords. `None` for a query,
/// except for the export of the password hashes.
pub fn audited(kind: Kind, body: &[u8]) -> Option<String> {
    let entry = kind.entry().filter(|entry| entry.access == Access::Write || kind == MetadataExport::KIND)?;
    let command = match kind {
        BucketCreate::KIND => shown::<BucketCreate>(body),
        BucketChange::KIND => shown::<BucketChange>(body),
        JobsChange::KIND => shown::<JobsChange>(body),
        LayoutCommit::KIND => shown::<LayoutCommit>(body),
        LayoutStage::KIND => shown::<LayoutStage>(body),
        MemberChange::KIND => shown::<MemberChange>(body),
        RestoreBegin::KIND => shown_restore(body),
        UserChange::KIND => shown::<UserChange>(body),
        _ => None,
    };
    Some(command.unwrap_or_else(|| entry.name.to_owned()))
}

/// The policies of many buckets would push the users off the line.
fn shown_restore(body: &[u8]) -> Option<String> {
    let RestoreBegin { backup, buckets, users } = decode(RestoreBegin::KIND, body).ok()?;
    let names: Vec<&str> = users.iter().take(USERS_MAX).map(|user| &*user.name).collect();
    let command = format!("RestoreBegin {{ buckets: {}, users: {names:?}, backup: {backup:?} }}", buckets.len());
    Some(command.chars().take(AUDITED_LEN_MAX + USERS_MAX * (BUCKET_NAME_LEN_MAX + 4)).collect())
}

fn shown<M: Message + Debug>(body: &[u8]) -> Option<String> {
    let command: M = decode(M::KIND, body).ok()?;
    Some(format!("{command:?}").chars().take(AUDITED_LEN_MAX).collect())
}
