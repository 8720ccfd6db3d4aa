//! Operation mixes of a benchmark: put, get, mixed, and the YCSB workloads.

use clap::ValueEnum;
use rand::RngExt;
use rand::rngs::SmallRng;

use Operation::{Get, Insert, Modify, Put, Scan};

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
    /// Replaces a value.
    Put,
    /// Writes a new key.
    Insert,
    /// Read-modify-write.
    Modify,
    /// Lists some keys and reads them.
    Scan,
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
            Put => "put",
            Insert => "insert",
            Modify => "get and put",
            Scan => "scan",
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
        };
        Self { name, shares, reads_latest: false, theta: None }
    }
}

impl From<Ycsb> for Mix {
    fn from(workload: Ycsb) -> Self {
        let (name, shares): (_, &[_]) = match workload {
            Ycsb::A => ("ycsb a", &[(Get, 50), (Put, 50)]),
            Ycsb::B => ("ycsb b", &[(Get, 95), (Put, 5)]),
            Ycsb::C => ("ycsb c", &[(Get, 100)]),
            Ycsb::D => ("ycsb d", &[(Get, 95), (Insert, 5)]),
            Ycsb::E => ("ycsb e", &[(Scan, 95), (Insert, 5)]),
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
        assert!((400..600).contains(&counts[&Put]), "{counts:?}");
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
