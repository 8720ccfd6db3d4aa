//! Single bits that a disk flips in any file of a store: no flip shows another value, or hides one in silence.

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use cartwheel::store::{Completion, Durability, Family};
use cartwheel_storage::RocksStore;
use tempfile::TempDir;

use crate::contract::{Shard, key};
use crate::rocks::{Rocks, copy_files, options};

/// Half of them in tables, half in the log.
const WRITES: u64 = 120;

/// Flips, spread over all files and their bytes.
const FLIPS: usize = 240;

/// What became of a flip.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    /// Every value is read.
    Harmless,
    /// Some reads fail with an error; a replica repairs these records from its peers.
    ReadsFail,
    /// The store does not open, and says why.
    Refused,
}

#[test]
fn no_flipped_bit_silently_changes_or_hides_a_value() {
    let original = written();
    let files = files(original.path());
    let mut outcomes = BTreeMap::new();
    for flip in 0..FLIPS {
        let file = &files[flip % files.len()];
        let damaged = TempDir::new().unwrap();
        copy_files(original.path(), damaged.path());
        flip_bit(&damaged.path().join(file), flip);
        let outcome = outcome_of(damaged.path(), file, flip);
        *outcomes.entry(outcome).or_insert(0) += 1;
    }
    println!("{outcomes:?} of {files:?}");
    assert_eq!(outcomes.len(), 3, "{outcomes:?}");
}

/// The directory of a killed process, with tables and a log.
fn written() -> TempDir {
    let (own, copy) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    drop(write(own.path(), 0..WRITES / 2));
    // Opening writes the records of the log into a table.
    let running = write(own.path(), WRITES / 2..WRITES);
    copy_files(own.path(), copy.path());
    drop(running);
    copy
}

fn write(directory: &Path, numbers: Range<u64>) -> Rocks {
    let rocks = Rocks::at(directory);
    let shard = Shard::attach(&rocks, 0, 1);
    for number in numbers {
        let ticket = shard.put(&key(number), &value(number), Durability::Synced);
        shard.wait_for_ticket(ticket);
    }
    drop(shard);
    rocks
}

fn value(number: u64) -> Vec<u8> {
    (0..400_u64).map(|at| (((at + number) * 167) >> 3) as u8).collect()
}

/// The files with content, but for RocksDB's own log of events.
fn files(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).unwrap().map(Result::unwrap);
    let with_content = entries.filter(|entry| entry.metadata().unwrap().len() > 0);
    let names = with_content.map(|entry| PathBuf::from(entry.file_name()));
    let mut names: Vec<_> = names.filter(|name| !name.starts_with("LOG")).collect();
    names.sort();
    names
}

fn flip_bit(file: &Path, flip: usize) {
    let mut bytes = fs::read(file).unwrap();
    // A stride without a common factor with the usual lengths.
    let at = flip * 7919 % bytes.len();
    bytes[at] ^= 1 << (flip % 8);
    fs::write(file, bytes).unwrap();
}

fn outcome_of(directory: &Path, file: &Path, flip: usize) -> Outcome {
    let store = match RocksStore::open(options(directory)) {
        Ok(store) => store,
        Err(error) => {
            assert!(!error.to_string().is_empty());
            return Outcome::Refused;
        }
    };
    drop(store);
    let rocks = Rocks::at(directory);
    let shard = Shard::attach(&rocks, 0, 1);
    let mut outcome = Outcome::Harmless;
    for number in 0..WRITES {
        let ticket = shard.start_load(Family::Objects, &key(number));
        let Completion::Loaded { value: found, .. } = shard.wait_for_ticket(ticket) else {
            panic!("a load has another completion");
        };
        match found {
            Ok(Some(found)) if found == value(number) => {}
            Ok(other) => panic!("flip {flip} of {}: {number} is {other:?}", file.display()),
            Err(_) => outcome = Outcome::ReadsFail,
        }
    }
    outcome
}
