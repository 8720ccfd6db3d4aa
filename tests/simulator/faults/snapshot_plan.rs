//! Which node returns to a snapshot in a run, and when its snapshot is taken.

use std::collections::BTreeMap;
use std::time::Duration;

use cartwheel::anti_entropy::transfer::StoreState;
use cartwheel_memory_store::Image;

use super::Mix;
use crate::dice::Dice;
use crate::feature::{Feature, Features};
use crate::time::{millis, secs};

/// The single node.
pub(super) const FOUNDER: u64 = 1;

/// The snapshot of a run.
pub struct SnapshotPlan {
    /// The node that is restored, or is tried next.
    pub(super) node: u64,
    pub(super) is_before_growth: bool,
    /// Whether the auditor has a host while the faults last.
    pub(super) has_auditor: bool,
    pub(super) dice: Dice,
    pub(super) state: State,
    /// The earliest time of the next step.
    pub(super) due: Duration,
}

pub(super) enum State {
    Planned,
    /// The snapshots of all nodes, of which one is restored.
    Taken(BTreeMap<u64, (Image, StoreState)>),
    Restored,
}

impl SnapshotPlan {
    /// `None` for a run without such a feature.
    pub fn draw(seed: u64, features: &Features, mix: &Mix, nodes: u64) -> Option<Self> {
        let mut dice = Dice::new(seed, "snapshot");
        let is_before_growth = features.has(Feature::SnapshotBeforeGrowth);
        if !is_before_growth && !features.has(Feature::OldSnapshot) {
            return None;
        }
        let node = if is_before_growth { FOUNDER } else { dice.between(1, nodes + 1) };
        let latest = if is_before_growth { secs(6) } else { mix.ends() / 2 };
        let due = millis(dice.between(500, latest.as_millis() as u64));
        Some(Self { node, is_before_growth, has_auditor: mix.destroys(), dice, state: State::Planned, due })
    }
}
