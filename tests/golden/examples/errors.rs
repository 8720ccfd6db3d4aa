//! The body of every error frame there is.

use bytes::Bytes;
use cartwheel::coordination::listing::CursorError;
use cartwheel::fixed_settings::SettingConflict;
use cartwheel::key::BucketId;
use cartwheel::message::client::{ErrorKind, RequestError, Role, Sibling};
use cartwheel::message::hello::VersionRange;
use cartwheel::node::NodeId;
use cartwheel::version::{ContextError, SecretDigest};

use super::{Example, ONLY_VERSION_1, data_types, error, query, table, transaction};

pub fn examples() -> Vec<Example> {
    let mut examples: Vec<Example> = [
        of_the_stream(),
        of_the_request(),
        of_the_cluster(),
        of_clocks(),
        of_the_outcome(),
        between_nodes(),
        of_users(),
        data_types::errors(),
        query::errors(),
        transaction::errors(),
        table::errors(),
    ]
    .into_iter()
    .flatten()
    .map(|(label, example)| error(label, example))
    .collect();
    let contexts = contexts().into_iter().map(RequestError::BadContext);
    examples.extend(contexts.map(|context| error("BadContext", context)));
    let cursors = cursors().into_iter().map(RequestError::BadCursor);
    examples.extend(cursors.map(|cursor| error("BadCursor", cursor)));
    let settings = settings().into_iter().map(RequestError::SettingDiffers);
    examples.extend(settings.map(|setting| error("SettingDiffers", setting)));
    examples
}

fn of_the_stream() -> Vec<(&'static str, RequestError)> {
    let cause = "protocol version 9 is not spoken here, only 1".to_owned();
    vec![
        (
            "UnsupportedVersion",
            RequestError::UnsupportedVersion { offered: VersionRange { min: 2, max: 3 }, supported: ONLY_VERSION_1 },
        ),
        ("NoOwnerReplied", RequestError::NoOwnerReplied { owners: 3 }),
        ("Other", RequestError::Other { kind: ErrorKind::FixRequest, message: cause.clone() }),
        ("UnknownKind", RequestError::UnknownKind { kind: 999 }),
        ("Malformed", RequestError::Malformed { kind: 16, cause: cause.clone() }),
        ("BadFrame", RequestError::BadFrame { cause }),
        ("HelloExpected", RequestError::HelloExpected),
        ("WrongCluster", RequestError::WrongCluster { wanted: "aa".into(), found: "bb".into() }),
    ]
}

fn of_the_request() -> Vec<(&'static str, RequestError)> {
    vec![
        ("UnknownBucket", RequestError::UnknownBucket { name: "carts".to_owned() }),
        ("KeyLength", RequestError::KeyLength { len: 1025, limit: 1024 }),
        ("ValueTooLarge", RequestError::ValueTooLarge { len: 1_048_577, limit: 1_048_576 }),
        ("AttributesTooLarge", RequestError::AttributesTooLarge { len: 2049, limit: 2048 }),
        ("BatchTooLong", RequestError::BatchTooLong { items: 1025, limit: 1024 }),
        ("AnswerTooLarge", RequestError::AnswerTooLarge { len: 10_485_777, limit: 10_485_776 }),
        ("CallTooLarge", RequestError::CallTooLarge { len: 252_706_797, limit: 252_706_796 }),
        ("BadQuorum", RequestError::BadQuorum { name: "r".into(), wanted: 4, n: 3 }),
        ("ContextRequired", RequestError::ContextRequired),
        ("TooManySiblings", too_many_siblings()),
        ("RecordTooLarge", record_too_large()),
    ]
}

fn of_the_cluster() -> Vec<(&'static str, RequestError)> {
    let name = || "carts".to_owned();
    let cause = "r = 4 does not fit n = 3".to_owned();
    vec![
        ("BucketExists", RequestError::BucketExists { name: name() }),
        ("BadBucket", RequestError::BadBucket { cause }),
        ("LayoutUndecided", RequestError::LayoutUndecided { cause: "1 of 3 members have voted".to_owned() }),
        ("LayoutRefused", RequestError::LayoutRefused { cause: "2 active members are too few for n = 3".to_owned() }),
    ]
}

fn of_clocks() -> Vec<(&'static str, RequestError)> {
    vec![
        ("ClockOff", RequestError::ClockOff { offset_ms: 700, limit_ms: 500 }),
        ("WrongStamp", RequestError::WrongStamp { offset_ms: -61_000, time_ms: 1_800_000_000_000 }),
        ("Outranked", RequestError::Outranked { context: Bytes::from_static(b"sealed"), time_ms: 1_800_000_000_000 }),
    ]
}

fn of_the_outcome() -> Vec<(&'static str, RequestError)> {
    let node = NodeId(2);
    let cause = || "no space left on device".to_owned();
    let (required, acknowledged) = (2, 1);
    vec![
        ("Overloaded", RequestError::Overloaded { retry_after_ms: 50 }),
        ("TooManyConnections", RequestError::TooManyConnections { limit: 4096 }),
        ("RateLimited", RequestError::RateLimited { name: "carts".to_owned(), limit: 500, retry_after_ms: 2 }),
        ("QuotaExceeded", RequestError::QuotaExceeded { name: "carts".to_owned(), bytes: 5000, quota_bytes: 4096 }),
        ("DiskFull", RequestError::DiskFull { node: NodeId(2), free_bytes: 900, reserve_bytes: 1_000 }),
        ("NotServing", RequestError::NotServing { node, cause: cause() }),
        ("NotStored", RequestError::NotStored { node }),
        ("OwnersDown", RequestError::OwnersDown { required, up: 1, owners: 3 }),
        ("QuorumUnreachable", RequestError::QuorumUnreachable { required, acknowledged, failed: 2 }),
        ("TimedOut", RequestError::TimedOut { required, acknowledged, waited_ms: 1500 }),
        ("NotCaughtUp", RequestError::NotCaughtUp { asked: 3 }),
        ("StoreFailed", RequestError::StoreFailed { node, cause: cause() }),
        ("Restarted", RequestError::Restarted { node }),
        ("CallLost", question_lost()),
    ]
}

fn of_users() -> Vec<(&'static str, RequestError)> {
    let (user, bucket) = ("shop".to_owned(), "carts".to_owned());
    vec![
        ("TlsRequired", RequestError::TlsRequired),
        ("Unauthenticated", RequestError::Unauthenticated { cause: "wrong user or password".to_owned() }),
        ("Forbidden", RequestError::Forbidden { user, role: Role::Write, bucket }),
        ("BadUser", RequestError::BadUser { cause: "there is no user shop".to_owned() }),
    ]
}

fn between_nodes() -> Vec<(&'static str, RequestError)> {
    let node = NodeId(2);
    vec![
        ("Decommissioned", RequestError::Decommissioned { node: NodeId(4) }),
        (
            "DuplicateNode",
            RequestError::DuplicateNode {
                node,
                serving: "10.0.0.2:7401".to_owned(),
                refused: "10.0.0.9:7401".to_owned(),
            },
        ),
        ("ForceRemoved", RequestError::ForceRemoved { node, by: NodeId(1), lineage: vec![7] }),
    ]
}

fn question_lost() -> RequestError {
    RequestError::CallLost { node: NodeId(2), extension: "expiry".to_owned() }
}

fn too_many_siblings() -> RequestError {
    let value = Bytes::from_static(b"milk");
    RequestError::TooManySiblings {
        siblings: 101,
        siblings_max: 100,
        bytes: 404,
        bytes_max: 16 * 1024 * 1024,
        values: vec![Sibling { value, attributes: None, expires_ms: None }],
        context: Bytes::from_static(b"a sealed context"),
    }
}

fn record_too_large() -> RequestError {
    let value = Bytes::from_static(b"milk");
    RequestError::RecordTooLarge {
        siblings: 50,
        bytes: 52_428_800,
        bytes_max: 50_331_648,
        values: vec![Sibling { value, attributes: None, expires_ms: None }],
        context: Bytes::from_static(b"a sealed context"),
    }
}

fn contexts() -> Vec<ContextError> {
    vec![
        ContextError::TooShort { len: 16 },
        ContextError::TooLong { len: 65_537, limit: 65_536 },
        ContextError::UnknownFormat { format: 2 },
        ContextError::Seal,
        ContextError::Folded,
        ContextError::Ahead { claimed: 1 << 63, minted: 12 },
    ]
}

fn cursors() -> Vec<CursorError> {
    vec![
        CursorError::TooShort { len: 3, len_min: 14 },
        CursorError::Damaged,
        CursorError::OtherBucket { wanted: BucketId(0), found: BucketId(7) },
        CursorError::NoPartition { partition: 300, partitions: 256 },
        CursorError::OtherDirection,
    ]
}

fn settings() -> Vec<SettingConflict> {
    vec![
        SettingConflict::Partitions { found: 256, wanted: 128 },
        SettingConflict::Members { found: vec![NodeId(1), NodeId(2), NodeId(3)], wanted: vec![NodeId(1), NodeId(2)] },
        SettingConflict::Secret {
            found: SecretDigest(*b"digest of secret"),
            wanted: SecretDigest(*b"that of another "),
        },
        SettingConflict::FoundingVersion { found: 2, wanted: 1 },
    ]
}

#[cfg(test)]
mod tests {
    use super::super::variants::assert_all_shown;
    use super::*;

    #[test]
    fn every_error_has_an_example_under_its_name() {
        let groups = [
            of_the_stream(),
            of_the_request(),
            of_the_cluster(),
            of_clocks(),
            of_the_outcome(),
            between_nodes(),
            of_users(),
            data_types::errors(),
            query::errors(),
            transaction::errors(),
            table::errors(),
        ];
        let (labels, mut errors): (Vec<_>, Vec<_>) = groups.into_iter().flatten().unzip();
        for (label, error) in labels.iter().zip(&errors) {
            assert!(format!("{error:?}").starts_with(label), "{label}: {error:?}");
        }
        errors.extend(contexts().into_iter().map(RequestError::BadContext));
        errors.extend(cursors().into_iter().map(RequestError::BadCursor));
        errors.extend(settings().into_iter().map(RequestError::SettingDiffers));
        assert_all_shown(&Vec::from_iter(errors.into_iter().map(super::super::ErrorDetail)));
        assert_all_shown(&contexts());
        assert_all_shown(&cursors());
        assert_all_shown(&settings());
    }
}
