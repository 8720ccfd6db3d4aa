//! Operator commands that change the cluster metadata.

use cartwheel::message::client::JobKind;
use cartwheel::message::hello::CLUSTER_VERSIONS;
use cartwheel::ring::layout::Metadata;

use super::span::Span;
use super::typed::TypedBucket;

/// The bucket on which the users of a run get their roles. No operator deletes it, which would revoke them.
pub const GRANTED_BUCKET: &str = "default";

/// A part of the metadata that commands set, like a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Setting {
    /// Whether a bucket exists, and its `value_len_max`, which every update sets to a new number.
    Bucket(TypedBucket),
    /// Whether a user exists, and its role on [`GRANTED_BUCKET`].
    User(&'static str),
    /// Whether a user has the access key with this id.
    AccessKey(&'static str),
    /// Whether a job is paused.
    Paused(JobKind),
    /// The rate limit of a job.
    Limit(JobKind),
    /// The active cluster version, once it has risen.
    Version,
    /// The Redis database of the registers, unless it is [`FIRST_DATABASE`] or their bucket is missing.
    Database,
}

/// The Redis database with which the bucket of the registers is created. A write to a default database would create a bucket.
pub const FIRST_DATABASE: u8 = 16;

impl Setting {
    /// The value of a bucket, user, pause or limit that does not exist.
    pub const ABSENT: Option<u64> = None;

    /// The value of [`Self::Database`] for a bucket with this number; zero for a bucket without one.
    pub fn of_database(number: Option<u8>) -> Option<u64> {
        match number {
            Some(FIRST_DATABASE) => Self::ABSENT,
            number => Some(number.unwrap_or(0).into()),
        }
    }

    /// The value in this metadata. A user without a role has the value zero.
    pub fn of(self, metadata: &Metadata) -> Option<u64> {
        match self {
            Self::Bucket(bucket) => {
                let bucket = metadata.buckets.iter().find(|own| own.name == bucket.name())?;
                Some(bucket.value_len_max.into())
            }
            Self::User(name) => {
                let role = metadata.users.get(name)?.roles.get(GRANTED_BUCKET);
                Some(role.map_or(0, |role| *role as u64 + 1))
            }
            Self::AccessKey(id) => metadata.users.with_access_key(id).map(|_| 1),
            Self::Database => {
                let bucket = metadata.buckets.iter().find(|own| own.name == TypedBucket::Registers.name())?;
                Self::of_database(bucket.redis_database)
            }
            Self::Version => Some(metadata.version.into()).filter(|version| *version > CLUSTER_VERSIONS.min.into()),
            Self::Paused(kind) => metadata.jobs.of(kind).is_paused.then_some(1),
            Self::Limit(kind) => metadata.jobs.of(kind).limit.map(u64::from),
        }
    }
}

/// A command, as its operator knows it.
#[derive(Clone, Debug)]
pub struct Command {
    /// The time and outcome.
    pub span: Span,
    /// The setting that the command changes, with its new value.
    pub sets: Option<(Setting, Option<u64>)>,
    /// The bucket that the command truncates or deletes.
    pub empties: Option<TypedBucket>,
}
