//! Effects that the coordinator's caller executes.

use crate::message::client::{ClientReply, RequestError};
use crate::message::replica::{ForwardItem, ReplicaGetItem, ReplicaPutItem};
use crate::node::NodeId;
use crate::replica::{Command, ReplicaError};

/// `C` is the reply handle of a client.
#[derive(Clone, Debug)]
pub enum Effect<C> {
    /// Execute a command at this shard's own replica.
    Execute(Box<Command<()>>),
    /// Send a record to another owner.
    Put(NodeId, ReplicaPutItem),
    /// Ask another owner for its record.
    Get(NodeId, ReplicaGetItem),
    /// Let another node coordinate.
    Forward(NodeId, ForwardItem),
    /// Reply to a client.
    Reply(C, Result<ClientReply, RequestError>),
    /// Tell the task that requested a hinted handoff whether the owner now has the record.
    HandedOff(C, Result<usize, ReplicaError>),
}
