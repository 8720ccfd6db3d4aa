//! Explain: the coordinator's trace of one request.

use serde::{Deserialize, Serialize};

use crate::node::NodeId;
use crate::version::Dot;

/// The trace of one request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Explain {
    pub coordinator: NodeId,
    /// The node that forwarded the request to the coordinator, if any.
    pub forwarded_by: Option<NodeId>,
    pub partition: u16,
    pub epoch: u64,
    /// The owners in order of preference.
    pub owners: Vec<NodeId>,
    /// Owners that had to reply.
    pub required: u8,
    /// Events in order.
    pub events: Vec<ExplainEvent>,
}

/// One event of a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ExplainEvent {
    /// Microseconds since the coordinator received the request.
    pub at_us: u64,
    pub node: NodeId,
    pub step: ExplainStep,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum ExplainStep {
    /// The coordinator sent a request to the replica.
    Asked,
    /// The coordinator sent a request to the replica because other replicas were slow.
    Hedged,
    /// The replica's record is the same as the coordinator's.
    Same,
    /// The replica replied with these live dots.
    Answered(Vec<Dot>),
    /// The replica has no record.
    Absent,
    /// The replica lacked a part of the merged record, or held an obsolete version.
    Stale,
    /// The merged record was sent to the replica.
    Repaired,
    /// The replica stored the record, as durably as the bucket requires.
    Stored,
    /// The coordinator gave the write this dot.
    Minted(Dot),
    /// The write is a retry, and the original write had this dot.
    AlreadyWritten(Dot),
    /// The replica is a fallback that stands in for this owner.
    StandsInFor(NodeId),
    /// The replica failed, for this reason.
    Failed(String),
}
