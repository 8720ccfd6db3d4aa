//! The machine of a simulated node, which outlives the node.

use super::clock::WallClock;
use super::processor::Processor;
use std::rc::Rc;
use tokio::sync::Notify;

/// What a node runs on, beside its disk.
#[derive(Clone, Default)]
pub struct Machine {
    /// What runs its code.
    pub processor: Processor,
    /// What tells it the time of day.
    pub clock: WallClock,
    /// The signal that makes a running node drain.
    pub stop: Rc<Notify>,
}
