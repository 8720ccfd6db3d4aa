//! The settings that are fixed when a cluster is created.

use super::Config;
use crate::fixed_settings::FixedSettings;

impl Config {
    pub fn fixed_settings(&self) -> FixedSettings {
        let mut members = self.member_ids();
        members.sort();
        FixedSettings { partitions: self.ring.partitions, members, secret: self.cluster.secret.digest(self.cluster.id) }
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
    fn addresses_and_the_order_of_members_may_change() {
        let found = settings(&[1, 2, 3], ID, 256, "localhost");
        let moved = settings(&[3, 1, 2], ID, 256, "127.0.0.1");
        assert_eq!(found.check(&moved), Ok(()));
    }
}
