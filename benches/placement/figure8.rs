//! Figure 8 of the paper: how evenly 30 nodes are loaded, by the size of the membership data that every node
//! has to know. All keys are asked for alike, so that only the placement counts.

use cartwheel::ring::layout::claim::ClaimError;

use crate::random::Random;
use crate::strategies::{self, OWNERS, Range};

const NODES: usize = 30;

/// The equal ranges of strategy 2. The paper only says that there are many; its points fit this number.
const RANGES: usize = 1024;

/// Random layouts for each point, of which the mean counts.
const RUNS: u64 = 40;

/// How far our points may be from the paper's.
const TOLERANCE: f64 = 0.02;

/// The least efficiency of the claim.
const CLAIM_MIN: f64 = 0.99;

/// The tokens of each node. The size is that of all tokens; the paper's axis has no unit.
const TOKENS: [usize; 10] = [2, 4, 8, 16, 32, 64, 128, 256, 512, 1024];

/// The points of the paper, read off its drawing.
const PAPER: [[f64; 10]; 3] = [
    [0.52, 0.61, 0.69, 0.76, 0.82, 0.87, 0.91, 0.93, 0.95, 0.96],
    [0.53, 0.61, 0.70, 0.76, 0.82, 0.85, 0.88, 0.87, 0.85, 0.84],
    [0.86, 0.87, 0.90, 0.92, 0.94, 0.96, 0.97, 0.98, 0.98, 0.99],
];

/// One curve: the mean load of a node by that of the busiest, for each size.
pub struct Curve {
    pub name: &'static str,
    pub points: Vec<f64>,
    /// What the paper has.
    pub paper: Option<[f64; 10]>,
}

impl Curve {
    /// Whether every point is where it should be.
    pub fn holds(&self) -> bool {
        let Some(paper) = self.paper else {
            return self.points.iter().all(|point| *point >= CLAIM_MIN);
        };
        let mut pairs = self.points.iter().zip(paper);
        pairs.all(|(point, paper)| (point - paper).abs() <= TOLERANCE)
    }
}

/// The sizes of the membership data.
pub fn sizes() -> impl Iterator<Item = usize> {
    TOKENS.into_iter().map(|tokens| NODES * tokens)
}

/// The paper's three strategies, and the claim. The claim names all owners of a partition, where strategy 3
/// names one: it gets a third of the partitions, so that the sizes are equal.
pub fn curves() -> Result<Vec<Curve>, ClaimError> {
    let claimed = |size| Ok(efficiency(&strategies::claimed(NODES, size / OWNERS)?));
    Ok(vec![
        curve("strategy 1", PAPER[0], |tokens, random| strategies::random_tokens(NODES, tokens, random)),
        curve("strategy 2", PAPER[1], |tokens, random| strategies::equal_ranges(NODES, tokens, RANGES, random)),
        curve("strategy 3", PAPER[2], |tokens, random| strategies::equal_shares(NODES, tokens, random)),
        Curve { name: "the claim", points: sizes().map(claimed).collect::<Result<_, _>>()?, paper: None },
    ])
}

/// The same for clusters as they are: their partitions are a power of two, which 30 nodes can't share evenly.
pub fn powers_of_two() -> Result<Vec<(usize, f64)>, ClaimError> {
    let point = |bits| {
        let partitions = 1_usize << bits;
        let ranges = strategies::claimed(NODES, partitions)?;
        Ok((partitions, efficiency(&ranges)))
    };
    (6..=12).step_by(2).map(point).collect()
}

fn curve(name: &'static str, paper: [f64; 10], place: impl Fn(usize, &mut Random) -> Vec<Range>) -> Curve {
    let point = |tokens| {
        let run = |seed| efficiency(&place(tokens, &mut Random(seed)));
        (0..RUNS).map(run).sum::<f64>() / RUNS as f64
    };
    Curve { name, points: TOKENS.into_iter().map(point).collect(), paper: Some(paper) }
}

fn efficiency(ranges: &[Range]) -> f64 {
    let loads = strategies::loads(NODES, ranges);
    let most = loads.iter().copied().fold(0.0, f64::max);
    loads.iter().sum::<f64>() / NODES as f64 / most
}
