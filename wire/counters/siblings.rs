//! The numbers of values that reads return.

use std::ops::AddAssign;

use serde::{Deserialize, Serialize};

/// Successful reads by the number of their values: a histogram.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SiblingCounters {
    /// The number of reads in each histogram bucket. A read counts in the first bucket whose bound is at least its
    /// number of values. The last bucket has no bound.
    pub reads: [u64; SiblingCounters::BOUNDS.len() + 1],
    /// The total number of values that the counted reads have returned.
    pub values: u64,
}

impl SiblingCounters {
    /// The upper bound of each histogram bucket, in values per read. A key without siblings has one value.
    pub const BOUNDS: [usize; 8] = [0, 1, 2, 4, 8, 16, 32, 64];

    /// Counts a read that returned `values` values.
    pub fn count(&mut self, values: usize) {
        let bucket = Self::BOUNDS.partition_point(|bound| *bound < values);
        self.reads[bucket] += 1;
        self.values += values as u64;
    }
}

impl AddAssign for SiblingCounters {
    fn add_assign(&mut self, other: Self) {
        let reads = self.reads.iter_mut().zip(other.reads);
        reads.for_each(|(own, other)| *own += other);
        self.values += other.values;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_read_is_counted_in_the_first_matching_bucket_of_the_sibling_histogram() {
        let mut counters = SiblingCounters::default();
        for values in [0, 1, 1, 2, 3, 4, 64, 65, 1000] {
            counters.count(values);
        }
        assert_eq!(counters.reads, [1, 2, 1, 2, 0, 0, 0, 1, 2]);
        assert_eq!(counters.values, 1140);
        counters += counters;
        assert_eq!((counters.reads[1], counters.values), (4, 2280));
    }
}
