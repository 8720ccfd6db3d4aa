//! Simulation and core never see RocksDB: neither in their build time nor in their behaviour.
//! The proof is `Cargo.lock`, which lists what any feature and any platform may bring.

use std::collections::{BTreeMap, BTreeSet};

use crate::workspace;

/// The packages of `make test-fast`.
const WITHOUT_ROCKSDB: [&str; 17] = [
    "cartwheel",
    "cartwheel-wire",
    "cartwheel-actors",
    "cartwheel-backup",
    "cartwheel-client",
    "cartwheel-dynamodb",
    "cartwheel-dynamodb-api",
    "cartwheel-items",
    "cartwheel-memory-store",
    "cartwheel-redis",
    "cartwheel-simulation",
    "cartwheel-tests",
    "cartwheel-index",
    "cartwheel-counter",
    "cartwheel-tally",
    "cartwheel-aggregate",
    "cartwheel-outbox",
];
/// The package that exists to see it: the check of the check.
const WITH_ROCKSDB: &str = "cartwheel-storage";
const FORBIDDEN: [&str; 3] = ["rocksdb", "librocksdb-sys", WITH_ROCKSDB];

#[test]
fn core_shell_and_simulation_never_see_rocksdb() {
    for package in WITHOUT_ROCKSDB {
        let tree = tree(package);
        let seen: Vec<_> = tree.iter().filter(|name| is_forbidden(name)).collect();
        assert!(seen.is_empty(), "{package} sees {seen:?}: run `cargo tree -p {package} -i {}`", seen[0]);
    }
}

#[test]
fn cargo_tree_detects_a_dependency_on_rocksdb() {
    let seen = tree(WITH_ROCKSDB);
    for name in FORBIDDEN {
        assert!(seen.contains(name), "{name} is not in the tree of {WITH_ROCKSDB}");
    }
}

#[test]
fn the_fast_tests_are_exactly_these_packages() {
    let makefile = workspace::read("Makefile");
    let line = makefile.lines().find_map(|line| line.strip_prefix("FAST := ")).expect("a FAST list");
    let packages: Vec<_> = line.split_whitespace().filter(|word| *word != "-p").collect();
    assert_eq!(packages, WITHOUT_ROCKSDB);
}

fn is_forbidden(name: &str) -> bool {
    FORBIDDEN.contains(&name)
}

/// The names of all packages that `package` may be built and tested with, on any platform and with
/// any feature: the closure over `Cargo.lock`, which needs neither cargo nor downloaded crates.
fn tree(package: &str) -> BTreeSet<String> {
    let lock = workspace::read("Cargo.lock").parse().expect("Cargo.lock is TOML");
    closure(&edges(&lock), package)
}

/// Package name to the names that it depends on; several versions of one name count as one.
fn edges(lock: &toml::Table) -> BTreeMap<&str, BTreeSet<&str>> {
    let mut edges = BTreeMap::<_, BTreeSet<_>>::new();
    for package in lock["package"].as_array().expect("a list of packages") {
        let name = package["name"].as_str().expect("a name");
        let dependencies = package.get("dependencies").and_then(toml::Value::as_array);
        let names = dependencies.into_iter().flatten().filter_map(|entry| {
            // An ambiguous name is followed by its version.
            entry.as_str()?.split_whitespace().next()
        });
        edges.entry(name).or_default().extend(names);
    }
    edges
}

fn closure(edges: &BTreeMap<&str, BTreeSet<&str>>, package: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    let mut open = vec![package];
    while let Some(name) = open.pop() {
        if found.insert(name.to_owned()) {
            open.extend(edges.get(name).unwrap_or_else(|| panic!("{name} is not in Cargo.lock")));
        }
    }
    found
}
