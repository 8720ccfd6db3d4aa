//! What runs on the host of a node: the node, a node of another cluster, or nothing.

use super::node::{NodeEnvironment, run};
use super::stranger;
use crate::network::Outage;

/// One incarnation of a node, until it is crashed; or none, on a machine that runs without its node.
pub async fn live(around: NodeEnvironment) -> turmoil::Result {
    let around = match around.wires.outages().of(&around.host) {
        None => around,
        Some(Outage::Stranger) => stranger::in_place_of(&around),
        Some(Outage::Process | Outage::Power) => return std::future::pending().await,
    };
    let processor = around.machine.processor.clone();
    processor.run(run(around)).await
}
