//! Keyspaces: groups of buckets with one replication, as in Cassandra (REPLICATION.md, "Keyspaces").

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::limits::{N_MAX, ZONE_LEN_MAX};

/// The number of a keyspace, which is part of the stored key of each of its records.
///
/// The number modulo 16 is the replication factor that the keyspace has until a layout changes it. The keyspaces 1 to 15
/// are shared by all buckets that were created with that n, and the keyspaces from 17 on were each asked for by a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct Keyspace(pub u8);

const NUMBERS_PER_N: u8 = N_MAX + 1;

impl Keyspace {
    /// In the policy of a new bucket, asks for a keyspace that no other bucket has.
    pub const OWN: Self = Self(0);

    /// The replication factor before any change.
    pub fn initial_n(self) -> u8 {
        self.0 % NUMBERS_PER_N
    }

    /// Whether a keyspace may have this number. The number 255 ends the range of a partition's stored keys.
    pub fn is_valid(self) -> bool {
        self.initial_n() > 0 && self.0 < u8::MAX
    }

    /// The keyspaces that a bucket with this n may get for itself alone. There are 15 of them, or 14 for n = 15.
    pub fn unshared(n: u8) -> impl Iterator<Item = Self> {
        let numbers = (1..NUMBERS_PER_N).map(move |index| Self(index * NUMBERS_PER_N + n % NUMBERS_PER_N));
        numbers.filter(|keyspace| keyspace.is_valid())
    }

    /// Whether buckets join this keyspace by their n.
    pub fn is_shared(self) -> bool {
        self.0 < NUMBERS_PER_N
    }

    /// The value for an optional `keyspace` field beside `n`: `None` if the keyspace's number is `n`, the default.
    pub fn unless_named_by(self, n: u8) -> Option<Self> {
        if self.0 == n { None } else { Some(self) }
    }
}

impl fmt::Display for Keyspace {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(out)
    }
}

/// The replicas of each key of a keyspace, written as `3` or `dc1=3,dc2=3`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum Replication {
    /// This many replicas, spread over as many zones as possible.
    Total(u8),
    /// This many replicas in each named zone, and none in other zones, as with Cassandra's `NetworkTopologyStrategy`.
    ByZone(BTreeMap<String, u8>),
}

/// Why a replication is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReplicationError {
    #[error("{0:?} is no replication: give a number, such as 3, or a number for each zone, such as dc1=3,dc2=3")]
    Syntax(String),
    #[error("the zone {0:?} is named twice: give each zone one number")]
    RepeatedZone(String),
    #[error("a zone name must have 1 to {ZONE_LEN_MAX} bytes, not {0}")]
    ZoneLength(usize),
    #[error("the zone {0:?} has 0 replicas: leave the zone out instead")]
    EmptyZone(String),
    #[error("a key must have 1 to {N_MAX} replicas in all, not {0}")]
    Total(usize),
}

impl Replication {
    /// The replication factor: the replicas of all zones together.
    pub fn n(&self) -> u8 {
        u8::try_from(self.total()).unwrap_or(u8::MAX)
    }

    fn total(&self) -> usize {
        match self {
            Self::Total(n) => usize::from(*n),
            Self::ByZone(zones) => zones.values().copied().map(usize::from).sum(),
        }
    }

    /// Checks the numbers and the zone names against their limits.
    pub fn check(&self) -> Result<(), ReplicationError> {
        if let Self::ByZone(zones) = self {
            for (zone, replicas) in zones {
                if !(1..=ZONE_LEN_MAX).contains(&zone.len()) {
                    return Err(ReplicationError::ZoneLength(zone.len()));
                }
                if *replicas == 0 {
                    return Err(ReplicationError::EmptyZone(zone.clone()));
                }
            }
        }
        if !(1..=N_MAX).contains(&self.n()) {
            return Err(ReplicationError::Total(self.total()));
        }
        Ok(())
    }
}

impl fmt::Display for Replication {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Total(n) => n.fmt(out),
            Self::ByZone(zones) => {
                let parts = Vec::from_iter(zones.iter().map(|(zone, replicas)| format!("{zone}={replicas}")));
                out.pad(&parts.join(","))
            }
        }
    }
}

impl FromStr for Replication {
    type Err = ReplicationError;

    fn from_str(text: &str) -> Result<Self, ReplicationError> {
        let syntax = || ReplicationError::Syntax(text.to_owned());
        let replication = if text.contains('=') {
            let mut zones = BTreeMap::new();
            for part in text.split(',') {
                let (zone, replicas) = part.trim().rsplit_once('=').ok_or_else(syntax)?;
                if zones.insert(zone.to_owned(), replicas.parse().map_err(|_| syntax())?).is_some() {
                    return Err(ReplicationError::RepeatedZone(zone.to_owned()));
                }
            }
            Self::ByZone(zones)
        } else {
            Self::Total(text.parse().map_err(|_| syntax())?)
        };
        replication.check()?;
        Ok(replication)
    }
}

/// A keyspace with its replication.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct KeyspaceReplication {
    pub keyspace: Keyspace,
    pub replication: Replication,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::{decode_value, encode};

    #[test]
    fn a_replication_is_parsed_as_it_is_shown() {
        for (text, n) in [("3", 3), ("dc1=3", 3), ("dc1=3,dc2=2", 5)] {
            let replication: Replication = text.parse().unwrap();
            assert_eq!((replication.to_string().as_str(), replication.n()), (text, n));
            assert_eq!(decode_value(&encode(&replication)), Ok(replication));
        }
    }

    #[test]
    fn an_invalid_replication_is_refused_with_its_fault() {
        use ReplicationError::*;
        for (text, error) in [
            ("", Syntax(String::new())),
            ("a=3,b", Syntax("a=3,b".to_owned())),
            ("a=1,a=2", RepeatedZone("a".to_owned())),
            ("=3", ZoneLength(0)),
            ("a=3,b=0", EmptyZone("b".to_owned())),
            ("0", Total(0)),
            ("a=200,b=200", Total(400)),
        ] {
            assert_eq!(text.parse::<Replication>(), Err(error));
        }
    }

    #[test]
    fn an_unshared_keyspace_begins_with_the_n_of_its_bucket() {
        for n in 1..=N_MAX {
            assert!(Keyspace::unshared(n).all(|keyspace| keyspace.initial_n() == n && keyspace.0 > N_MAX));
        }
    }
}
