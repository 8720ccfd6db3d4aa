//! Single bits that a disk flips in the files of a store.

use std::fmt;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

/// A kind of file. Each gets as many flips as the others, however small its files are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Table,
    Log,
    Manifest,
}

/// In turn: a damaged manifest costs the whole store, and a new one has tables only after its next start.
const KINDS: [Kind; 3] = [Kind::Log, Kind::Table, Kind::Manifest];

/// A bit that was flipped.
#[derive(Debug)]
pub struct Flip {
    pub kind: Kind,
    file: PathBuf,
    at: u64,
    bit: u8,
}

impl Kind {
    fn is_of(self, name: &str) -> bool {
        match self {
            Self::Table => name.ends_with(".sst"),
            Self::Log => name.ends_with(".log"),
            Self::Manifest => name.starts_with("MANIFEST-"),
        }
    }
}

impl Flip {
    /// Flips a bit of a store's directory; its number alone decides which one. Nothing if there is no such file with
    /// content, or if it has gone meanwhile.
    pub fn strike(number: usize, directory: &Path) -> Option<Self> {
        let mut dice = StdRng::seed_from_u64(number as u64);
        let kind = KINDS[number % KINDS.len()];
        let entries = fs::read_dir(directory).unwrap().flatten();
        let of_kind = entries.filter(|entry| kind.is_of(&entry.file_name().to_string_lossy()));
        let mut files: Vec<PathBuf> = of_kind.map(|entry| entry.path()).collect();
        files.retain(|file| file.metadata().is_ok_and(|file| file.len() > 0));
        files.sort();
        let file = files.choose(&mut dice)?.clone();
        let flip =
            Self { at: dice.random_range(0..file.metadata().ok()?.len()), bit: dice.random_range(0..8), kind, file };
        flip.apply().ok()?;
        Some(flip)
    }

    fn apply(&self) -> std::io::Result<()> {
        let file = File::options().read(true).write(true).open(&self.file)?;
        let mut byte = [0];
        file.read_exact_at(&mut byte, self.at)?;
        byte[0] ^= 1 << self.bit;
        file.write_all_at(&byte, self.at)
    }
}

impl fmt::Display for Flip {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { file, at, bit, .. } = self;
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        write!(to, "bit {bit} of byte {at} of {name}")
    }
}
