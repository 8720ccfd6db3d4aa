//! The file with the ids of the running nodes. `dev add` and `dev remove` edit the file, and `dev` polls it.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use super::ClusterFileError;
use crate::files;

const FILE: &str = "nodes";

/// The file with the ids of the running nodes. If the file is missing, the founding nodes run.
pub struct Roster {
    path: PathBuf,
    founding: u8,
}

impl Roster {
    /// The roster of a data directory whose cluster was created with `founding` nodes.
    pub fn of(data: &Path, founding: u8) -> Self {
        let path = data.join(FILE);
        Self { path, founding }
    }

    pub fn read(&self) -> Result<BTreeSet<u8>, ClusterFileError> {
        let path = || self.path.clone();
        match std::fs::read_to_string(&self.path) {
            Ok(text) => parse(&text).ok_or_else(|| ClusterFileError::Roster { path: path(), text }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok((1..=self.founding).collect()),
            Err(cause) => Err(ClusterFileError::Io { path: path(), cause }),
        }
    }

    pub fn write(&self, nodes: &BTreeSet<u8>) -> Result<(), ClusterFileError> {
        let written = files::replace(&self.path, &as_text(nodes));
        written.map_err(|cause| ClusterFileError::Io { path: self.path.clone(), cause })
    }
}

pub fn as_text(nodes: &BTreeSet<u8>) -> String {
    let ids: Vec<String> = nodes.iter().map(u8::to_string).collect();
    ids.join(",")
}

fn parse(text: &str) -> Option<BTreeSet<u8>> {
    let ids = text.trim().split(',').map(|id| id.trim().parse().ok());
    ids.collect::<Option<BTreeSet<u8>>>().filter(|ids| !ids.contains(&0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_roster_begins_with_the_founding_nodes() {
        let data = tempfile::tempdir().unwrap();
        let roster = Roster::of(data.path(), 3);
        assert_eq!(roster.read().unwrap(), BTreeSet::from([1, 2, 3]));
        let grown = BTreeSet::from([2, 3, 4]);
        roster.write(&grown).unwrap();
        assert_eq!(roster.read().unwrap(), grown);
    }

    #[test]
    fn a_damaged_roster_is_an_error() {
        let data = tempfile::tempdir().unwrap();
        for damaged in ["", "0", "1,x", "1;2"] {
            std::fs::write(data.path().join(FILE), damaged).unwrap();
            let error = Roster::of(data.path(), 3).read().unwrap_err().to_string();
            assert!(error.contains("expected ids like 1,2,4"), "{error}");
        }
    }
}
