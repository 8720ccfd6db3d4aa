//! The core decides and does nothing else; its dependency list is the proof.
//! A crate that does IO, tells the time, draws random numbers or starts threads has no place here.

use std::collections::BTreeSet;

use crate::workspace;

/// Each with the sentence why it may be there.
const ALLOWED: [(&str, &str); 20] = [
    ("cartwheel-wire", "the types that clients share"),
    ("bytes", "values travel from frame to store as slices of one buffer"),
    ("bytesize", "parses sizes, a pure function"),
    ("chacha20poly1305", "the cipher that seals cursors; key and nonce are arguments"),
    ("crc32c", "the checksum of a stored record, a pure function"),
    ("derive_more", "sums of counters, field by field, at compile time only"),
    ("humantime", "parses durations, a pure function"),
    ("rmp", "records are MessagePack, written field by field"),
    ("rmp-serde", "message bodies are MessagePack, to and from bytes in memory"),
    ("rmpv", "the migration edits stored layouts as MessagePack trees, in memory"),
    ("schemars", "schemas of the wire types, derived at compile time; only with the feature `schema`"),
    ("serde", "messages and configuration derive their encoding"),
    ("serde_bytes", "byte strings in MessagePack without seven times the cost"),
    ("serde_ignored", "names the fields that a decoder would skip, a pure function"),
    ("serde_json", "the arguments in the audit log, as text in memory"),
    ("siphasher", "the keyed hash that seals contexts; the key is an argument"),
    ("strsim", "how much two names are alike, a pure function"),
    ("thiserror", "error types with numbers, at compile time only"),
    ("toml", "parses the text of the configuration; reading the file is the shell's"),
    ("xxhash-rust", "placement and record digests, pure functions"),
];

#[test]
fn the_core_depends_on_nothing_outside_its_list() {
    let allowed: BTreeSet<_> = ALLOWED.iter().map(|(name, _)| (*name).to_owned()).collect();
    let mut actual = dependencies(&workspace::manifest("."));
    actual.extend(dependencies(&workspace::manifest("wire")));
    let strangers: Vec<_> = actual.difference(&allowed).collect();
    assert!(strangers.is_empty(), "not in the list of tests/architecture: {strangers:?}");
}

#[test]
fn the_client_depends_on_the_wire_types_alone() {
    let mut ours = dependencies(&workspace::manifest("clients/rust"));
    ours.retain(|name| name.starts_with("cartwheel"));
    assert_eq!(Vec::from_iter(ours), ["cartwheel-wire"]);
}

/// So that the list above says what is, and not what once was.
#[test]
fn every_dependency_in_the_list_is_used_by_the_core() {
    let mut actual = dependencies(&workspace::manifest("."));
    actual.extend(dependencies(&workspace::manifest("wire")));
    let gone: Vec<_> = ALLOWED.iter().filter(|(name, _)| !actual.contains(*name)).collect();
    assert!(gone.is_empty(), "in the list but not in Cargo.toml: {gone:?}");
}

/// What a manifest builds with, build scripts and per-target tables included; tests may use more.
fn dependencies(manifest: &toml::Table) -> BTreeSet<String> {
    let targets = manifest.get("target").and_then(toml::Value::as_table);
    let per_target = targets.into_iter().flat_map(|targets| targets.values());
    per_target.filter_map(toml::Value::as_table).chain([manifest]).flat_map(of_one_table).collect()
}

fn of_one_table(table: &toml::Table) -> Vec<String> {
    ["dependencies", "build-dependencies"]
        .iter()
        .filter_map(|section| table.get(*section)?.as_table())
        .flat_map(|section| section.keys().cloned())
        .collect()
}

#[test]
fn a_dependency_of_one_target_or_of_a_build_script_is_seen() {
    let manifest = "[dependencies]\na = '1'\n[build-dependencies]\nb = '1'\n\
                    [target.'cfg(unix)'.dependencies]\nc = '1'\n[dev-dependencies]\nd = '1'";
    let found = dependencies(&manifest.parse().unwrap());
    assert_eq!(found.into_iter().collect::<Vec<_>>(), ["a", "b", "c"]);
}
