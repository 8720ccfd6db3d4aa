//! What the caller should do about an error. The kind travels with each error, so that a client also understands the
//! errors of newer nodes.

use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::RequestError;

/// What the caller should do. Only [`OutcomeUnknown`](Self::OutcomeUnknown) means that a write may have been applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum ErrorKind {
    /// Send the same request again a little later.
    Retry,
    /// Send the same request to another node.
    RetryElsewhere,
    /// The write may be stored on some owners: send the write again with the same request id, or read the key.
    OutcomeUnknown,
    /// The same request would fail again: change the request.
    FixRequest,
    /// Resolve the conflict with existing state, such as siblings.
    Conflict,
    /// The cluster refuses this sender or this command.
    NotAllowed,
}

impl RequestError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Overloaded { .. } | Self::RateLimited { .. } | Self::NotCaughtUp { .. } | Self::Restoring { .. } => {
                ErrorKind::Retry
            }
            Self::TooManyConnections { .. }
            | Self::DiskFull { .. }
            | Self::ClockOff { .. }
            | Self::TimeUnverified
            | Self::NotServing { .. }
            | Self::NotStored { .. }
            | Self::TransactionAborted { .. }
            | Self::OwnersDown { .. }
            | Self::NoOwnerReplied { .. } => ErrorKind::RetryElsewhere,
            Self::QuorumUnreachable { .. }
            | Self::Outranked { .. }
            | Self::TimedOut { .. }
            | Self::StoreFailed { .. }
            | Self::Restarted { .. }
            | Self::LayoutUndecided { .. }
            | Self::IncrementInDoubt
            | Self::RetryTooLate
            | Self::BadReply { .. }
            | Self::CallLost { .. } => ErrorKind::OutcomeUnknown,
            Self::UnknownKind { .. } | Self::Malformed { .. } | Self::BadFrame { .. } => ErrorKind::FixRequest,
            Self::KeyLength { .. } | Self::ValueTooLarge { .. } | Self::BatchTooLong { .. } => ErrorKind::FixRequest,
            Self::NotAnItem { .. } | Self::BadContext(_) | Self::BadCursor(_) | Self::StaleCursor { .. } => {
                ErrorKind::FixRequest
            }
            Self::NotOrdered { .. } | Self::NotPartitioned { .. } | Self::NoFeed { .. } => ErrorKind::FixRequest,
            Self::BadTransaction { .. } | Self::RequestIdReused | Self::NotLinearizable { .. } => ErrorKind::FixRequest,
            Self::HelloExpected
            | Self::NotInHistory { .. }
            | Self::UnknownBucket { .. }
            | Self::AttributesTooLarge { .. }
            | Self::AnswerTooLarge { .. }
            | Self::CallTooLarge { .. }
            | Self::BadQuorum { .. }
            | Self::WrongStamp { .. }
            | Self::BadBucket { .. }
            | Self::WrongType { .. }
            | Self::BadPartitionKey { .. }
            | Self::BadUser { .. } => ErrorKind::FixRequest,
            Self::ContextRequired
            | Self::TooManySiblings { .. }
            | Self::RecordTooLarge { .. }
            | Self::ConditionFailed { .. }
            | Self::CounterOverflow { .. }
            | Self::BoundExceeded { .. }
            | Self::NotAnInteger
            | Self::SetFull { .. }
            | Self::TransactionFailed { .. }
            | Self::BucketExists { .. } => ErrorKind::Conflict,
            Self::WrongCluster { .. }
            | Self::UnsupportedVersion { .. }
            | Self::VersionInactive { .. }
            | Self::DuplicateNode { .. }
            | Self::ForceRemoved { .. }
            | Self::Decommissioned { .. }
            | Self::SettingDiffers(_)
            | Self::LayoutRefused { .. }
            | Self::QuotaExceeded { .. }
            | Self::TlsRequired
            | Self::Unauthenticated { .. }
            | Self::Forbidden { .. } => ErrorKind::NotAllowed,
            Self::Other { kind, .. } => *kind,
        }
    }

    /// Whether a retry of the same request may succeed. Retrying a write is safe, since the write keeps its request id.
    pub fn is_retryable(&self) -> bool {
        match self.kind() {
            ErrorKind::Retry | ErrorKind::RetryElsewhere => true,
            // `Outranked` needs a new stamp. After `CallLost`, the request would crash the extension on any node.
            ErrorKind::OutcomeUnknown => !matches!(
                self,
                Self::IncrementInDoubt
                    | Self::RetryTooLate
                    | Self::Outranked { .. }
                    | Self::CallLost { .. }
                    | Self::LayoutUndecided { .. }
            ),
            ErrorKind::FixRequest | ErrorKind::Conflict | ErrorKind::NotAllowed => false,
        }
    }

    /// What to append to the text of this error for a caller who can choose consistency levels; mostly nothing.
    #[doc(hidden)]
    pub fn advice_on_levels(&self) -> &'static str {
        match self {
            Self::OwnersDown { required: 2.., up: 1.., .. } => {
                "; w=1 or r=1 needs only one owner, unless the bucket is linearizable or the write conditional"
            }
            _ => "",
        }
    }

    /// Whether a linearizable bucket has decided against the write, so that no attempt of it was or will be applied.
    pub fn is_definite(&self) -> bool {
        matches!(
            self,
            Self::ConditionFailed { version: Some(_), .. }
                | Self::BoundExceeded { .. }
                | Self::NotAnInteger
                | Self::TransactionFailed { .. }
        )
    }

    /// Whether a write that ends with this error may still be stored on some owners, and be seen by a later read.
    pub fn is_ambiguous(&self) -> bool {
        self.kind() == ErrorKind::OutcomeUnknown
    }
}

/// The derived encoding of an error.
#[derive(Serialize)]
struct Detail<'a>(#[serde(serialize_with = "RequestError::serialize")] &'a RequestError);

/// An error whose variant or fields are unknown is skipped as a whole.
#[derive(Deserialize)]
#[serde(untagged)]
enum Decoded {
    Known(#[serde(deserialize_with = "RequestError::deserialize")] RequestError),
    Unknown(IgnoredAny),
}

impl Serialize for RequestError {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (self.kind(), self.to_string(), Detail(self)).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for RequestError {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(match Deserialize::deserialize(deserializer)? {
            (_, _, Decoded::Known(error)) => error,
            (kind, message, Decoded::Unknown(_)) => Self::Other { kind, message },
        })
    }
}
