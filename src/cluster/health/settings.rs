//! The settings that must be equal on all nodes, and their differences.

use std::collections::BTreeMap;

use super::cause::Cause;
use crate::config::Config;
use crate::message::client::StatusDescription;
use crate::node::NodeId;

const SECRET: &str = "cluster.secret";

/// Between the digests of the secret that signs and of the second secret.
const AND: &str = " and ";

/// The names and values that a node reports in its status. Every user may read them, so a secret is only a short digest.
pub fn shared_settings(config: &Config) -> Vec<(String, String)> {
    let fixed = config.fixed_settings();
    let members: Vec<String> = fixed.members.iter().map(|node| node.0.to_string()).collect();
    let secrets = [fixed.secret].into_iter().chain(fixed.second_secret);
    let digests: Vec<String> = secrets.map(|digest| format!("digest {digest}")).collect();
    let settings = [
        ("cluster.members", format!("ids {}", members.join(", "))),
        (SECRET, digests.join(AND)),
        ("gossip.round_ms", config.gossip.round_ms.to_string()),
        ("lww.max_offset_ms", config.lww.max_offset_ms.to_string()),
        ("redis.multi_key_writes", config.redis.multi_key_writes.to_string()),
        ("repair.max_write_age_ms", config.repair.max_write_age_ms.to_string()),
        ("ring.partitions", fixed.partitions.to_string()),
    ];
    settings.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

/// One cause for each setting whose values differ. A node of another version may not report every setting.
pub(super) fn differences(statuses: &[StatusDescription]) -> Vec<Cause> {
    let mut settings: BTreeMap<&str, BTreeMap<String, Vec<NodeId>>> = BTreeMap::new();
    for status in statuses {
        for (setting, value) in &status.shared_settings {
            settings.entry(setting).or_default().entry(value.clone()).or_default().push(status.node);
        }
    }
    let mut causes = Vec::new();
    for (setting, values) in settings {
        let agree = if setting == SECRET { accept_each_other(&values) } else { values.len() == 1 };
        if !agree {
            causes.push(Cause::SettingDiffers { setting: setting.to_owned(), values });
        }
    }
    causes
}

/// Whether every node accepts every node's signing secret. That is enough while the secret is being rotated.
fn accept_each_other(secrets: &BTreeMap<String, Vec<NodeId>>) -> bool {
    let mut signing = secrets.keys().filter_map(|digests| digests.split(AND).next());
    signing.all(|digest| secrets.keys().all(|accepted| accepted.contains(digest)))
}
