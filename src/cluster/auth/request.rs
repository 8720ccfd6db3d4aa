//! What authorization and the audit log need to know of an encoded request.

use serde_json::json;

use crate::bucket::is_of_nodes;
use crate::limits::{PLAIN_NAME_LEN_MAX, USERS_MAX};
use crate::message::client::{
    BucketChange, BucketCreate, BucketEdit, JobsChange, LayoutCommit, LayoutStage, List, ListItems, Locate,
    MemberChange, RequestError, RestoreBegin, Scan, Tombstone, UserChange,
};
use crate::message::client::{Delete, ErrorKind, HistoryLease, HistoryRead, LoadChange, LoadWrite, Put};
use crate::message::client::{MetadataExport, Query, Transact, UserEdit, Watch};
use crate::message::{Access, Kind, Message, decode};

/// The most characters of a command in the audit log: enough for a user with the most grants.
const AUDITED_LEN_MAX: usize = 8192;

/// The bucket on which a request off the hot path needs its role; `None` if it needs the role on all buckets.
pub fn bucket_of(kind: Kind, body: &[u8]) -> Result<Option<String>, RequestError> {
    let bucket = match kind {
        List::KIND => decode(kind, body).map(|List { bucket, .. }| bucket),
        ListItems::KIND => decode(kind, body).map(|ListItems { bucket, .. }| bucket),
        Locate::KIND => decode(kind, body).map(|Locate { bucket, .. }| bucket),
        Tombstone::KIND => decode(kind, body).map(|Tombstone { bucket, .. }| bucket),
        // Setting a Redis database number needs the role on all buckets: the bucket would get other clients' writes.
        BucketCreate::KIND => match decode(kind, body) {
            Ok(BucketCreate { bucket, .. }) if bucket.redis_database.is_some() => return Ok(None),
            decoded => decoded.map(|create| create.bucket.name),
        },
        BucketChange::KIND => match decode(kind, body) {
            Ok(BucketChange { change: BucketEdit::Update(update), .. }) if update.redis_database.is_some() => {
                return Ok(None);
            }
            decoded => decoded.map(|change| change.name),
        },
        Scan::KIND => decode(kind, body).map(|Scan { bucket, .. }| bucket),
        Query::KIND => decode(kind, body).map(|Query { bucket, .. }| bucket),
        Watch::KIND => decode(kind, body).map(|Watch { bucket, .. }| bucket),
        HistoryRead::KIND => decode(kind, body).map(|HistoryRead { bucket, .. }| bucket),
        LoadChange::KIND => decode(kind, body).map(|LoadChange { name, .. }| name),
        LoadWrite::KIND => decode(kind, body).map(|LoadWrite { name, .. }| name),
        _ => return Ok(None),
    };
    bucket.map(Some).map_err(RequestError::malformed)
}

/// Refuses a client's put or delete in an internal bucket, whatever the client's roles. Nothing would repair the
/// bucket.
#[inline]
pub fn check_not_of_nodes(kind: Kind, bucket: Option<&str>) -> Result<(), RequestError> {
    match bucket {
        Some(name) if is_of_nodes(name) && matches!(kind, Put::KIND | Delete::KIND) => {
            let message = format!(
                "only the nodes write the bucket {name:.64}: write the table or bucket that it serves, or use SCRIPT LOAD"
            );
            Err(RequestError::Other { kind: ErrorKind::NotAllowed, message })
        }
        _ => Ok(()),
    }
}

/// An administrative command, as the audit log has it.
#[derive(Debug)]
pub struct Audited {
    pub command: &'static str,
    /// A JSON object on one line, without passwords.
    pub arguments: String,
}

/// The audit log entry of a request; `None` for a transaction, for the items of a load, and for any read but the export of the password hashes.
pub fn audited(kind: Kind, body: &[u8]) -> Option<Audited> {
    if matches!(kind, Transact::KIND | LoadWrite::KIND) {
        return None;
    }
    let entry = kind.entry().filter(|entry| entry.access == Access::Write || kind == MetadataExport::KIND)?;
    let arguments = match kind {
        BucketCreate::KIND => shown::<BucketCreate>(body),
        BucketChange::KIND => shown::<BucketChange>(body),
        HistoryLease::KIND => shown::<HistoryLease>(body),
        LoadChange::KIND => shown::<LoadChange>(body),
        JobsChange::KIND => shown::<JobsChange>(body),
        LayoutCommit::KIND => shown::<LayoutCommit>(body),
        LayoutStage::KIND => shown::<LayoutStage>(body),
        MemberChange::KIND => shown::<MemberChange>(body),
        RestoreBegin::KIND => shown_restore(body),
        UserChange::KIND => shown_user_change(body),
        _ => None,
    };
    Some(Audited { command: entry.name, arguments: arguments.unwrap_or_else(|| "{}".to_owned()) })
}

/// Summarizes a restore. Buckets are only counted, since their policies would push the users off the line.
fn shown_restore(body: &[u8]) -> Option<String> {
    let RestoreBegin { backup, buckets, users, .. } = decode(RestoreBegin::KIND, body).ok()?;
    let cut = |text: &str, len| String::from_iter(text.chars().take(len));
    let users = Vec::from_iter(users.iter().take(USERS_MAX).map(|user| cut(&user.name, PLAIN_NAME_LEN_MAX)));
    Some(json!({ "backup": cut(&backup, AUDITED_LEN_MAX), "buckets": buckets.len(), "users": users }).to_string())
}

fn shown_user_change(body: &[u8]) -> Option<String> {
    let mut command: UserChange = decode(UserChange::KIND, body).ok()?;
    // No wildcard, so that a new variant with a password can't reach the log.
    match &mut command.change {
        UserEdit::Add { password: Some(password), .. }
        | UserEdit::Password(password)
        | UserEdit::AddPassword(password) => password.0 = "***".to_owned(),
        UserEdit::Add { password: None, .. }
        | UserEdit::DropOldPassword
        | UserEdit::AddAccessKey { .. }
        | UserEdit::DeleteAccessKey { .. }
        | UserEdit::Grant(_)
        | UserEdit::Revoke { .. }
        | UserEdit::Delete => {}
    }
    as_json(&command)
}

fn shown<M: Message>(body: &[u8]) -> Option<String> {
    as_json(&decode::<M>(M::KIND, body).ok()?)
}

fn as_json(command: &impl Message) -> Option<String> {
    let text = serde_json::to_string(command).ok()?;
    Some(match text.char_indices().nth(AUDITED_LEN_MAX) {
        Some((end, _)) => json!({ "truncated": &text[..end] }).to_string(),
        None => text,
    })
}
