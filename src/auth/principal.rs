//! The authenticated sender of requests.

use std::fmt;

use crate::message::Kind;
use crate::node::NodeId;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Principal {
    /// Any client of a cluster without TLS.
    Anonymous,
    /// The holder of a node's certificate.
    Node(NodeId),
    User {
        name: String,
        /// [`User::since`](super::User::since) at the time of the login.
        since: u32,
    },
}

impl fmt::Display for Principal {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // No user's name has parentheses.
            Self::Anonymous => out.write_str("(anonymous)"),
            Self::Node(node) => node.fmt(out),
            Self::User { name, .. } => out.write_str(name),
        }
    }
}

/// The node that a certificate's common name stands for: `node-3` is node 3.
pub fn node_of(common_name: &str) -> Option<NodeId> {
    let node = NodeId(common_name.strip_prefix("node-")?.parse().ok()?);
    // "node-03" and "node-+3" parse too, but are names of users.
    (node.to_string() == common_name).then_some(node)
}

/// The sender of a command, and the permission that the command needs.
#[derive(Clone, Debug)]
pub struct Authority {
    pub principal: Principal,
    pub kind: Kind,
    /// The bucket that the command names.
    pub bucket: Option<String>,
}
