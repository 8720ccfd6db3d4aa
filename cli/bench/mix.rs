//! Operation mixes of a benchmark: puts and gets, the data types, ranges, and the YCSB workloads.

use cartwheel::bucket::{Bucket as Policy, ValueType};
use cartwheel::version::ConflictRule;

use clap::ValueEnum;
use rand::RngExt;
use rand::rngs::SmallRng;

use super::workload::OWN_BUCKET;
use crate::policy::default_policy;
use Operation::{Get, Increment, Insert, List, Modify, Put, Query, Replace, Scan, SetField, Transaction};

/// The items of one partition key, all of which a query reads.
pub const QUERY_ITEMS: u32 = 25;

/// The skew of YCSB's keys.
const YCSB_THETA: f64 = 0.99;

/// Kind of operations of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum WorkloadKind {
    /// Write the keys round-robin, each with the context of its last write
    Put,
    /// Read random keys, all written before the measurement
    Get,
    /// Half puts, half gets
    Mixed,
    /// Add one to random counters
    Counter,
    /// Set one of ten fields of random maps
    Map,
    /// Write two random keys in a transaction
    Transaction,
    /// Read the 25 items of a random partition key
    Query,
    /// Read up to 100 keys with their values in key order, from a random key on
    Scan,
}

/// A core workload of YCSB (Cooper et al., "Benchmarking Cloud Serving Systems with YCSB", SoCC 2010, table 2).
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Ycsb {
    /// Half reads, half updates
    A,
    /// 95 % reads, 5 % updates
    B,
    /// Reads only
    C,
    /// 95 % reads of the latest keys, 5 % inserts
    D,
    /// 95 % listings of up to 100 keys with their values, 5 % inserts
    E,
    /// Half reads, half read-modify-writes
    F,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operation {
    Get,
    /// Replaces a value that only this worker writes, with the context of its last write.
    Put,
    /// Replaces a value that others write too, and so first reads its context.
    Replace,
    /// Writes a new key.
    Insert,
    /// Read-modify-write.
    Modify,
    /// Lists some keys and reads them.
    List,
    /// Reads some keys of an ordered bucket with their values.
    Scan,
    Query,
    Increment,
    SetField,
    Transaction,
}

#[derive(Clone, Copy, Debug)]
pub struct Mix {
    pub name: &'static str,
    /// The percentage of each operation; the percentages add up to 100.
    shares: &'static [(Operation, u32)],
    /// Whether reads prefer the keys that were written last.
    pub reads_latest: bool,
    /// The default key skew of this mix.
    pub theta: Option<f64>,
}

impl Operation {
    pub fn name(self) -> &'static str {
        match self {
            Get => "get",
            Put | Replace => "put",
            Insert => "insert",
            Modify => "get and put",
            List | Scan => "scan",
            Query => "query",
            Increment => "increment",
            SetField => "map update",
            Transaction => "transaction",
        }
    }
}

impl Mix {
    pub fn operation(&self, random: &mut SmallRng) -> Operation {
        let mut rest: u32 = random.random_range(0..100);
        for (operation, share) in self.shares {
            match rest.checked_sub(*share) {
                None => return *operation,
                Some(less) => rest = less,
            }
        }
        self.shares[0].0
    }

    /// The policy of a bucket that the benchmark creates for this mix.
    pub fn policy(&self, name: &str) -> Policy {
        let plain = default_policy(name);
        match self.shares[0].0 {
            Increment => Policy { value_type: ValueType::Counter, ..plain },
            SetField => Policy { value_type: ValueType::Map, ..plain },
            Transaction => Policy { conflict: ConflictRule::Linearizable, ..plain },
            Query => Policy { partitioned: true, ..plain },
            Scan => Policy { ordered: true, ..plain },
            Get | Put | Replace | Insert | Modify | List => plain,
        }
    }

    /// The bucket in which the keys of this mix are kept.
    pub fn own_bucket(&self) -> String {
        let is_plain = self.policy(OWN_BUCKET) == default_policy(OWN_BUCKET);
        if is_plain { OWN_BUCKET.to_owned() } else { format!("{OWN_BUCKET}-{}", self.name) }
    }

    /// The keys that share a partition key, if they have one.
    pub fn group_len(&self) -> Option<u64> {
        self.has(&[Query]).then_some(QUERY_ITEMS.into())
    }

    pub fn has(&self, wanted: &[Operation]) -> bool {
        self.shares.iter().any(|(operation, _)| wanted.contains(operation))
    }
}

impl From<WorkloadKind> for Mix {
    fn from(kind: WorkloadKind) -> Self {
        let (name, shares): (_, &[_]) = match kind {
            WorkloadKind::Put => ("put", &[(Put, 100)]),
            WorkloadKind::Get => ("get", &[(Get, 100)]),
            WorkloadKind::Mixed => ("mixed", &[(Put, 50), (Get, 50)]),
            WorkloadKind::Counter => ("counter", &[(Increment, 100)]),
            WorkloadKind::Map => ("map", &[(SetField, 100)]),
            WorkloadKind::Transaction => ("transaction", &[(Transaction, 100)]),
            WorkloadKind::Query => ("query", &[(Query, 100)]),
            WorkloadKind::Scan => ("scan", &[(Scan, 100)]),
        };
        Self { name, shares, reads_latest: false, theta: None }
    }
}

impl From<Ycsb> for Mix {
    fn from(workload: Ycsb) -> Self {
        let (name, shares): (_, &[_]) = match workload {
            Ycsb::A => ("ycsb a", &[(Get, 50), (Replace, 50)]),
            Ycsb::B => ("ycsb b", &[(Get, 95), (Replace, 5)]),
            Ycsb::C => ("ycsb c", &[(Get, 100)]),
            Ycsb::D => ("ycsb d", &[(Get, 95), (Insert, 5)]),
            Ycsb::E => ("ycsb e", &[(List, 95), (Insert, 5)]),
            Ycsb::F => ("ycsb f", &[(Get, 50), (Modify, 50)]),
        };
        Self { name, shares, reads_latest: workload == Ycsb::D, theta: Some(YCSB_THETA) }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use rand::SeedableRng;

    use super::*;

    #[test]
    fn operations_have_their_shares() {
        let mut random = SmallRng::seed_from_u64(1);
        let mix = Mix::from(Ycsb::B);
        let mut counts = BTreeMap::new();
        for _ in 0..10_000 {
            *counts.entry(mix.operation(&mut random)).or_insert(0) += 1;
        }
        assert_eq!(counts.values().sum::<i32>(), 10_000);
        assert!((400..600).contains(&counts[&Replace]), "{counts:?}");
    }

    #[test]
    fn the_shares_of_every_mix_are_a_hundred() {
        let plain = WorkloadKind::value_variants().iter().copied().map(Mix::from);
        let ycsb = Ycsb::value_variants().iter().copied().map(Mix::from);
        for mix in plain.chain(ycsb) {
            let sum: u32 = mix.shares.iter().map(|(_, share)| share).sum();
            assert_eq!(sum, 100, "{}", mix.name);
        }
    }
}
