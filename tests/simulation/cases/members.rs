//! An operator removes a member while a node is cut off that still lists it.

use cartwheel::gossip::membership::MemberState;
use cartwheel::node::NodeId;
use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, links, secs};

/// The node that is removed.
const REMOVED: NodeId = NodeId(4);

/// Node 3 misses the command, and its outdated list must not bring the member back.
pub fn stale_list_after_force_remove(seed: u64) -> Simulation {
    let away = links(&[3], &[1, 2, 4]);
    Simulation::from_seed(seed)
        .named("members of which one is removed")
        .nodes(4)
        .client("operator", operator)
        .at(secs(3), Fault::Cut(away.clone()))
        .at(secs(10), Fault::Mend(away))
}

async fn operator(cluster: Cluster) -> ClientResult {
    cluster.until(secs(4)).await;
    let members = cluster.members(1).ok_or("node 1 does not serve")?;
    members.change_state(REMOVED, MemberState::Removed).await??;
    cluster.until(secs(9)).await;
    expect(&cluster, 2, MemberState::Removed);
    expect(&cluster, 3, MemberState::Active);
    cluster.until(secs(25)).await;
    for node in 1..=4 {
        expect(&cluster, node, MemberState::Removed);
    }
    Ok(())
}

fn expect(cluster: &Cluster, node: u64, expected: MemberState) {
    let gossip = cluster.members(node).map(|members| members.current());
    let member = gossip.as_ref().and_then(|own| own.list().get(REMOVED));
    let state = member.map(|member| member.command.state);
    if state != Some(expected) {
        let now = cluster.now();
        cluster.fail(format!("{state:?} at node {node} after {now:?}"));
    }
}
