//! Checks across several settings.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use super::address::is_loopback;
use super::{Config, ConfigError, TlsMode};
use crate::fixed_settings::FixedSettings;

pub(super) fn check(config: &Config) -> Result<(), ConfigError> {
    check_members_differ(config)?;
    if config.public_client().is_empty() || config.public_bridge().is_empty() {
        let (id, members) = (config.node.id, config.member_ids());
        return Err(ConfigError::NoAddress { id, members });
    }
    check_own_addresses(config)?;
    check_specified(config)?;
    check_order(config)?;
    check_tls(config)?;
    if config.listen.insecure || config.tls.is_on() && config.tls.mode == TlsMode::Required {
        return Ok(());
    }
    check_loopback(config)
}

/// Checks that ids and addresses are unique. Client and bridge addresses must differ too, as their protocols do.
fn check_members_differ(config: &Config) -> Result<(), ConfigError> {
    let mut ids = BTreeSet::new();
    let mut addresses = BTreeSet::new();
    for (index, member) in config.cluster.members.iter().enumerate() {
        if !ids.insert(member.id) {
            return Err(repeated(index, "id", &member.id.0.to_string()));
        }
        for (name, address) in [("client", &member.client), ("bridge", &member.bridge)] {
            if !addresses.insert(address) {
                return Err(repeated(index, name, &format!("{address:?}")));
            }
        }
    }
    Ok(())
}

/// Checks only that this node's two addresses differ: a former founding member's address may be reused.
fn check_own_addresses(config: &Config) -> Result<(), ConfigError> {
    let address = config.public_bridge();
    if address == config.public_client() {
        let (key, value) = ("node.bridge".to_owned(), format!("{address:?}"));
        return Err(ConfigError::Repeated { key, value });
    }
    Ok(())
}

fn repeated(index: usize, name: &str, value: &str) -> ConfigError {
    let key = format!("cluster.members[{index}].{name}");
    let value = value.to_owned();
    ConfigError::Repeated { key, value }
}

/// Refuses a partial `[tls]` section, with which the node would serve plaintext against the operator's intent.
fn check_tls(Config { tls, .. }: &Config) -> Result<(), ConfigError> {
    let files = [("tls.ca", &tls.ca), ("tls.certificate", &tls.certificate), ("tls.key", &tls.key)];
    match files.iter().find(|(_, path)| path.is_empty()) {
        Some((key, _)) if files.iter().any(|(_, path)| !path.is_empty()) => {
            Err(ConfigError::Missing { key: (*key).to_owned(), rule: super::Rule::Path })
        }
        _ => Ok(()),
    }
}

fn check_order(config: &Config) -> Result<(), ConfigError> {
    let (coordination, links) = (&config.coordination, &config.links);
    at_most(
        ("coordination.hedge_min_ms", coordination.hedge_min_ms),
        ("coordination.hedge_max_ms", coordination.hedge_max_ms),
    )?;
    at_most(("links.reconnect_min_ms", links.reconnect_min_ms), ("links.reconnect_max_ms", links.reconnect_max_ms))
}

fn at_most((low_key, low): (&'static str, u32), (high_key, high): (&'static str, u32)) -> Result<(), ConfigError> {
    if low <= high {
        return Ok(());
    }
    Err(ConfigError::Order { low_key, low, high_key, high })
}

/// The addresses that clients and peers connect to, each with the name of its setting.
fn public_addresses(config: &Config) -> impl Iterator<Item = (String, &str)> {
    let own = [("node.client".to_owned(), config.public_client()), ("node.bridge".to_owned(), config.public_bridge())];
    let members = config.cluster.members.iter().enumerate();
    let members = members.flat_map(|(index, member)| {
        let key = |name| format!("cluster.members[{index}].{name}");
        [(key("client"), member.client.as_str()), (key("bridge"), member.bridge.as_str())]
    });
    let seeds = config.seeds().map(|seed| ("node.seed".to_owned(), seed));
    members.chain(own).chain(seeds)
}

/// Refuses 0.0.0.0 as a public address: a peer that connects to 0.0.0.0 reaches its own machine.
fn check_specified(config: &Config) -> Result<(), ConfigError> {
    for (key, address) in public_addresses(config) {
        if address.parse::<SocketAddr>().is_ok_and(|socket| socket.ip().is_unspecified()) {
            let address = address.to_owned();
            return Err(ConfigError::Unspecified { key, address });
        }
    }
    Ok(())
}

/// Refuses any address that is not loopback, including those of other members, since traffic may be unencrypted.
fn check_loopback(config: &Config) -> Result<(), ConfigError> {
    let http = config.http_address().unwrap_or_default();
    let redis = config.redis_address().unwrap_or_default();
    let dynamodb = config.dynamodb_address().unwrap_or_default();
    let listened = [
        ("listen.client".to_owned(), config.client_address()),
        ("listen.bridge".to_owned(), config.bridge_address()),
        ("listen.http".to_owned(), &*http),
        ("listen.redis".to_owned(), &*redis),
        ("listen.dynamodb".to_owned(), &*dynamodb),
    ];
    for (key, address) in public_addresses(config).chain(listened) {
        if !address.is_empty() && !is_loopback(address) {
            let address = address.to_owned();
            return Err(ConfigError::NotLoopback { key, address });
        }
    }
    Ok(())
}
impl Config {
    pub fn fixed_settings(&self) -> FixedSettings {
        let mut members = self.member_ids();
        members.sort();
        FixedSettings {
            partitions: self.ring.partitions,
            members,
            secret: self.cluster.secret.digest(self.cluster.id),
            second_secret: self.cluster.secret.accepted().nth(1).map(|second| second.digest(self.cluster.id)),
            founding_version: (self.cluster.founding_version > 1).then_some(self.cluster.founding_version),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "000102030405060708090a0b0c0d0e0f";

    fn settings(members: &[u64], secret: &str, partitions: u32, host: &str) -> FixedSettings {
        let member = |id: &u64| format!("{{ id = {id}, client = \"{host}:1{id}\", bridge = \"{host}:2{id}\" }}");
        let members: Vec<String> = members.iter().map(member).collect();
        let text = format!(
            "[node]\nid = 1\n[cluster]\nid = \"{ID}\"\nsecret = \"{secret}\"\nmembers = [{}]\n\
             [ring]\npartitions = {partitions}",
            members.join(", ")
        );
        Config::from_toml(&text).unwrap().fixed_settings()
    }

    #[test]
    fn peers_may_be_one_step_apart_in_a_change_of_the_secret() {
        let new = "ab".repeat(16);
        let steps = [ID.to_owned(), format!("{ID},{new}"), format!("{new} {ID}"), new];
        let steps = steps.map(|secret| settings(&[1], &secret, 8, "127.0.0.1"));
        for (one, other) in (0..16_usize).map(|pair| (pair / 4, pair % 4)) {
            assert_eq!(steps[one].check(&steps[other]).is_ok(), one.abs_diff(other) <= 1);
            assert_eq!(steps[one].check_stored(&steps[other]).is_ok(), one.abs_diff(other) <= 2);
        }
    }

    fn refused(wanted: &FixedSettings) -> String {
        let found = settings(&[1, 2, 3], ID, 256, "localhost");
        found.check(wanted).unwrap_err().to_string()
    }

    #[test]
    fn a_fixed_setting_mismatch_reports_both_values() {
        assert_eq!(refused(&settings(&[1, 2, 3], ID, 128, "localhost")), "ring.partitions = 256, not 128");
        assert_eq!(
            refused(&settings(&[1, 3, 10], ID, 256, "localhost")),
            "cluster.members with the ids 1, 2, 3, not 1, 3, 10"
        );
        let other = settings(&[1, 2, 3], &"0f".repeat(16), 256, "localhost");
        let digests = [settings(&[1], ID, 256, "localhost").secret, other.secret];
        assert_eq!(refused(&other), format!("a cluster.secret with the digest {}, not {}", digests[0], digests[1]));
    }

    #[test]
    fn stored_settings_survive_encoding() {
        let written = settings(&[1, 2, 3], ID, 256, "localhost");
        let read = FixedSettings::decode(&written.encode());
        assert_eq!(read.unwrap(), written);
    }

    #[test]
    fn founding_version_1_keeps_the_four_stored_fields_of_release_1_0() {
        let old = settings(&[1, 2, 3], ID, 256, "localhost");
        assert_eq!(old.encode()[0], 0x94);
        let new = FixedSettings { founding_version: Some(2), ..old };
        assert_eq!(refused(&FixedSettings::decode(&new.encode()).unwrap()), "cluster.founding_version = 1, not 2");
    }

    #[test]
    fn addresses_and_the_order_of_members_may_change() {
        let found = settings(&[1, 2, 3], ID, 256, "localhost");
        let moved = settings(&[3, 1, 2], ID, 256, "127.0.0.1");
        assert_eq!(found.check(&moved), Ok(()));
    }
}
