//! Commands that fail after a member has voted for their change, which then takes effect.

use std::time::Duration;

use cartwheel::config::Config;
use cartwheel::message::client::{JobChange, JobKind, StagedChange};
use cartwheel::message::hello::PROTOCOL_VERSIONS;
use cartwheel_client::{Client, MemberChange, MemberState, NodeId};
use cartwheel_simulation::{
    ClientResult, Cluster, DYNAMODB_PORT, Fault, Sdk, Simulation, links, millis, secs, table_definition,
};
use serde_json::json;

/// The length of each Paxos phase at nodes 2 and 3.
const SYNC: Duration = millis(300);

/// The next attempt of an activation finds nodes down.
pub fn activation(seed: u64) -> Simulation {
    before_activation(seed, "an undecided activation").client("operator", async |cluster| -> ClientResult {
        let client = client_of(&cluster, 1).await;
        interrupt_the_next_accept(&cluster, Fault::Kill(vec![2, 3])).await;
        let error = client.upgrade_cluster().await.err().ok_or("a minority has activated a version")?;
        complete_the_proposal(&cluster).await?;
        if client.cluster().await?.version != PROTOCOL_VERSIONS.max {
            return Err("no member has voted for the activation".into());
        }
        if error.outcome_is_unknown() { Ok(()) } else { Err(error.into()) }
    })
}

/// The DynamoDB port holds a `DeleteTable`, whose next attempt finds no majority.
pub fn table_deletion(seed: u64) -> Simulation {
    let operator = async |cluster: Cluster| -> ClientResult {
        cluster.until(secs(3)).await;
        let mut sdk = Sdk::new(&cluster);
        sdk.call("CreateTable", &table_definition("things")).await?;
        interrupt_the_next_accept(&cluster, Fault::Kill(vec![2, 3])).await;
        let mut call = sdk.prepare("DeleteTable", &json!({"TableName": "things"}));
        let failure = sdk.attempt(1, &mut call).await.err().ok_or("a minority has deleted a table")?;
        complete_the_proposal(&cluster).await?;
        if client_of(&cluster, 1).await.buckets().await?.iter().any(|bucket| bucket.name == "things") {
            return Err("no member has voted for the deletion".into());
        }
        if failure.is("InternalServerError") { Ok(()) } else { Err(failure.into()) }
    };
    simulation(seed, "an undecided DeleteTable").client("operator", operator).configure(|config| {
        config.listen.dynamodb = format!("0.0.0.0:{DYNAMODB_PORT}");
    })
}

/// A new node commits its join through node 1, gets no reply, and asks node 2, which follows the new epoch by then.
pub fn commit_through_a_member(seed: u64) -> Simulation {
    simulation(seed, "an undecided commit").joining(1).client("operator", async |cluster| -> ClientResult {
        cluster.until(secs(3)).await;
        let client = client_of(&cluster, 4).await;
        client.change_member(MemberChange { node: NodeId(4), state: MemberState::Active }).await?;
        interrupt_the_next_accept(&cluster, Fault::Hold(links(&[4], &[1]))).await;
        cluster.inject(cluster.now() + 7 * SYNC, Fault::Kill(vec![1]));
        cluster.inject(cluster.now() + 7 * SYNC, Fault::Release(links(&[4], &[1])));
        // Node 2 confirms the commit if it has not heard of the epoch yet.
        let Err(error) = client.commit_layout().await else {
            return Ok(());
        };
        cluster.sleep(secs(3)).await;
        if client.cluster().await?.view.epoch != 2 {
            return Err("the members have not chosen the epoch".into());
        }
        if error.outcome_is_unknown() { Ok(()) } else { Err(error.into()) }
    })
}

/// A commit that moves no partition completes an undecided activation instead of its own epoch.
pub fn commit_of_zones(seed: u64) -> Simulation {
    before_activation(seed, "a commit after an undecided change").client("operator", async |cluster| -> ClientResult {
        let client = client_of(&cluster, 1).await;
        let stage = async |zone: &str| -> ClientResult {
            for node in [1, 2, 3].map(NodeId) {
                client.stage_layout(StagedChange::Zone { node, zone: zone.to_owned() }).await?;
            }
            Ok(())
        };
        cluster.until(secs(2)).await;
        stage("east").await?;
        client.commit_layout().await?;
        interrupt_the_next_accept(&cluster, Fault::Kill(vec![2, 3])).await;
        client.upgrade_cluster().await.err().ok_or("a minority has activated a version")?;
        cluster.inject(cluster.now(), Fault::Restart(vec![2]));
        cluster.sleep(secs(5)).await;
        stage("west").await?;
        if client.force_layout().await.is_err() {
            cluster.sleep(secs(1)).await;
            client.force_layout().await?;
        }
        let zone = client.cluster().await?.members.remove(0).zone;
        if zone == "west" { Ok(()) } else { Err(format!("an acknowledged commit has left the zone {zone}").into()) }
    })
}

fn simulation(seed: u64, name: &str) -> Simulation {
    Simulation::from_seed(seed).named(name).step(millis(4)).at(secs(0), Fault::SteadyDisks).configure(configure)
}

fn before_activation(seed: u64, name: &str) -> Simulation {
    simulation(seed, name).configure(|config| {
        configure(config);
        config.cluster.founding_version = 1;
    })
}

fn configure(config: &mut Config) {
    config.ring.partitions = 4;
    config.gossip.round_ms = 100;
}

async fn client_of(cluster: &Cluster, node: u64) -> Client {
    cluster.client_of([node], 0).await.unrecorded().clone()
}

/// Plans a fault for the time at which only node 1 has accepted the caller's next proposal.
async fn interrupt_the_next_accept(cluster: &Cluster, fault: Fault) {
    cluster.until(secs(8)).await;
    let at = cluster.now() + SYNC * 7 / 4;
    for node in [2, 3] {
        cluster.inject(cluster.now(), Fault::DelaySyncs(node, SYNC));
        cluster.inject(at, Fault::DelaySyncs(node, Duration::ZERO));
    }
    cluster.inject(at, fault);
}

/// Sends another command to a majority that includes node 1.
async fn complete_the_proposal(cluster: &Cluster) -> ClientResult {
    cluster.inject(cluster.now(), Fault::Restart(vec![2]));
    cluster.sleep(secs(5)).await;
    let client = client_of(cluster, 1).await;
    client.change_jobs(JobKind::Scrub, JobChange::Pause).await?;
    client.change_jobs(JobKind::Scrub, JobChange::Resume).await?;
    Ok(())
}
