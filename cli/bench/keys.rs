//! Keys of a benchmark run: each worker writes only its own share of the keys, but reads any key.
//!
//! Each key has one writer, which passes the context of its last write, so the benchmark measures overwrites and not
//! growing siblings. Only YCSB and the data types write any key. Key names begin with the run's number, so a run reads
//! no values of an earlier run unless `--names` is given.

use rand::SeedableRng;
use rand::rngs::SmallRng;

use super::draw::Draw;

#[derive(Clone)]
pub struct KeySpace {
    prefix: String,
    /// Distinguishes the keys that this run inserts from those of other runs with the same prefix.
    run: u32,
    count: u64,
    theta: Option<f64>,
    draw: Draw,
    /// The keys that share a partition key, if they have one.
    group_len: Option<u64>,
}

/// The keys that one worker writes: key number modulo the number of workers equals the worker's number.
pub struct OwnKeys {
    first: u64,
    step: u64,
    /// Number of keys at the start of the run.
    count: u64,
    next: u64,
    /// Number of keys inserted by this run.
    added: u64,
    draw: Draw,
    /// Whether writes pick random keys instead of cycling through the keys in order.
    is_skewed: bool,
}

impl KeySpace {
    /// Creates `count` keys (at least one) with this prefix. With a theta, low-numbered keys are used more often.
    pub fn new(prefix: String, count: u64, theta: Option<f64>) -> Self {
        let count = count.max(1);
        Self { prefix, run: rand::random(), count, theta, draw: Draw::new(count, theta), group_len: None }
    }

    pub fn in_groups(self, group_len: Option<u64>) -> Self {
        Self { group_len, ..self }
    }

    /// The partition key of a key, and the number of keys that have it.
    pub fn group_of(&self, number: u64) -> (String, u64) {
        let len = self.group_len.unwrap_or(1);
        let first = number - number % len;
        (format!("{}{first:010}", self.prefix), len.min(self.count - first))
    }

    /// A random key other than `first`, unless that is the only one.
    pub fn other(&self, first: u64, random: &mut SmallRng) -> u64 {
        let second = self.any(random);
        if second == first { (first + 1) % self.count } else { second }
    }

    pub fn prefix(&self) -> &str {
        &self.prefix
    }

    pub fn name(&self, number: u64) -> String {
        if self.group_len.is_some() {
            return format!("{}/{number:010}", self.group_of(number).0);
        }
        let Self { prefix, run, .. } = self;
        if number < self.count { format!("{prefix}{number:010}") } else { format!("{prefix}{run:08x}-{number:010}") }
    }

    /// A worker's random source. It differs per run, or a run that reuses keys would read only cached keys.
    pub fn random(&self, worker: u64) -> SmallRng {
        SmallRng::seed_from_u64(u64::from(self.run) << 32 ^ worker)
    }

    pub fn any(&self, random: &mut SmallRng) -> u64 {
        self.draw.next(random)
    }

    /// The keys that one worker writes. There must not be more workers than keys.
    pub fn share(&self, worker: u64, workers: u64) -> OwnKeys {
        let count = (self.count - worker).div_ceil(workers);
        OwnKeys {
            first: worker,
            step: workers,
            count,
            next: 0,
            added: 0,
            draw: Draw::new(count, self.theta),
            is_skewed: self.theta.is_some(),
        }
    }
}

impl OwnKeys {
    pub fn first(&self) -> u64 {
        self.first
    }

    pub fn count(&self) -> u64 {
        self.count
    }

    /// Returns the next key in round-robin order, as its index in this worker's share and its number among all keys.
    pub fn next(&mut self) -> (usize, u64) {
        let place = self.next;
        self.next = (self.next + 1) % self.count;
        self.at(place)
    }

    /// The next key to write: round-robin, or random if keys are skewed.
    pub fn write_next(&mut self, random: &mut SmallRng) -> (usize, u64) {
        if self.is_skewed { self.at(self.draw.next(random)) } else { self.next() }
    }

    pub fn last(&self) -> u64 {
        self.at(self.count + self.added - 1).1
    }

    /// The number of the next key to insert, which is higher than all existing key numbers of this worker.
    pub fn fresh(&self) -> u64 {
        self.at(self.count + self.added).1
    }

    /// Adds the [`fresh`](Self::fresh) key to this worker's keys, after the key was written.
    pub fn add(&mut self) {
        self.added += 1;
    }

    /// A recently inserted key. With a skew, newer keys are picked more often.
    pub fn latest(&self, random: &mut SmallRng) -> u64 {
        self.at(self.count + self.added - 1 - self.draw.next(random)).1
    }

    /// The key at `place`, as its index in this worker's share and its number among all keys.
    fn at(&self, place: u64) -> (usize, u64) {
        let index = usize::try_from(place).unwrap_or(usize::MAX);
        (index, self.first + place * self.step)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_key_is_written_by_exactly_one_worker() {
        for (keys, workers) in [(100, 7), (7, 7), (8, 7), (1, 1)] {
            let space = KeySpace::new("k".to_owned(), keys, None);
            let mut seen = BTreeSet::new();
            for worker in 0..workers {
                let mut own = space.share(worker, workers);
                for _ in 0..own.count() {
                    assert!(seen.insert(own.next().1), "{keys} {workers}");
                }
            }
            assert_eq!(seen, (0..keys).collect());
        }
    }

    #[test]
    fn a_worker_returns_to_its_first_key_after_the_last() {
        let mut own = KeySpace::new("k".to_owned(), 5, None).share(1, 2);
        let turns: Vec<_> = (0..3).map(|_| own.next()).collect();
        assert_eq!(turns, [(0, 1), (1, 3), (0, 1)]);
    }

    #[test]
    fn skewed_writes_stay_within_a_share_and_favour_its_first_keys() {
        let mut own = KeySpace::new("k".to_owned(), 100, Some(1.0)).share(3, 10);
        let mut random = SmallRng::seed_from_u64(0);
        let mut firsts = 0;
        for _ in 0..1000 {
            let (place, number) = own.write_next(&mut random);
            assert!(place < 10 && number == 3 + 10 * place as u64);
            firsts += u32::from(place == 0);
        }
        assert!(firsts > 200, "{firsts} of 1000, where a tenth is 100");
    }

    #[test]
    fn new_keys_belong_to_the_share_and_are_the_latest() {
        let mut own = KeySpace::new("k".to_owned(), 20, Some(3.0)).share(1, 2);
        assert_eq!((own.last(), own.fresh()), (19, 21));
        own.add();
        assert_eq!((own.last(), own.fresh()), (21, 23));
        let mut random = SmallRng::seed_from_u64(0);
        let latest = (0..100).filter(|_| own.latest(&mut random) == 21);
        assert!(latest.count() > 50);
    }

    #[test]
    fn reads_reach_every_key_and_no_other() {
        let space = KeySpace::new("k".to_owned(), 8, None);
        let mut random = SmallRng::seed_from_u64(0);
        let seen: BTreeSet<_> = (0..1000).map(|_| space.any(&mut random)).collect();
        assert_eq!(seen, (0..8).collect());
    }

    #[test]
    fn two_runs_with_the_same_names_read_other_keys() {
        let first_keys = || {
            let space = KeySpace::new("k".to_owned(), 1_000_000, None);
            let mut random = space.random(0);
            [(); 4].map(|()| space.any(&mut random))
        };
        assert_ne!(first_keys(), first_keys());
    }
}
