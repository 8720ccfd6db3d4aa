//! Nodes that leave while disks fail.

use cartwheel::gossip::membership::MemberState;
use cartwheel::message::client::{MemberChange, StagedChange};
use cartwheel::node::NodeId;
use cartwheel::ring::layout::Phase;
use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, links, millis, secs};

use super::keys::two_keys_in_two_partitions;

pub const NODES: u64 = 5;

/// Changes the state of a node through another one, and waits until the change of the layout is settled there.
pub async fn change(cluster: &Cluster, through: u64, node: u64, state: MemberState) -> ClientResult {
    let client = cluster.client_of([through], 0).await;
    let client = client.unrecorded();
    let node = NodeId(node);
    client.change_member(MemberChange { node, state }).await?;
    let epoch = client.force_layout().await?.epoch;
    loop {
        let view = client.cluster().await?.view;
        if view.epoch == epoch && view.phase == Phase::Stable {
            return Ok(());
        }
        cluster.sleep(millis(500)).await;
    }
}

/// No commit is possible during a change, so the layout does not say that node 1 is lost. Node 2 has to be rebuilt without
/// it, since the new owners need its records.
pub fn removed_and_wiped_owners(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .nodes(NODES)
        .named("a change with a removed and a wiped owner")
        .configure(|config| config.ring.partitions = 8)
        .client("operator", |cluster| async move {
            cluster.until(secs(5)).await;
            let leaves = change(&cluster, 4, 3, MemberState::Leaving);
            let removes = async {
                cluster.until(secs(45)).await;
                let (node, state) = (NodeId(1), MemberState::Removed);
                let client = cluster.client_of([4], 0).await;
                let removal = MemberChange { node, state };
                client.unrecorded().change_member(removal).await
            };
            let (left, removed) = tokio::join!(leaves, removes);
            removed?;
            left?;
            cluster.until(secs(70)).await;
            let wiped = cluster.client_of([2], 0).await;
            if wiped.unrecorded().repair().await?.is_rebuilding {
                Err("the rebuild waits for the removed owner".into())
            } else {
                Ok(())
            }
        })
        // Without slow links, a change without data would end before the faults.
        .at(secs(4), Fault::SlowLinks(links(&[1, 2], &[3, 4, 5]), millis(120)))
        .at(secs(6), Fault::Crash(vec![1]))
        .at(secs(6), Fault::Wipe(2))
        .at(secs(7), Fault::Restart(vec![2]))
        .at_most(secs(90))
}

/// Of the first three owners, 1 is removed and 2 waits for the records of 3, which is down.
pub fn last_replica_and_wiped_owner(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .nodes(NODES)
        .named("a last copy beside a wiped owner")
        .configure(|config| config.ring.partitions = 8)
        .client("operator", |cluster| async move {
            cluster.until(secs(45)).await;
            let client = cluster.client_of([4], 0).await;
            let remove = async |node| {
                let (node, state) = (NodeId(node), MemberState::Removed);
                let removal = MemberChange { node, state };
                client.unrecorded().change_member(removal).await
            };
            remove(1).await?;
            let refused = remove(3).await.err().ok_or("the last copy was removed")?;
            if refused.to_string().contains("are not rebuilt yet") { Ok(()) } else { Err(refused.into()) }
        })
        .at(secs(6), Fault::Crash(vec![1, 3]))
        .at(secs(6), Fault::Wipe(2))
        .at(secs(7), Fault::Restart(vec![2]))
        .at(secs(70), Fault::Restart(vec![3]))
        .at_most(secs(120))
}

/// Three of five members are down, and a bucket with n = 3 can spare two. After the first, operators at both other nodes
/// give up one each.
pub fn concurrent_force_removes(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .nodes(NODES)
        .named("two removals at once")
        .configure(|config| config.ring.partitions = 8)
        .client("operator", |cluster| async move {
            // The failure detector takes a while to report the crash, and a removal needs 30 s of downtime after that.
            cluster.until(secs(55)).await;
            let (one, other) = (cluster.client_of([4], 0).await, cluster.client_of([5], 0).await);
            let (one, other) = (one.unrecorded(), other.unrecorded());
            let (node, state) = (NodeId(1), MemberState::Removed);
            let with_data = |node| StagedChange::RemoveWithData { node: NodeId(node) };
            other.change_member(MemberChange { node, state }).await?;
            let replies = [one.stage_layout(with_data(2)), other.stage_layout(with_data(3))];
            let replies = futures::future::join_all(replies).await;
            let refused: Vec<_> = replies.into_iter().filter_map(Result::err).collect();
            match &refused[..] {
                [one] if one.to_string().contains("let a new node join first") => Ok(()),
                _ => Err(format!("one of them has to be refused: {refused:?}").into()),
            }
        })
        .at(secs(6), Fault::Crash(vec![1, 2, 3]))
        .at(secs(70), Fault::Restart(vec![1, 2, 3]))
        .at_most(secs(120))
}

/// The command is on its way from node 4 to node 1 until the operator has given up on it.
pub fn stalled_force_remove(seed: u64) -> Simulation {
    let stalled = links(&[4], &[1]);
    Simulation::from_seed(seed)
        .nodes(NODES)
        .named("a removal that arrives after its deadline")
        .configure(|config| config.ring.partitions = 8)
        .client("operator", |cluster| async move {
            let client = cluster.client_of([4], 0).await;
            cluster.until(secs(45)).await;
            let (node, state) = (NodeId(3), MemberState::Removed);
            let removal = MemberChange { node, state };
            let failed = client.unrecorded().change_member(removal).await.err();
            failed.ok_or("the command was not stalled")?;
            cluster.until(secs(60)).await;
            let members = client.unrecorded().cluster().await?.members;
            if members.iter().any(|member| member.state == state) {
                Err("the late command has removed its member".into())
            } else {
                Ok(())
            }
        })
        .at(secs(6), Fault::Crash(vec![3]))
        .at(millis(44_990), Fault::Stall(stalled.clone()))
        .at(secs(55), Fault::Unstall(stalled))
        .at(secs(65), Fault::Restart(vec![3]))
        .at_most(secs(120))
}

/// Node 3 has acknowledged a write alone, and can't read an earlier slice. A disk that fails is a usual reason to leave.
pub fn unreadable_slice(seed: u64) -> Simulation {
    let away = links(&[3], &[1, 2, 4, 5]);
    let [damaged, lone] = two_keys_in_two_partitions(NODES);
    let (node, key, times) = (3, damaged.as_str().into(), u32::MAX);
    Simulation::from_seed(seed)
        .nodes(NODES)
        .named("a leaving node with a damaged slice")
        .configure(super::without_repair)
        .client("alice", move |cluster| {
            let (damaged, lone) = (damaged.clone(), lone.clone());
            async move {
                let third = cluster.client_of([3], 4).await.bucket();
                third.put(&damaged, "eggs").await?;
                cluster.until(secs(4)).await;
                third.put(&lone, "milk").w(1).await?;
                cluster.until(secs(12)).await;
                change(&cluster, 1, 3, MemberState::Leaving).await?;
                cluster.until(secs(90)).await;
                let found = cluster.client_of([1], 4).await.bucket().get(&lone).await?;
                Ok(found.value().ok().flatten().map(drop).ok_or("the write was not handed on")?)
            }
        })
        .at(millis(3_950), Fault::Cut(away.clone()))
        .at(secs(55), Fault::Unreadable { node, key, times })
        .at(secs(60), Fault::Mend(away))
        .at(secs(95), Fault::Readable)
        .at_most(secs(200))
}
