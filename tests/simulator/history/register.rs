//! Operations on the keys of a linearizable bucket.

use std::time::Duration;

use bytes::Bytes;
use cartwheel::message::client::RequestError;
use serde::{Deserialize, Serialize};

/// One operation, as its client knows it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RegisterCall {
    /// The key.
    pub key: String,
    /// When the request was made.
    pub asked: Duration,
    /// When the client stopped waiting.
    pub ended: Duration,
    /// What the operation does if its condition holds.
    pub does: Does,
    /// The condition.
    pub expects: Expects,
    /// What the client was told.
    pub told: Told,
    /// The context of the reply, whose seal names the id of the bucket; empty after an error.
    #[serde(skip)]
    pub context: Bytes,
}

/// The effect of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Does {
    /// A get.
    Get,
    /// A put of a value, with its time to live.
    Put(String, Option<Duration>),
    /// A delete.
    Delete,
    /// An increment by a positive number, with its maximum.
    Add(i64, Option<i64>),
    /// A backup, which may also hold a value of unknown outcome. It is told version 0.
    Backup,
}

/// The condition of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Expects {
    /// None.
    Anything,
    /// A version that the client has seen; 0 for no value.
    Version(u64),
    /// A value.
    Value(String),
}

/// The result of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Told {
    /// The write may be applied at any later time, or never.
    Unknown,
    /// The operation has no effect, and has shown nothing.
    Refused,
    /// A get or a failed condition has found this version, and this value if it has told the value.
    Found(u64, Option<String>),
    /// A write has got this version, and an increment this total.
    Written(u64, Option<i64>),
    /// An increment has found this total, and would have passed its bound.
    AtBound(i64),
    /// A Redis command, which tells no version, has found this value.
    Value(Option<String>),
    /// A Redis command has written, and an increment has got this total.
    Applied(Option<i64>),
    /// The condition of a Redis command has failed, or its delete has found nothing.
    Unchanged,
}

impl Told {
    /// The result of an operation that has failed, with the node's refusal if there is one.
    pub fn of_error(refusal: Option<&RequestError>, is_unknown: bool) -> Self {
        match refusal {
            _ if is_unknown => Self::Unknown,
            Some(RequestError::ConditionFailed { version: Some(version), value, .. }) => {
                Self::found(*version, value.as_ref())
            }
            Some(RequestError::BoundExceeded { total, .. }) => Self::AtBound(*total),
            _ => Self::Refused,
        }
    }

    /// [`Self::Found`] with the bytes of a value.
    pub fn found(version: u64, value: Option<&Bytes>) -> Self {
        Self::Found(version, value.map(|value| String::from_utf8_lossy(value).into_owned()))
    }

    /// The version that was found or written.
    pub fn version(&self) -> Option<u64> {
        if let Self::Found(version, _) | Self::Written(version, _) = self { Some(*version) } else { None }
    }
}
