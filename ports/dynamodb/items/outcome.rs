//! What the reply to a write needs. It is stored with the item, for retries.

use serde::{Deserialize, Serialize};

use crate::capacity::WriteUnits;
use crate::encoding::unpack;
use crate::invalid::Invalid;
use crate::value::Item;

/// Each `Option` is `None` unless the request has asked for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WriteOutcome {
    #[serde(rename = "d")]
    Done { attributes: Option<Item>, units: Option<WriteUnits> },
    #[serde(rename = "c")]
    ConditionFailed { old: Option<Item> },
    #[serde(rename = "i")]
    Invalid(Invalid),
}

impl WriteOutcome {
    pub fn done() -> Self {
        Self::Done { attributes: None, units: None }
    }

    pub fn condition_failed() -> Self {
        Self::ConditionFailed { old: None }
    }

    pub fn is_done(&self) -> bool {
        matches!(self, Self::Done { .. })
    }

    /// Empty for `done()`.
    pub fn encode(&self) -> Vec<u8> {
        if *self == Self::done() { Vec::new() } else { rmp_serde::to_vec(self).unwrap_or_default() }
    }

    pub fn decode(bytes: &[u8]) -> Option<Self> {
        if bytes.is_empty() { Some(Self::done()) } else { unpack(bytes) }
    }
}
