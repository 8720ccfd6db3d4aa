//! The configuration of a node.
//!
//! ```text
//!   default.toml ─┐
//!   a file       ─┤ layers of tables ─► overlay ─► rules ─► sections ─► checks ─► Config
//!   environment  ─┤ (joined by the shell)
//!   flags        ─┘
//! ```
//!
//! `config/default.toml` is compiled in and holds every setting with its default, unit and reason; `rules.rs` holds the
//! valid values. This module reads no files: callers pass in text or tables. Every [`Config`] has been validated, so a
//! node can start with any `Config`.

mod address;
mod checks;
mod error;
mod memory;
mod overlay;
mod rules;
mod sections;
mod store_threads;
mod text_settings;

use crate::node::NodeId;

pub use address::{host_of, is_address, is_loopback_by_name, listed};
pub use error::ConfigError;
pub use memory::{MemoryBudget, MemoryError, MemoryParts};
pub use overlay::setting_from_text;
pub use rules::Rule;
pub use sections::{
    ClusterSection, Config, CoordinationSection, FoundingMember, LinksSection, ListenSection, LwwSection,
    MemorySection, NodeSection, ReadFanout, RedisSection, RepairSection, RingSection, StorageKind, StorageSection,
    SupervisionSection, TlsMode, TlsSection,
};
pub use store_threads::StoreThreads;
pub use text_settings::settings_of_extension;

/// Every setting with its default, its unit and its reason.
pub const DEFAULT_TOML: &str = include_str!("../../config/default.toml");

/// The names of all settings, such as `memory.budget`.
pub fn setting_names() -> impl Iterator<Item = &'static str> {
    rules::RULES.into_iter().map(|(name, _)| name)
}

impl Config {
    /// Parses the text of a configuration file. Omitted settings get their defaults.
    pub fn from_toml(text: &str) -> Result<Self, ConfigError> {
        Self::from_table(text.parse::<toml::Table>()?)
    }

    /// Builds a configuration from a table of settings. Omitted settings get their defaults.
    pub fn from_table(settings: toml::Table) -> Result<Self, ConfigError> {
        let whole = overlay::over_defaults(settings)?;
        let config: Self = whole.try_into()?;
        checks::check(&config)?;
        Ok(config)
    }

    /// This node's entry in `cluster.members`, if this node is a founding member.
    pub fn member(&self) -> Option<&FoundingMember> {
        self.cluster.members.iter().find(|m| m.id == self.node.id)
    }

    /// Every founding member but this node.
    pub fn peers(&self) -> impl Iterator<Item = &FoundingMember> {
        let own = self.node.id;
        self.cluster.members.iter().filter(move |m| m.id != own)
    }

    /// The client addresses of the seed nodes, which this node asks for the member list.
    pub fn seeds(&self) -> impl Iterator<Item = &str> {
        listed(&self.node.seed)
    }

    pub fn is_sole_founder(&self) -> bool {
        self.peers().next().is_none()
    }

    pub fn member_ids(&self) -> Vec<NodeId> {
        self.cluster.members.iter().map(|m| m.id).collect()
    }

    /// Checks that every extension section belongs to one of these extensions.
    pub fn check_extensions<'a>(&self, names: impl IntoIterator<Item = &'a str>) -> Result<(), ConfigError> {
        let section = |name: &str| format!("[extensions.{name}]");
        let known: Vec<String> = names.into_iter().map(section).collect();
        let mut sections = self.extensions.keys().map(|name| section(name));
        match sections.find(|section| !known.contains(section)) {
            Some(key) => Err(ConfigError::UnknownSetting { key, known }),
            None => Ok(()),
        }
    }

    /// The address at which clients reach this node.
    pub fn public_client(&self) -> &str {
        let founding = self.member().map_or("", |member| &member.client);
        or_else(&self.node.client, founding)
    }

    /// The address at which other nodes reach this node.
    pub fn public_bridge(&self) -> &str {
        let founding = self.member().map_or("", |member| &member.bridge);
        or_else(&self.node.bridge, founding)
    }

    /// The address to listen on for clients.
    pub fn client_address(&self) -> &str {
        or_else(&self.listen.client, self.public_client())
    }

    /// The address to listen on for other nodes.
    pub fn bridge_address(&self) -> &str {
        or_else(&self.listen.bridge, self.public_bridge())
    }

    /// The address to listen on for HTTP, by default the client port + 2; `None` if HTTP is off or that port overflows.
    pub fn http_address(&self) -> Option<String> {
        self.further_address(&self.listen.http, 2)
    }

    /// The address to listen on for the Redis protocol, like [`Self::http_address`] with the client port + 3.
    pub fn redis_address(&self) -> Option<String> {
        self.further_address(&self.listen.redis, 3)
    }

    /// The address to listen on for the DynamoDB API, like [`Self::http_address`] with the client port + 4.
    pub fn dynamodb_address(&self) -> Option<String> {
        self.further_address(&self.listen.dynamodb, 4)
    }

    fn further_address(&self, setting: &str, ports_above: u16) -> Option<String> {
        match setting {
            "off" => None,
            "" => {
                let client = self.client_address();
                let (host, port) = client.rsplit_once(':')?;
                // Listen on loopback only. Keep the client's loopback host: nodes of one machine may differ only in
                // that.
                let host = if address::is_loopback(client) { host } else { "127.0.0.1" };
                Some(format!("{host}:{}", port.parse::<u16>().ok()?.checked_add(ports_above)?))
            }
            address => Some(address.to_owned()),
        }
    }
}

fn or_else<'a>(given: &'a str, otherwise: &'a str) -> &'a str {
    if given.is_empty() { otherwise } else { given }
}

/// The TOML line of `cluster.founding_version`. `None` is version 1, and has no line: release 1.0 refuses the setting.
pub fn founding_version_as_toml(version: Option<u16>) -> String {
    match version {
        Some(version) => format!("founding_version = {version}\n"),
        None => String::new(),
    }
}

#[cfg(test)]
mod tests;
