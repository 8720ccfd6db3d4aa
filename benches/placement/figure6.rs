//! Figure 6 of the paper: how many nodes are out of balance, which is over 15 % from the mean load. The paper
//! has 20 % of them at an eighth of its peak and 10 % near the peak, and says why: at low load fewer keys are
//! popular. Its traffic is not known, so this has keys of three skews.

use cartwheel::ring::layout::claim::ClaimError;

use crate::random::Random;
use crate::strategies::{self, OWNERS, Range};

const NODES: usize = 9;
const PARTITIONS: usize = 256;

/// The tokens of each node in the paper's strategy 1: about as many ranges as there are partitions.
const TOKENS: usize = PARTITIONS / NODES;

/// Half an hour each, as in the figure; other keys are popular in each.
const WINDOWS: u64 = 480;

/// How far from the mean a node is out of balance.
const BAND: f64 = 0.15;

/// The keys that are asked for in a window, at an eighth of the peak and at the peak.
const KEYS: [usize; 2] = [125_000, 1_000_000];

/// The most popular keys, which are placed one by one. The load of the others evens out.
const POPULAR: usize = 5_000;

/// The key of rank k is asked for 1 / k^skew as often as the first.
const SKEWS: [f64; 3] = [0.8, 0.9, 0.99];

/// The part of the nodes that are out of balance, at low and at high load.
pub struct Row {
    pub skew: f64,
    pub strategy_1: [f64; 2],
    pub claim: [f64; 2],
}

pub fn rows() -> Result<Vec<Row>, ClaimError> {
    let claimed = strategies::claimed(NODES, PARTITIONS)?;
    let row = |skew| Row {
        skew,
        strategy_1: KEYS.map(|keys| {
            out_of_balance(keys, skew, |random, loads| {
                let ranges = strategies::random_tokens(NODES, TOKENS, random);
                load(&ranges, loads, random)
            })
        }),
        claim: KEYS.map(|keys| out_of_balance(keys, skew, |random, loads| load(&claimed, loads, random))),
    };
    Ok(SKEWS.into_iter().map(row).collect())
}

/// The mean over all windows.
fn out_of_balance(keys: usize, skew: f64, load: impl Fn(&mut Random, &[f64]) -> Vec<f64>) -> f64 {
    let weights: Vec<_> = (1..=keys).map(|rank| (rank as f64).powf(-skew)).collect();
    let sum: f64 = weights.iter().sum();
    let popular: Vec<_> = weights[..POPULAR].iter().map(|weight| weight / sum).collect();
    let mean = OWNERS as f64 / NODES as f64;
    let window = |seed| {
        let loads = load(&mut Random(seed), &popular);
        let is_out = |load: &&f64| (**load / mean - 1.0).abs() > BAND;
        loads.iter().filter(is_out).count()
    };
    (0..WINDOWS).map(window).sum::<usize>() as f64 / (WINDOWS as usize * NODES) as f64
}

/// The part of all requests that each node gets, with the popular keys at random places.
fn load(ranges: &[Range], popular: &[f64], random: &mut Random) -> Vec<f64> {
    let others = 1.0 - popular.iter().sum::<f64>();
    let mut loads = strategies::loads(NODES, ranges);
    loads.iter_mut().for_each(|load| *load *= others);
    for part in popular {
        let hash = random.place();
        let range = ranges.partition_point(|range| range.end <= hash);
        ranges[range].owners.iter().for_each(|owner| loads[*owner] += part);
    }
    loads
}
