//! Files that use each other in a circle can only be read together. Small circles are one concept in a few
//! files; larger ones tie a house together, and everything new joins them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use petgraph::algo::tarjan_scc;
use petgraph::graphmap::DiGraphMap;

use crate::uses::{self, Uses};
use crate::workspace;

/// The most files that may use each other in a circle.
const CYCLE_MAX: usize = 4;

/// The packages, by the folder of their `lib.rs`.
const PACKAGES: [&str; 15] = [
    "ports/redis/lua",
    "ports/redis",
    "ports/redis/commands",
    "clients/backup",
    "wire",
    "src",
    "actors",
    "storage",
    "clients/rust",
    "cli",
    "ports/http",
    "tests/simulator",
    "ports/dynamodb",
    "ports/dynamodb/api",
    "ports/dynamodb/items",
];

#[test]
fn no_dependency_cycle_has_more_than_four_files() {
    for package in PACKAGES {
        let arrows = arrows(package);
        let ends = |(from, to): &(PathBuf, PathBuf)| (from.clone(), to.clone());
        let arrows: Vec<_> = arrows.iter().map(ends).collect();
        let graph = DiGraphMap::<_, ()>::from_edges(arrows.iter().map(|(from, to)| (from, to)));
        for circle in tarjan_scc(&graph) {
            assert!(circle.len() <= CYCLE_MAX, "{package}: {circle:?}");
        }
    }
}

/// Each pair of files of which the first uses a name of the second, through re-exports too.
pub fn arrows(package: &str) -> BTreeSet<(PathBuf, PathBuf)> {
    let is_nested = |other: &str| other != package && Path::new(other).starts_with(package);
    let is_own = |path: &PathBuf| !PACKAGES.iter().any(|other| is_nested(other) && path.starts_with(other));
    let sources = workspace::sources().into_iter().filter(is_own);
    let files = sources.filter_map(|path| Some(path.strip_prefix(package).ok()?.to_path_buf()));
    let files = files.filter(|path| !uses::is_test(path) && !path.ends_with("main.rs"));
    let modules: BTreeMap<Vec<String>, (PathBuf, Uses)> = files
        .map(|path| {
            let text = workspace::read(Path::new(package).join(&path));
            let module = uses::module(&path);
            (module.clone(), (path, Uses::of(&text, &module)))
        })
        .collect();
    let mut arrows = BTreeSet::new();
    for (file, uses) in modules.values() {
        for path in &uses.used {
            let used = resolve(path, &modules, 0);
            arrows.extend(used.filter(|used| used != file).map(|used| (file.clone(), used)));
        }
    }
    arrows
}

/// The file in which a name is defined.
fn resolve(path: &[String], modules: &BTreeMap<Vec<String>, (PathBuf, Uses)>, depth: usize) -> Option<PathBuf> {
    let known = (0..=path.len()).rev().find(|len| modules.contains_key(&path[..*len]))?;
    let (file, uses) = &modules[&path[..known]];
    // A re-export of the wire types leaves the package.
    if path.iter().any(|name| name == "cartwheel_wire") {
        return None;
    }
    match path.get(known).and_then(|name| uses.re_exported.get(name)) {
        Some(origin) if depth < 8 => {
            let path = [origin, &path[known + 1..]].concat();
            resolve(&path, modules, depth + 1)
        }
        _ => Some(file.clone()),
    }
}
