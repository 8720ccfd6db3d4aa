#!/usr/bin/env bash
# walkdir 3.1.2: the text of an error no longer says what went wrong.
#
# One would expect: as in walkdir 2, an error prints the path and the cause, such as "No such file or directory" or
# "Permission denied". Code that prints it compiles unchanged, and the release notes of 3.0.0 name no such change.
#
# What happens: the text is the path and "i/o error for operation", also after the conversion into `io::Error`. The
# cause is only in `source()` and `io_error()`.
#
# Why it matters here: `import` and `backup` walk directories, and print these errors to an operator, who could no
# longer tell a mistyped path from a missing permission or a failing disk. `cli/walk_error.rs` adds the cause.
#
# Needs cargo and some seconds. Nothing of this project is used. Fails if the behaviour has changed.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
mkdir src

cat > Cargo.toml <<'TOML'
[package]
name = "walk-errors"
version = "0.0.0"
edition = "2024"

[dependencies]
old = { package = "walkdir", version = "=2.5.1" }
new = { package = "walkdir", version = "=3.1.2" }

[workspace]
TOML

cat > src/main.rs <<'RUST'
fn main() {
    let old = old::WalkDir::new("absent").into_iter().next().unwrap().unwrap_err().to_string();
    let error = new::WalkDir::new("absent").into_iter().next().unwrap().unwrap_err();
    let (new, cause) = (error.to_string(), error.io_error().unwrap().to_string());
    let converted = std::io::Error::from(error).to_string();
    println!("walkdir 2.5.1: {old}\nwalkdir 3.1.2: {new}\nwalkdir 3.1.2, as io::Error: {converted}");
    assert!(old.contains(&cause) && !new.contains(&cause) && !converted.contains(&cause), "the behaviour has changed");
}
RUST

cargo run --quiet
