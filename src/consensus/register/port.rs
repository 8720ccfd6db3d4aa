//! The writes that a port defines, and that the proposer of a register runs: Redis commands, and the writes of DynamoDB
//! items.
//!
//! The core knows no command and no expression: a node is given the [`PortRules`] of each port.

use std::fmt::Debug;
use std::sync::Arc;

use bytes::Bytes;

use super::outcome::{Applied, Verdict};
use crate::bucket::Bucket;
use crate::message::client::{RequestError, Sibling};
use crate::ring::Ring;
use crate::time::WallTime;
use crate::version::RequestId;

/// Pure functions of a port's encoded writes and values. All arguments may be hostile.
pub trait PortRules: Debug + Send + Sync {
    /// Applies a write to the value of its key. A proposer may apply a write several times, each time to a copy.
    fn apply(&self, write: &PortWrite, value: &mut Option<Sibling>, time: WriteTime) -> Applied;

    /// Refuses a write before it is proposed, for example because its cluster version is not active.
    fn admit(&self, _write: &PortWrite, _ring: &Ring) -> Result<(), RequestError> {
        Ok(())
    }

    /// Whether [`Self::apply`] would read [`WriteTime::of_proposer`]. Asked only while the cluster time is unverified.
    fn reads_time(&self, _write: &PortWrite, _value: Option<&Sibling>) -> bool {
        false
    }

    /// The encoded replies for the retry of a write, if its verdict alone determines them.
    fn replies_of(&self, _verdict: Verdict) -> Option<Bytes> {
        None
    }

    /// Checks a value that another protocol stores in a table, and says why the value is invalid.
    fn check_value(&self, _table: &Bucket, _key: &[u8], _value: &[u8]) -> Result<(), String> {
        Ok(())
    }

    /// The [entries](crate::store::LocalEntry) of a stored value of a table in the table's local indexes.
    fn local_entries(&self, _table: &Bucket, _key: &[u8], _value: &[u8]) -> Vec<Bytes> {
        Vec::new()
    }

    /// When a stored value of a table expires, in milliseconds since 1970.
    fn expiry(&self, _table: &Bucket, _value: &[u8], _now: WallTime) -> Option<u64> {
        None
    }
}

/// The rules of a node's ports. Every node needs them all, even with its ports closed, since any owner may propose.
#[derive(Clone, Debug, Default)]
pub struct Ports {
    /// Without these rules, the proposer refuses Redis commands.
    pub redis: Option<Arc<dyn PortRules>>,
    /// Without these rules, the proposer refuses every request to a table.
    pub tables: Option<Arc<dyn PortRules>>,
}

/// The rules of a port, with the policy of a bucket as the proposer knows it.
#[derive(Clone, Debug)]
pub struct Port {
    pub bucket: Arc<Bucket>,
    pub rules: Arc<dyn PortRules>,
}

impl Port {
    /// `None` if the node lacks the rules.
    pub(crate) fn of(bucket: &Arc<Bucket>, rules: Option<&Arc<dyn PortRules>>) -> Option<Self> {
        Some(Self { rules: Arc::clone(rules?), bucket: Arc::clone(bucket) })
    }
}

impl PartialEq for Port {
    fn eq(&self, other: &Self) -> bool {
        self.bucket == other.bucket
    }
}

impl Eq for Port {}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PortWrite {
    pub port: Port,
    pub key: Bytes,
    /// In the port's own encoding.
    pub body: Bytes,
    pub usage: WriteUse,
    /// The id that all attempts share, which seeds random choices; zero in a transaction.
    pub request: RequestId,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteUse {
    Write,
    /// An SDK's retry. Its first attempt has no timestamp before this time.
    Retry(WallTime),
    /// The condition check of a transaction, which must have no effect whatever the write says.
    Check,
}

#[derive(Clone, Copy, Debug)]
pub struct WriteTime {
    /// The time from which a new time to live counts, or [`WallTime::UNKNOWN`].
    pub of_proposer: WallTime,
    /// The timestamp of the request, which all attempts share.
    pub of_request: WallTime,
}
