//! Tests of whole configurations: accepted ones, and the error for each mistake.

use std::collections::BTreeSet;

use toml::{Table, Value};

use super::rules::{RULES, Rule};
use super::*;

const LOCAL: [&str; 3] = [
    include_str!("../../config/local/node-1.toml"),
    include_str!("../../config/local/node-2.toml"),
    include_str!("../../config/local/node-3.toml"),
];

/// A valid configuration with some settings replaced.
fn with(changes: &[(&str, Value)]) -> Result<Config, ConfigError> {
    let mut settings: Table = LOCAL[0].parse().unwrap();
    for (key, value) in changes {
        let (section, name) = key.split_once('.').unwrap();
        let section = settings.entry(section).or_insert(Table::new().into());
        let section = section.as_table_mut().unwrap();
        section.insert(name.to_owned(), value.clone());
    }
    Config::from_table(settings)
}

fn refusal(key: &str, value: impl Into<Value>) -> String {
    with(&[(key, value.into())]).unwrap_err().to_string()
}

#[test]
fn every_setting_has_a_field_a_default_and_a_rule() {
    // Exact in both directions: a field without a default and a default without a field fail.
    let mut whole: Table = DEFAULT_TOML.parse().unwrap();
    for key in ["id", "secret"] {
        whole["cluster"][key] = "00".repeat(16).into();
    }
    let _: Config = whole.clone().try_into().unwrap();
    let names = whole.iter().flat_map(|(section, settings)| {
        settings.as_table().unwrap().keys().map(move |name| format!("{section}.{name}"))
    });
    let with_rules = RULES.iter().map(|(key, _)| (*key).to_owned());
    assert_eq!(names.collect::<BTreeSet<_>>(), with_rules.collect());
}

#[test]
fn every_setting_has_a_comment_in_the_default_file() {
    let mut above = "";
    for line in DEFAULT_TOML.lines().filter(|line| !line.is_empty()) {
        let has_reason =
            above.starts_with('#') || above.starts_with("hedge_min_ms") || above.starts_with("reconnect_min_ms");
        let is_setting = !line.starts_with(['#', '[']);
        assert!(!is_setting || has_reason, "{line}");
        above = line;
    }
}

#[test]
fn every_bound_of_a_rule_fits_its_field() {
    let pairs = ["coordination.hedge_min_ms", "links.reconnect_min_ms"];
    for (key, rule) in RULES {
        let (Rule::Between(least, most) | Rule::PowerOfTwo(least, most)) = rule else {
            continue;
        };
        for bound in [least, most] {
            let mut changes = vec![(key, bound.into())];
            if pairs.contains(&key) || key.ends_with("_max_ms") {
                changes.push(("coordination.hedge_max_ms", i64::from(3_600_000).into()));
                changes.push(("links.reconnect_max_ms", i64::from(3_600_000).into()));
            }
            if key == "node.id" {
                changes.push(("cluster.members", members(&[(bound, "127.0.0.1:1", "127.0.0.1:2")])));
            }
            assert!(with(&changes).is_ok(), "{key} = {bound}: {:?}", with(&changes));
        }
    }
}

fn members(list: &[(i64, &str, &str)]) -> Value {
    let members = list.iter().map(|(id, client, bridge)| {
        let mut member = Table::new();
        member.insert("id".to_owned(), (*id).into());
        member.insert("client".to_owned(), (*client).into());
        member.insert("bridge".to_owned(), (*bridge).into());
        Value::Table(member)
    });
    Value::Array(members.collect())
}

#[test]
fn the_three_local_nodes_are_one_cluster() {
    let nodes = LOCAL.map(|text| Config::from_toml(text).unwrap());
    for (index, node) in nodes.iter().enumerate() {
        assert_eq!(node.cluster, nodes[0].cluster);
        assert_eq!(node.node.id, NodeId(index as u64 + 1));
        assert_eq!(node.client_address(), format!("127.0.0.1:74{index}0"));
        assert_eq!(node.bridge_address(), format!("127.0.0.1:74{index}1"));
        assert_eq!(node.peers().count(), 2);
    }
}

#[test]
fn a_missing_setting_without_a_default_is_an_error() {
    let empty = Config::from_toml("").unwrap_err().to_string();
    assert_eq!(empty, "node.id is missing: it must be a whole number from 1");
    let secret = Config::from_toml("[node]\nid = 1\n[cluster]\nid = \"00112233445566778899aabbccddeeff\"");
    let secret = secret.unwrap_err().to_string();
    assert!(secret.starts_with("cluster.secret is missing: it must be 32 hex digits"), "{secret}");
}

#[test]
fn an_unknown_setting_is_reported_with_the_known_settings() {
    let setting = refusal("coordination.read_fan_out", "all");
    assert_eq!(
        setting,
        "unknown setting \"coordination.read_fan_out\": the nearest is read_fanout; known settings: hedge_max_ms, hedge_min_ms, read_fanout, request_timeout_ms, silent_ms, sweep_ms"
    );
    let section = Config::from_toml("[storag]\nkind = \"memory\"").unwrap_err();
    assert!(
        section
            .to_string()
            .starts_with("unknown setting \"[storag]\": the nearest is [storage]; known settings: [clients], ")
    );
    assert!(Config::from_toml("node = 1").is_err());
    let member = LOCAL[0].replace("bridge =", "bridg =");
    let member = Config::from_toml(&member).unwrap_err().to_string();
    assert_eq!(
        member,
        "unknown setting \"cluster.members[0].bridg\": the nearest is bridge; known settings: id, client, bridge"
    );
}

#[test]
fn the_error_of_a_bad_value_names_its_key_and_rule() {
    let cases = [
        ("ring.partitions", 100.into(), "ring.partitions = 100 is refused: it must be a power of two from 1 to 32768"),
        (
            "coordination.request_timeout_ms",
            60_001.into(),
            "coordination.request_timeout_ms = 60001 is refused: it must be a whole number from 1 to 60000",
        ),
        (
            "coordination.request_timeout_ms",
            Value::from("soon"),
            "coordination.request_timeout_ms = \"soon\" is refused: it must be a whole number from 1 to 60000",
        ),
        ("storage.kind", "sqlite".into(), "storage.kind = \"sqlite\" is refused: it must be one of rocksdb, memory"),
        ("listen.insecure", "yes".into(), "listen.insecure = \"yes\" is refused: it must be true or false"),
        (
            "listen.client",
            "127.0.0.1".into(),
            "listen.client = \"127.0.0.1\" is refused: it must be an address as host:port or [IPv6]:port, or empty",
        ),
        (
            "listen.client",
            "::1:7400".into(),
            "listen.client = \"::1:7400\" is refused: it must be an address as host:port or [IPv6]:port, or empty",
        ),
        (
            "repair.hint_bytes_max",
            1e9.into(),
            "repair.hint_bytes_max = 1e9 is refused: it must be a whole number from 0 to 1125899906842624",
        ),
        (
            "memory.budget",
            "1e9".into(),
            "memory.budget = \"1e9\" is refused: it must be a share of this machine's memory from 1% to 90%, or an amount from 16MiB, as in 512MiB or 2GiB",
        ),
        ("node.shards", 2.0.into(), "node.shards = 2.0 is refused: it must be a whole number from 0 to 256"),
        ("node.data_dir", "".into(), "node.data_dir = \"\" is refused: it must be a path"),
    ];
    for (key, value, sentence) in cases {
        assert_eq!(refusal(key, value), sentence);
    }
}

#[test]
fn a_secret_is_never_shown() {
    let refusal = refusal("cluster.secret", "hunter2");
    assert!(refusal.starts_with("cluster.secret = … is refused"), "{refusal}");
    let config = Config::from_toml(LOCAL[0]).unwrap();
    assert!(!format!("{config:?}").contains("aabbcc"));
}

#[test]
fn members_differ_in_id_and_address() {
    let twins = members(&[(1, "127.0.0.1:1", "127.0.0.1:2"), (1, "127.0.0.1:3", "127.0.0.1:4")]);
    assert_eq!(
        refusal("cluster.members", twins),
        "cluster.members[1].id = 1 is used by two members; each needs its own"
    );
    let shared = members(&[(1, "127.0.0.1:1", "127.0.0.1:1")]);
    assert!(
        refusal("cluster.members", shared).starts_with("cluster.members[0].bridge = \"127.0.0.1:1\" is used by two")
    );
    assert_eq!(
        refusal("node.id", 4),
        "node.id = 4 is not among cluster.members: they are 1, 2, 3; to join them, set the addresses of this node, node.client and node.bridge"
    );
    let port = members(&[(1, "127.0.0.1:1", "127.0.0.1:70000")]);
    assert!(refusal("cluster.members", port).starts_with("cluster.members[0].bridge = \"127.0.0.1:70000\" is refused"));
}

#[test]
fn a_node_that_is_no_founding_member_needs_addresses_of_its_own() {
    let joining = |client: &str, bridge: &str| {
        let addresses = [client.into(), bridge.into()];
        let [client, bridge] = addresses;
        with(&[("node.id", 4.into()), ("node.client", client), ("node.bridge", bridge)])
    };
    let config = joining("127.0.0.1:7430", "127.0.0.1:7431").unwrap();
    let addresses = (config.client_address(), config.bridge_address());
    assert_eq!(addresses, ("127.0.0.1:7430", "127.0.0.1:7431"));
    assert_eq!(config.peers().count(), 3);
    let without = joining("127.0.0.1:7430", "").unwrap_err();
    std::assert_matches!(without, ConfigError::NoAddress { .. });
    let taken = joining("127.0.0.1:7411", "127.0.0.1:7411").unwrap_err();
    assert_eq!(taken.to_string(), "node.bridge = \"127.0.0.1:7411\" is used by two members; each needs its own");
    let elsewhere = joining("127.0.0.1:7430", "10.0.0.1:7411").unwrap_err();
    std::assert_matches!(elsewhere, ConfigError::NotLoopback { .. });
}

#[test]
fn a_founding_member_may_change_its_address() {
    let moved = with(&[("node.bridge", "127.0.0.1:9000".into())]).unwrap();
    assert_eq!(moved.bridge_address(), "127.0.0.1:9000");
    assert_eq!(moved.client_address(), "127.0.0.1:7400");
}

#[test]
fn an_address_other_than_loopback_needs_the_insecure_setting() {
    for (key, address) in [
        ("listen.client", "0.0.0.0:7400"),
        ("listen.bridge", "192.168.0.7:7401"),
        ("listen.client", "example.org:7400"),
        ("listen.client", "[::]:7400"),
    ] {
        std::assert_matches!(with(&[(key, address.into())]), Err(ConfigError::NotLoopback { .. }), "{address}");
        assert!(with(&[(key, address.into()), ("listen.insecure", true.into())]).is_ok());
    }
    let elsewhere = members(&[(1, "127.0.0.1:1", "127.0.0.1:2"), (2, "10.0.0.1:1", "10.0.0.1:2")]);
    assert!(
        refusal("cluster.members", elsewhere)
            .starts_with("cluster.members[1].client = \"10.0.0.1:1\" is not a loopback")
    );
    for address in ["127.9.9.9:7400", "[::1]:7400", "localhost:7400"] {
        assert!(with(&[("listen.client", address.into())]).is_ok(), "{address}");
    }
}

#[test]
fn a_minimum_over_its_maximum_is_refused() {
    assert_eq!(
        refusal("links.reconnect_min_ms", 3000),
        "links.reconnect_min_ms = 3000 is over links.reconnect_max_ms = 2000: it must be at most that"
    );
    assert!(refusal("coordination.hedge_max_ms", 1).starts_with("coordination.hedge_min_ms = 5 is over"));
}

#[test]
fn environment_values_are_parsed_as_the_type_of_their_setting() {
    let digits = "00000000000000000000000000000012";
    assert_eq!(setting_from_text("cluster.id", digits).unwrap(), digits.into());
    assert_eq!(setting_from_text("node.id", "3").unwrap(), 3.into());
    // Only the extension knows the type.
    let name = setting_from_text("extensions.expiry.bucket", "123");
    assert_eq!(name.unwrap(), "123".into());
    assert_eq!(setting_from_text("listen.insecure", "true").unwrap(), true.into());
    let word = setting_from_text("node.id", "three").unwrap_err().to_string();
    assert!(word.starts_with("node.id = \"three\" is refused"), "{word}");
    assert!(setting_from_text("node.id", "3\nid = 4").is_err());
    assert!(setting_from_text("node.name", "x").is_err());
}

#[test]
fn the_default_memory_budget_matches_the_default_config_file() {
    let config = Config::from_toml(LOCAL[0]).unwrap();
    assert_eq!(config.memory.budget, MemoryBudget::default());
}

#[test]
fn a_wildcard_address_cannot_be_advertised() {
    for (key, address) in [("node.client", "0.0.0.0:7400"), ("node.bridge", "[::]:7401")] {
        let loaded = with(&[(key, address.into()), ("listen.insecure", true.into())]);
        std::assert_matches!(loaded, Err(ConfigError::Unspecified { .. }), "{address}");
    }
}

#[test]
fn a_node_may_have_several_seeds_of_which_each_is_checked() {
    let config = with(&[("node.seed", "127.0.0.1:1, [::1]:2".into())]).unwrap();
    let seeds: Vec<&str> = config.seeds().collect();
    assert_eq!(seeds, ["127.0.0.1:1", "[::1]:2"]);
    assert!(refusal("node.seed", "127.0.0.1:1,nowhere").contains("with commas"));
    assert!(refusal("node.seed", "127.0.0.1:1,10.0.0.1:1").contains("not a loopback"));
}

#[test]
fn any_node_may_reuse_the_original_addresses_of_a_founding_member() {
    for id in [1, 4] {
        let config = with(&[
            ("node.id", id.into()),
            ("node.client", "127.0.0.1:7410".into()),
            ("node.bridge", "127.0.0.1:7411".into()),
        ]);
        assert_eq!(config.unwrap().bridge_address(), "127.0.0.1:7411");
    }
}
