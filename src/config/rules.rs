//! The valid values of each setting, one line per setting.

use std::fmt;

use cartwheel_wire::message::hello::PROTOCOL_VERSIONS;
use toml::Value;

use super::address::listed;
use super::memory::{BYTES_MIN, MemoryBudget, PERCENT_MAX};
use super::{is_address, sections};
use crate::limits::{CAPACITY_MAX, LAYOUT_MEMBERS_MAX, ZONE_LEN_MAX};

/// The most shards: the number of cores of the largest realistic machine.
const SHARDS_MAX: i64 = 256;

/// The longest request timeout. No client waits longer, and an operation holds memory until its timeout.
const REQUEST_TIMEOUT_MS_MAX: i64 = 60_000;

/// The longest duration of a setting, one hour. A larger value is probably in the wrong unit.
const TIME_MS_MAX: i64 = 3_600_000;

/// The most connections, which need some 100 GB of buffers. A larger value is probably a typo.
const CONNECTIONS_CEILING: i64 = 1_000_000;

/// The longest idle timeout, one day, which in effect disables the timeout.
const IDLE_TIMEOUT_MS_MAX: i64 = 86_400_000;

/// The largest disk size, one pebibyte. A larger value is probably in the wrong unit.
const DISK_BYTES_MAX: i64 = 1 << 50;

/// The longest path or list of names: the `PATH_MAX` of Linux.
const TEXT_LEN_MAX: usize = 4096;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// A whole number within bounds, both included.
    Between(i64, i64),
    /// A power of two within bounds, both included.
    PowerOfTwo(i64, i64),
    /// Sixteen bytes as hex digits.
    HexDigits,
    /// Sixteen bytes as hex digits, which error messages never show.
    Secret,
    /// A share of the machine's memory.
    Memory,
    /// Any non-empty text.
    Path,
    /// Text of at most this many bytes, which may be empty.
    Text(usize),
    /// host:port.
    Address,
    /// host:port, or empty.
    AddressOrEmpty,
    /// host:port, "off", or empty.
    AddressOrOff,
    /// A comma-separated list of host:port.
    Addresses,
    OneOf(&'static [&'static str]),
    Flag,
    Members,
    /// A table of an extension's settings.
    SectionOfAnExtension,
}

/// The rule of every setting, in the order of `default.toml`.
pub(super) const RULES: [(&str, Rule); 57] = [
    ("node.id", Rule::Between(1, i64::MAX)),
    ("node.client", Rule::AddressOrEmpty),
    ("node.bridge", Rule::AddressOrEmpty),
    ("node.seed", Rule::Addresses),
    ("node.zone", Rule::Text(ZONE_LEN_MAX)),
    ("node.capacity", Rule::Between(1, CAPACITY_MAX as i64)),
    ("node.data_dir", Rule::Path),
    ("node.shards", Rule::Between(0, SHARDS_MAX)),
    ("cluster.id", Rule::HexDigits),
    ("cluster.secret", Rule::Secret),
    ("cluster.secret_file", Rule::Text(TEXT_LEN_MAX)),
    ("cluster.members", Rule::Members),
    ("cluster.founding_version", Rule::Between(1, PROTOCOL_VERSIONS.max as i64)),
    ("ring.partitions", Rule::PowerOfTwo(1, 32_768)),
    ("listen.client", Rule::AddressOrEmpty),
    ("listen.bridge", Rule::AddressOrEmpty),
    ("listen.http", Rule::AddressOrOff),
    ("listen.http_hosts", Rule::Text(TEXT_LEN_MAX)),
    ("listen.redis", Rule::AddressOrOff),
    ("listen.dynamodb", Rule::AddressOrOff),
    ("listen.insecure", Rule::Flag),
    ("listen.drain_ms", Rule::Between(0, TIME_MS_MAX)),
    ("redis.multi_key_writes", Rule::Flag),
    ("tls.ca", Rule::Text(TEXT_LEN_MAX)),
    ("tls.certificate", Rule::Text(TEXT_LEN_MAX)),
    ("tls.key", Rule::Text(TEXT_LEN_MAX)),
    ("tls.mode", Rule::OneOf(&["allowed", "preferred", "required"])),
    ("clients.connections_max", Rule::Between(1, CONNECTIONS_CEILING)),
    ("clients.idle_timeout_ms", Rule::Between(1000, IDLE_TIMEOUT_MS_MAX)),
    ("coordination.request_timeout_ms", Rule::Between(1, REQUEST_TIMEOUT_MS_MAX)),
    ("coordination.read_fanout", Rule::OneOf(&["quorum", "all"])),
    ("coordination.hedge_min_ms", Rule::Between(1, TIME_MS_MAX)),
    ("coordination.hedge_max_ms", Rule::Between(1, TIME_MS_MAX)),
    ("coordination.silent_ms", Rule::Between(200, TIME_MS_MAX)),
    ("coordination.sweep_ms", Rule::Between(1, 50)),
    ("links.connect_timeout_ms", Rule::Between(1, TIME_MS_MAX)),
    ("links.idle_timeout_ms", Rule::Between(1, TIME_MS_MAX)),
    ("links.reconnect_min_ms", Rule::Between(1, TIME_MS_MAX)),
    ("links.reconnect_max_ms", Rule::Between(1, TIME_MS_MAX)),
    ("gossip.round_ms", Rule::Between(1, TIME_MS_MAX)),
    ("memory.budget", Rule::Memory),
    ("storage.kind", Rule::OneOf(&["rocksdb", "memory"])),
    ("storage.reserve_bytes", Rule::Between(0, DISK_BYTES_MAX)),
    ("storage.encrypted_volume", Rule::Flag),
    ("repair.hint_round_ms", Rule::Between(1, TIME_MS_MAX)),
    ("repair.interval_ms", Rule::Between(1, TIME_MS_MAX)),
    ("repair.max_write_age_ms", Rule::Between(1, TIME_MS_MAX)),
    ("repair.scrub_bytes_per_second", Rule::Between(1, DISK_BYTES_MAX)),
    ("repair.hint_owner_bytes_max", Rule::Between(0, DISK_BYTES_MAX)),
    ("repair.hint_bytes_max", Rule::Between(0, DISK_BYTES_MAX)),
    ("repair.slow_request_ms", Rule::Between(1, TIME_MS_MAX)),
    ("repair.rebalance_delay_factor", Rule::Between(0, 100)),
    ("lww.max_offset_ms", Rule::Between(1, TIME_MS_MAX)),
    ("supervision.restarts_max", Rule::Between(0, 1_000_000)),
    ("supervision.restart_window_ms", Rule::Between(1, TIME_MS_MAX)),
    ("supervision.extension_restarts_max", Rule::Between(0, 1_000_000)),
    ("supervision.extension_window_ms", Rule::Between(1, TIME_MS_MAX)),
];

/// The rule of each field of a member.
pub(super) const MEMBER_RULES: [(&str, Rule); 3] =
    [("id", Rule::Between(1, i64::MAX)), ("client", Rule::Address), ("bridge", Rule::Address)];

pub(super) fn rule_of(key: &str) -> Option<Rule> {
    RULES.iter().find(|(name, _)| *name == key).map(|(_, rule)| *rule)
}

impl Rule {
    /// Whether a value satisfies the rule. The entries of a list of members are checked elsewhere.
    pub(super) fn holds(self, value: &Value) -> bool {
        match (self, value) {
            (Self::Between(least, most), Value::Integer(number)) => (least..=most).contains(number),
            (Self::PowerOfTwo(least, most), Value::Integer(number)) => {
                (least..=most).contains(number) && number.count_ones() == 1
            }
            (Self::Secret, Value::String(text)) => sections::parse_secret(text).is_some(),
            (Self::HexDigits, Value::String(text)) => sections::parse(text).is_some(),
            (Self::Memory, Value::String(text)) => MemoryBudget::parse(text).is_some(),
            (Self::Path, Value::String(text)) => !text.is_empty(),
            (Self::Text(most), Value::String(text)) => text.len() <= most,
            (Self::Address, Value::String(text)) => is_address(text),
            (Self::AddressOrEmpty, Value::String(text)) => text.is_empty() || is_address(text),
            (Self::AddressOrOff, Value::String(text)) => matches!(&**text, "" | "off") || is_address(text),
            (Self::Addresses, Value::String(text)) => listed(text).all(is_address),
            (Self::OneOf(words), Value::String(text)) => words.contains(&text.as_str()),
            (Self::Flag, Value::Boolean(_)) => true,
            (Self::Members, Value::Array(members)) => (1..=LAYOUT_MEMBERS_MAX).contains(&members.len()),
            _ => false,
        }
    }

    pub(super) fn is_text(self) -> bool {
        !matches!(self, Self::Between(..) | Self::PowerOfTwo(..) | Self::Flag | Self::Members)
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Between(least, i64::MAX) => write!(out, "a whole number from {least}"),
            Self::Between(least, most) => write!(out, "a whole number from {least} to {most}"),
            Self::PowerOfTwo(least, most) => write!(out, "a power of two from {least} to {most}"),
            Self::HexDigits | Self::Secret => {
                write!(out, "{} hex digits (try `openssl rand -hex 16`)", sections::DIGITS)
            }
            Self::Memory => write!(
                out,
                "a share of this machine's memory from 1% to {PERCENT_MAX}%, or an amount from {}MiB, as in 512MiB or 2GiB",
                BYTES_MIN >> 20
            ),
            Self::Path => out.write_str("a path"),
            Self::Text(most) => write!(out, "text of at most {most} bytes"),
            Self::Address => out.write_str("an address as host:port or [IPv6]:port, with a port from 1 to 65535"),
            Self::AddressOrEmpty => out.write_str("an address as host:port or [IPv6]:port, or empty"),
            Self::AddressOrOff => out.write_str("an address as host:port or [IPv6]:port, off, or empty"),
            Self::Addresses => {
                out.write_str("addresses as host:port or [IPv6]:port with commas between them, or empty")
            }
            Self::OneOf(words) => write!(out, "one of {}", words.join(", ")),
            Self::Flag => out.write_str("true or false"),
            Self::SectionOfAnExtension => out.write_str("a section of its own, [extensions.NAME]"),
            Self::Members => write!(
                out,
                "a list of 1 to {LAYOUT_MEMBERS_MAX} members, each {{ id = NUMBER, client = \"host:port\", bridge = \"host:port\" }}"
            ),
        }
    }
}
