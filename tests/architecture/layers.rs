//! The folders of the core and of the shell are layers, so that each can be read without the ones above it.

use std::path::Path;

use crate::cycles::arrows;

/// The layers of `src/`, from the bottom.
const CORE: &[&[&str]] = &[
    &["util", "bucket"],
    &["version"],
    &["store"],
    &["ring"],
    &["gossip", "background"],
    &["admission", "hints"],
    &["feed"],
    &["anti_entropy"],
    &["consensus"],
    &["replica"],
    &["config"],
    &["coordination"],
    &["cluster"],
    &["peer_messages", "lib"],
];

/// The layers of `actors/`, from the bottom.
const SHELL: &[&[&str]] = &[
    &["runtime", "failpoints"],
    &["supervision", "frames"],
    &["bridge"],
    &["ring"],
    &["gossip"],
    &["cluster"],
    &["auth"],
    &SHARD,
    &["background"],
    &["anti_entropy"],
    &["hints"],
    &["maintenance"],
    &["server"],
    &["feed"],
    &["consensus", "extension"],
    &["admin"],
    &["node"],
    &["lib"],
];

/// The two actors of a shard and their dispatcher send each other messages.
const SHARD: [&str; 3] = ["coordination", "replica", "shard"];

#[test]
fn no_import_of_the_core_runs_upwards() {
    assert_eq!(upward_imports("src", CORE, &[]), [""; 0]);
}

#[test]
fn no_import_of_the_shell_runs_upwards() {
    assert_eq!(upward_imports("actors", SHELL, &SHARD), [""; 0]);
}

/// The imports of a folder that is not in a lower layer, except among the folders of `mutual`.
fn upward_imports(package: &str, layers: &[&[&str]], mutual: &[&str]) -> Vec<String> {
    let layer = |folder: &str| {
        let found = layers.iter().position(|layer| layer.contains(&folder));
        found.unwrap_or_else(|| panic!("give {package}/{folder} a layer"))
    };
    let arrows = arrows(package);
    assert!(arrows.len() > 100, "the walk missed the uses");
    let mut upward = Vec::new();
    for (from, to) in &arrows {
        let (user, used) = (folder(from), folder(to));
        let is_mutual = mutual.contains(&user) && mutual.contains(&used);
        // The root only declares modules and hands on the names of other crates.
        if user != used && used != "lib" && !is_mutual && layer(user) <= layer(used) {
            upward.push(format!("{} uses {}", from.display(), to.display()));
        }
    }
    upward
}

fn folder(file: &Path) -> &str {
    let first = file.iter().next().and_then(|name| name.to_str()).expect("a path in UTF-8");
    first.trim_end_matches(".rs")
}
