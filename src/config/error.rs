//! Configuration errors: the key, the value, and the rule it breaks.

use super::{MemoryError, Rule};
use crate::node::NodeId;

/// The minimum similarity for suggesting a known setting in place of an unknown name, where 1 means identical. The
/// command line uses the same threshold.
const LIKENESS_MIN: f64 = 0.7;

#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum ConfigError {
    // The parser's own text quotes the line, which may hold the secret.
    #[error("not TOML: {}", .0.message())]
    Malformed(#[from] toml::de::Error),
    #[error("unknown setting {key:?}{}; known settings: {}", nearest(.key, .known), names(.known))]
    UnknownSetting {
        /// The name, with its section.
        key: String,
        known: Vec<String>,
    },
    /// A setting without a default was not given.
    #[error("{key} is missing: it must be {rule}")]
    Missing {
        key: String,
        /// The rule that the setting's value must satisfy.
        rule: Rule,
    },
    #[error("{key} = {value} is refused: it must be {rule}")]
    Refused {
        key: String,
        /// The given value, as written in the file; a secret is not shown.
        value: String,
        /// The rule that the setting's value must satisfy.
        rule: Rule,
    },
    /// Settings that an extension rejects.
    #[error("{key}: {}", .cause.message())]
    Extension { key: String, cause: Box<toml::de::Error> },
    /// A setting is greater than another setting that is its upper bound.
    #[error("{low_key} = {low} is over {high_key} = {high}: it must be at most that")]
    Order { low_key: &'static str, low: u32, high_key: &'static str, high: u32 },
    /// This node is not a founding member, and has no addresses of its own configured.
    #[error(
        "node.id = {} is not among cluster.members: they are {}; to join them, set the addresses of this node, node.client and node.bridge",
        .id.0, ids(.members)
    )]
    NoAddress { id: NodeId, members: Vec<NodeId> },
    /// Two nodes share an id or an address.
    #[error("{key} = {value} is used by two members; each needs its own")]
    Repeated {
        /// The setting of the second node.
        key: String,
        value: String,
    },
    #[error(transparent)]
    Memory(#[from] MemoryError),
    /// A duration or a size has two readings.
    #[error("{key} is refused: {cause}")]
    Ambiguous { key: String, cause: cartwheel_wire::units::BadUnit },
    /// A public address of the node is 0.0.0.0 or `[::]`, to which clients and peers can't connect.
    #[error(
        "{key} = {address:?} names no machine: give an address that others can reach; listen.client and listen.bridge may name all interfaces"
    )]
    Unspecified { key: String, address: String },
    #[error("{key} = {path:?}: {cause}")]
    File { key: String, path: String, cause: String },
    /// An address is not loopback, and `listen.insecure` is not set.
    #[error(
        "{key} = {address:?} is not a loopback address: connections are neither encrypted nor authenticated; use TLS (`cartwheel cluster init --tls`) or 127.0.0.1, or pass --insecure (listen.insecure = true)"
    )]
    NotLoopback { key: String, address: String },
}

impl ConfigError {
    /// The setting that the operator must change, if the error concerns a single setting.
    pub fn key(&self) -> Option<&str> {
        match self {
            Self::Malformed(_) => None,
            Self::UnknownSetting { key, .. }
            | Self::Missing { key, .. }
            | Self::Refused { key, .. }
            | Self::Ambiguous { key, .. }
            | Self::Repeated { key, .. }
            | Self::Extension { key, .. }
            | Self::Unspecified { key, .. }
            | Self::File { key, .. }
            | Self::NotLoopback { key, .. } => Some(key),
            Self::Order { low_key, .. } => Some(low_key),
            Self::NoAddress { .. } => Some("node.id"),
            Self::Memory(_) => Some("memory.budget"),
        }
    }
}

/// Suggests the known name most similar to an unknown name, if the two are similar enough.
fn nearest(key: &str, known: &[String]) -> String {
    // Some callers pass the known names without their section prefix.
    let short = key.rsplit('.').next().unwrap_or(key);
    let likeness = |name: &str| strsim::jaro(key, name).max(strsim::jaro(short, name));
    let likeness = known.iter().map(|name| (likeness(name), name));
    match likeness.max_by(|(one, _), (other, _)| one.total_cmp(other)) {
        Some((likeness, name)) if likeness >= LIKENESS_MIN => format!(": the nearest is {name}"),
        _ => String::new(),
    }
}

fn names(known: &[String]) -> String {
    match known {
        [] => "none".to_owned(),
        known => known.join(", "),
    }
}

fn ids(members: &[NodeId]) -> String {
    let ids: Vec<String> = members.iter().map(|id| id.0.to_string()).collect();
    ids.join(", ")
}
