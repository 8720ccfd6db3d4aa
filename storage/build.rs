//! Lets programs find the shared RocksDB that they were linked against.
//!
//! Cargo passes link arguments only to the package that prints them, so each package with a program runs this script.

use std::env;
use std::path::Path;

fn main() {
    println!("cargo::rerun-if-env-changed=ROCKSDB_LIB_DIR");
    println!("cargo::rerun-if-env-changed=ROCKSDB_STATIC");
    let Ok(directory) = env::var("ROCKSDB_LIB_DIR") else {
        return;
    };
    let files = ["a", "so", "dylib"].map(|kind| Path::new(&directory).join(format!("librocksdb.{kind}")));
    match files.iter().find(|file| file.exists()) {
        Some(file) => println!("cargo::rerun-if-changed={}", file.display()),
        None => println!("cargo::error=RocksDB is not in {directory}: run `make setup`"),
    }
    if env::var_os("ROCKSDB_STATIC").is_none() {
        println!("cargo::rustc-link-arg=-Wl,-rpath,{directory}");
        println!("cargo::rustc-env=CARTWHEEL_SHARED_ROCKSDB={directory}");
    }
}
