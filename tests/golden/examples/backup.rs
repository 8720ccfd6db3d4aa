//! The metadata of a backup, and the commands of a restore.

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::key::BucketId;
use cartwheel::message::client::BackupEnd;
use cartwheel::message::client::{
    ExportedMetadata, ExportedUser, Grant, MetadataExport, PasswordHash, RecordMerge, RestoreBegin, RestoreEnd, Role,
};
use cartwheel::version::Record;

use super::{Example, reply, request};

pub fn examples() -> Vec<Example> {
    let backup = || "20270115T080000.000Z-00ff".to_owned();
    let buckets = || vec![Bucket::default_bucket(3)];
    let users = || {
        vec![ExportedUser {
            name: "shop".to_owned(),
            password: Some(PasswordHash("$argon2id$v=19$m=19456,t=2,p=1$c2FsdA$aGFzaA".to_owned())),
            grants: vec![Grant { bucket: "default".to_owned(), role: Role::Write }],
            access_keys: Vec::new(),
        }]
    };
    let exported = ExportedMetadata {
        revision: 2,
        buckets: buckets(),
        users: users(),
        restoring: Some(backup()),
        deleted: vec![cartwheel::key::BucketId(7)],
    };
    let merge =
        RecordMerge { bucket: "default".to_owned(), key: Bytes::from("cart:1001"), record: Record::new().encode() };
    vec![
        request("the end of a backup", BackupEnd {}),
        reply::<BackupEnd>("recorded", ()),
        request("without fields", MetadataExport {}),
        reply::<MetadataExport>("during a restore", exported),
        request(
            "a bucket and a user",
            RestoreBegin { backup: backup(), buckets: buckets(), users: users(), omitted: Vec::new() },
        ),
        reply::<RestoreBegin>("done", ()),
        request(
            "with omitted buckets",
            RestoreBegin { backup: backup(), buckets: buckets(), users: Vec::new(), omitted: vec![BucketId(7)] },
        ),
        request("a backup", RestoreEnd { backup: backup() }),
        reply::<RestoreEnd>("done", ()),
        request("an empty record", merge),
        reply::<RecordMerge>("done", ()),
    ]
}
