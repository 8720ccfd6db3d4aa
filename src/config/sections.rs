//! The typed settings: one struct per section, with the same field names as in the configuration file.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, de};

use super::MemoryBudget;
use crate::hints::HintBounds;
use crate::node::{ClusterId, NodeId};
use crate::version::ContextSecret;

#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    pub node: NodeSection,
    pub cluster: ClusterSection,
    pub ring: RingSection,
    pub listen: ListenSection,
    pub redis: RedisSection,
    pub tls: TlsSection,
    pub clients: ClientsSection,
    pub coordination: CoordinationSection,
    pub links: LinksSection,
    pub gossip: GossipSection,
    pub memory: MemorySection,
    pub storage: StorageSection,
    pub repair: RepairSection,
    pub lww: LwwSection,
    pub supervision: SupervisionSection,
    /// The settings of extensions, by name. Each extension checks its own settings.
    pub extensions: BTreeMap<String, toml::Table>,
}

/// The identity of this node.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeSection {
    pub id: NodeId,
    /// The node's address for clients; see [`Config::public_client`].
    pub client: String,
    /// The node's address for other nodes; see [`Config::public_bridge`].
    pub bridge: String,
    /// The node's seeds, comma-separated; see [`Config::seeds`].
    pub seed: String,
    pub zone: String,
    /// The node's share of the data, relative to the other nodes.
    pub capacity: u32,
    pub data_dir: String,
    /// The number of shards; 0 means one per core.
    pub shards: u16,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterSection {
    #[serde(deserialize_with = "cluster_id")]
    pub id: ClusterId,
    /// The key with which causal contexts are signed.
    #[serde(deserialize_with = "secret")]
    pub secret: ContextSecret,
    /// The file from which the shell has read the secret, or empty.
    pub secret_file: String,
    pub members: Vec<FoundingMember>,
    /// The active cluster version of the first layout.
    pub founding_version: u16,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FoundingMember {
    pub id: NodeId,
    /// The address for clients, host:port.
    pub client: String,
    /// The address for other nodes, host:port.
    pub bridge: String,
}

/// The partitioning of the hash space.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RingSection {
    /// The number of partitions, a power of two.
    pub partitions: u32,
}

impl RingSection {
    /// The number of leading hash bits that select the partition.
    pub fn partition_bits(&self) -> u8 {
        // A nonzero u32 has at most 31 trailing zeros, so the count fits a u8.
        u8::try_from(self.partitions.trailing_zeros()).unwrap_or(0)
    }
}

/// The addresses to listen on. An empty address defaults to the node's public address.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ListenSection {
    /// The listen address for clients; see [`Config::client_address`].
    pub client: String,
    /// The listen address for other nodes; see [`Config::bridge_address`].
    pub bridge: String,
    /// The listen address for HTTP; see [`Config::http_address`].
    pub http: String,
    /// Further names under which the HTTP API is served without TLS, comma-separated.
    pub http_hosts: String,
    /// The listen address for the Redis protocol; see [`Config::redis_address`].
    pub redis: String,
    /// The listen address for the DynamoDB API; see [`Config::dynamodb_address`].
    pub dynamodb: String,
    /// Whether addresses other than loopback are allowed without TLS.
    pub insecure: bool,
    /// How long a stopping node is unready and still serves.
    pub drain_ms: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RedisSection {
    /// Whether a command or transaction may write to several keys if that is not atomic.
    pub multi_key_writes: bool,
}

/// The paths of a node's PEM files: all three, or all empty.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TlsSection {
    pub ca: String,
    pub certificate: String,
    pub key: String,
    pub mode: TlsMode,
}

/// The steps of a cluster's move to TLS. Nodes in neighbouring steps can connect to each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TlsMode {
    /// The node accepts plaintext and TLS, and connects in plaintext.
    Allowed,
    /// The node accepts both, and connects by TLS.
    Preferred,
    Required,
}

impl TlsSection {
    pub fn is_on(&self) -> bool {
        !self.ca.is_empty()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClientsSection {
    pub connections_max: u32,
    /// The idle timeout while over 3/4 of the connections are in use.
    pub idle_timeout_ms: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CoordinationSection {
    /// The default timeout of a request.
    pub request_timeout_ms: u32,
    /// The owners that a read asks first.
    pub read_fanout: ReadFanout,
    /// The shortest delay before a read sends a hedged request because an owner is slow.
    pub hedge_min_ms: u32,
    /// The longest delay before a read sends a hedged request.
    pub hedge_max_ms: u32,
    /// How long a peer may be silent before the peer counts as down.
    pub silent_ms: u32,
    /// The time between two checks for slow owners.
    pub sweep_ms: u32,
}

/// The owners that a read asks first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ReadFanout {
    /// Ask only as many owners as the quorum needs, and ask a further owner if a reply is slow.
    Quorum,
    All,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LinksSection {
    pub connect_timeout_ms: u32,
    /// A link with requests in flight counts as down after receiving nothing for this long.
    pub idle_timeout_ms: u32,
    /// The delay before the first attempt to reconnect.
    pub reconnect_min_ms: u32,
    /// The longest delay between attempts to reconnect.
    pub reconnect_max_ms: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GossipSection {
    pub round_ms: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MemorySection {
    /// The memory for caches and new writes.
    pub budget: MemoryBudget,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StorageSection {
    pub kind: StorageKind,
    /// Puts are refused below this many free bytes. Zero derives the reserve from the size of the file system.
    pub reserve_bytes: u64,
    /// The operator's declaration that the volume of the data directory is encrypted. The node encrypts nothing.
    pub encrypted_volume: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum StorageKind {
    /// Records are stored on disk.
    Rocksdb,
    /// Records are kept in memory, and are lost when the process ends.
    Memory,
}

/// Hinted handoff, anti-entropy, scrub and rebalancing.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RepairSection {
    /// The time between two rounds of hint requests.
    pub hint_round_ms: u32,
    /// The most bytes of hints for one owner.
    pub hint_owner_bytes_max: u64,
    /// The most bytes of hints for all owners together.
    pub hint_bytes_max: u64,
    /// The time between two anti-entropy exchanges.
    pub interval_ms: u32,
    /// The maximum write age (like `gc_grace`): the longest time from sending a write until its last retry is stored.
    pub max_write_age_ms: u32,
    /// The rate at which the scrub reads all records.
    pub scrub_bytes_per_second: u64,
    /// The client latency above which repairs are throttled.
    pub slow_request_ms: u32,
    /// The longest delay after a rebalance step, as a multiple of the step's duration.
    pub rebalance_delay_factor: u32,
    /// The origins for each owner of a slice that fill a generation. Not a setting: only tests lower it.
    #[doc(hidden)]
    #[serde(skip, default = "generation_origins")]
    pub generation_origins: u16,
    /// The records from which a slice has a key log. Not a setting: only tests lower it.
    #[doc(hidden)]
    #[serde(skip, default = "key_log_records_min")]
    pub key_log_records_min: u32,
    /// The consecutive tombstones from which a query makes a dead range. Not a setting: only tests lower it.
    #[doc(hidden)]
    #[serde(skip, default = "dead_run_min")]
    pub dead_run_min: usize,
}

fn dead_run_min() -> usize {
    crate::replica::query_messages::DEAD_RUN_MIN
}

/// Eight records for each Merkle leaf. A smaller leaf costs no more to read than the key log does.
fn key_log_records_min() -> u32 {
    8 * u32::from(crate::anti_entropy::merkle::LEAVES)
}

fn generation_origins() -> u16 {
    crate::anti_entropy::gc::GENERATION_ORIGINS
}

/// The timestamps of last-writer-wins buckets.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LwwSection {
    /// The largest allowed clock offset.
    pub max_offset_ms: u32,
}

/// The restart budgets. An actor over its budget ends the process; an extension over its budget is only stopped.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SupervisionSection {
    /// The most restarts of one actor within the restart window.
    pub restarts_max: u32,
    pub restart_window_ms: u32,
    /// The most restarts of one extension within the extensions' restart window.
    pub extension_restarts_max: u32,
    pub extension_window_ms: u32,
}

impl RepairSection {
    pub fn hint_bounds(&self) -> HintBounds {
        HintBounds { of_owner: self.hint_owner_bytes_max, in_all: self.hint_bytes_max }
    }
}
pub(super) const DIGITS: usize = 32;

/// Parses exactly 32 hex digits.
pub(super) fn parse(text: &str) -> Option<[u8; DIGITS / 2]> {
    let digits = text.len() == DIGITS && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    u128::from_str_radix(text, 16).ok().filter(|_| digits).map(u128::to_be_bytes)
}

pub(super) fn cluster_id<'de, D: Deserializer<'de>>(input: D) -> Result<ClusterId, D::Error> {
    let bytes = bytes(input)?;
    Ok(ClusterId(u128::from_be_bytes(bytes)))
}

pub(super) fn secret<'de, D: Deserializer<'de>>(input: D) -> Result<ContextSecret, D::Error> {
    parse_secret(&String::deserialize(input)?).ok_or_else(|| de::Error::custom("not 32 hex digits"))
}

/// Parses one secret, or two with a comma or white space between them.
pub(super) fn parse_secret(text: &str) -> Option<ContextSecret> {
    match text.replace(',', " ").split_whitespace().map(parse).collect::<Option<Vec<_>>>()?[..] {
        [only] => Some(ContextSecret::new(only)),
        [signing, second] => Some(ContextSecret::new(signing).accepting(second)),
        _ => None,
    }
}

fn bytes<'de, D: Deserializer<'de>>(input: D) -> Result<[u8; DIGITS / 2], D::Error> {
    let text = String::deserialize(input)?;
    parse(&text).ok_or_else(|| de::Error::custom("not 32 hex digits"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_32_hex_digits_are_sixteen_bytes() {
        assert_eq!(parse(&"0f".repeat(16)), Some([15; 16]));
        for wrong in ["", "0f", "+f0f0f0f0f0f0f0f0f0f0f0f0f0f0f0f", "ö0f0f0f0f0f0f0f0f0f0f0f0f0f0f0f"] {
            assert_eq!(parse(wrong), None, "{wrong}");
        }
    }
}
