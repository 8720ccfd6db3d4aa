//! Changes of a keyspace's replication: data centres that come and go, and the quorums while n changes.

use std::time::Duration;

use cartwheel::message::client::{JobChange, JobKind, StagedChange};
use cartwheel::ring::layout::Phase;
use cartwheel_client::{BucketPolicy, Client, ConflictRule, Error, MemberChange, MemberState, NodeId, QuorumKind};
use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, links, millis, secs};

const DC1: [u64; 3] = [1, 2, 3];
const DC2: [u64; 3] = [4, 5, 6];
const KEYS: u32 = 24;

fn simulation(seed: u64, name: &str) -> Simulation {
    Simulation::from_seed(seed).named(name).step(millis(5)).at_most(secs(200)).configure(|config| {
        config.ring.partitions = 8;
        config.gossip.round_ms = 100;
    })
}

/// A client of some nodes, once the newest cluster version is active.
async fn upgraded(cluster: &Cluster, nodes: &[u64]) -> Client {
    let client = cluster.client_of(nodes.iter().copied(), 4).await.unrecorded().clone();
    while client.upgrade_cluster().await.is_err() {
        cluster.sleep(millis(100)).await;
    }
    client
}

async fn stage(client: &Client, bucket: &str, replication: &str) -> ClientResult {
    let change = StagedChange::Replication { bucket: bucket.to_owned(), replication: replication.parse()? };
    client.stage_layout(change).await?;
    Ok(())
}

async fn until_phase(cluster: &Cluster, client: &Client, epoch: u64, phase: Phase) -> Result<(), Error> {
    loop {
        let members = client.cluster().await?.members;
        let mut running = members.iter().filter(|member| member.state == MemberState::Active);
        if running.all(|member| (member.view.epoch, member.view.phase) >= (epoch, phase)) {
            return Ok(());
        }
        cluster.sleep(millis(100)).await;
    }
}

/// Joins the nodes of dc2, and gives the keyspace of `default` three replicas in each data centre.
async fn add_dc2(cluster: &Cluster, operator: &Client) -> ClientResult {
    for (zone, nodes) in [("dc1", DC1), ("dc2", DC2)] {
        for node in nodes.map(NodeId) {
            operator.stage_layout(StagedChange::Zone { node, zone: zone.to_owned() }).await?;
            operator.change_member(MemberChange { node, state: MemberState::Active }).await?;
        }
    }
    stage(operator, "default", "dc1=3,dc2=3").await?;
    let epoch = operator.commit_layout().await?.epoch;
    Ok(until_phase(cluster, operator, epoch, Phase::Stable).await?)
}

fn carts() -> BucketPolicy {
    let (r, w) = (QuorumKind::Local, QuorumKind::Local);
    BucketPolicy { name: "carts".into(), r, w, feed_retention_ms: 600_000, ..BucketPolicy::default_bucket(3) }
}

/// Replaces the value of every key, and reads it back.
async fn rewrite(cluster: &Cluster, client: &Client, value: &str) -> Result<(), Error> {
    for key in 0..KEYS {
        client.bucket("carts").replace(key.to_string(), value.to_owned()).await?;
    }
    expect_all(cluster, client, "carts", value).await
}

async fn expect_all(cluster: &Cluster, client: &Client, bucket: &str, value: &str) -> Result<(), Error> {
    for key in 0..KEYS {
        let values = client.bucket(bucket).get(key.to_string()).await?.values;
        if values.len() != 1 || values[0].bytes != value {
            cluster.fail(format!("{bucket}/{key} has {values:?} instead of {value}"));
        }
    }
    Ok(())
}

/// A cluster grows to a second data centre under load, serves both while they are apart, and retires the first.
pub fn data_centre_is_added_and_retired(seed: u64) -> Simulation {
    let operator = async |cluster: Cluster| -> ClientResult {
        let first = upgraded(&cluster, &DC1).await;
        first.create_bucket(carts()).await?;
        rewrite(&cluster, &first, "before").await?;
        let mut watch = first.bucket("carts").watch().heartbeat(Duration::ZERO);
        let cursor = loop {
            let changes = watch.next().await?;
            if changes.is_caught_up {
                break changes.cursor;
            }
        };
        futures::try_join!(add_dc2(&cluster, &first), async { Ok(rewrite(&cluster, &first, "during").await?) })?;
        let second = upgraded(&cluster, &DC2).await;
        let created_again = second.create_bucket(carts()).await?;
        assert_eq!(created_again.n, 6, "an application may create its bucket at each start");
        cluster.sleep(secs(1)).await;

        cluster.inject(cluster.now(), Fault::Cut(links(&DC1, &DC2)));
        expect_all(&cluster, &second, "carts", "during").await?;
        second.bucket("carts").put("second", "apart").await?;
        rewrite(&cluster, &first, "apart").await?;
        cluster.inject(cluster.now(), Fault::Mend(links(&DC1, &DC2)));
        cluster.sleep(secs(3)).await;

        stage(&second, "carts", "dc2=3").await?;
        for node in DC1.map(NodeId) {
            second.change_member(MemberChange { node, state: MemberState::Leaving }).await?;
        }
        let epoch = second.force_layout().await?.epoch;
        until_phase(&cluster, &second, epoch, Phase::Stable).await?;
        expect_all(&cluster, &second, "carts", "apart").await?;
        let mut watch = second.bucket("carts").watch().cursor(cursor).heartbeat(Duration::ZERO);
        let mut changed = std::collections::BTreeSet::new();
        loop {
            let changes = watch.next().await?;
            changed.extend(changes.events.into_iter().map(|event| event.key));
            if changes.is_caught_up {
                break;
            }
        }
        assert_eq!(changed.len(), KEYS as usize + 1, "the cursor from before both changes");
        Ok(())
    };
    simulation(seed, "a data centre is added and retired")
        .joining(3)
        .at(secs(0), Fault::FixLatency(links(&DC1, &DC2), millis(35)))
        .client("operator", operator)
}

/// Half of the members are lost, so no majority can stage a change.
pub fn data_centre_is_lost(seed: u64) -> Simulation {
    let operator = async |cluster: Cluster| -> ClientResult {
        let first = upgraded(&cluster, &DC1).await;
        first.create_bucket(carts()).await?;
        add_dc2(&cluster, &first).await?;
        rewrite(&cluster, &first, "before").await?;
        cluster.crash(&DC2);
        let plan = loop {
            cluster.sleep(secs(1)).await;
            if let Ok(plan) = first.commit_layout_without(DC2.map(NodeId).to_vec()).await {
                break plan;
            }
        };
        assert_eq!(plan.replication[0].to.to_string(), "dc1=3");
        expect_all(&cluster, &first, "carts", "before").await?;
        until_phase(&cluster, &first, plan.epoch, Phase::Stable).await?;
        let default =
            first.buckets().await?.into_iter().find(|bucket| bucket.name == "default").ok_or("no such bucket")?;
        assert_eq!((default.n, default.r, default.w), (3, 2.into(), 2.into()));
        Ok(rewrite(&cluster, &first, "after").await?)
    };
    simulation(seed, "a data centre is lost").joining(3).may_lose(DC2).client("operator", operator)
}

/// Four replicas are staged when node 1 loses its Paxos vote and node 3 is lost. Until node 3 is force-removed, no quorum
/// can unstage the replication.
pub fn member_is_lost_while_a_growth_is_staged(seed: u64) -> Simulation {
    let operator = async |cluster: Cluster| -> ClientResult {
        let client = upgraded(&cluster, &[2]).await;
        cluster.until(secs(3)).await;
        client.create_bucket(carts()).await?;
        rewrite(&cluster, &client, "before").await?;
        client.change_member(MemberChange { node: NodeId(4), state: MemberState::Active }).await?;
        stage(&client, "default", "4").await?;
        cluster.until(secs(25)).await;
        cluster.crash(&[3]);
        cluster.sleep(secs(15)).await;
        stage(&client, "default", "3").await.err().ok_or("Paxos has had a quorum")?;
        client.change_member(MemberChange { node: NodeId(3), state: MemberState::Removed }).await?;
        client.commit_layout().await.err().ok_or("three members have got four replicas")?;
        stage(&client, "default", "3").await?;
        let epoch = client.commit_layout().await?.epoch;
        until_phase(&cluster, &client, epoch, Phase::Stable).await?;
        Ok(expect_all(&cluster, &client, "carts", "before").await?)
    };
    simulation(seed, "a member is lost while a growth is staged")
        .joining(1)
        .may_lose([3])
        .at(secs(12), Fault::Wipe(1))
        .at(secs(13), Fault::Restart(vec![1]))
        .client("operator", operator)
}

/// Nodes 1 and 2 miss writes with three of five replicas, and then are a quorum of the three that stay.
pub fn shrink_beside_stale_owners(seed: u64) -> Simulation {
    let operator = async |cluster: Cluster| -> ClientResult {
        let client = upgraded(&cluster, &[3, 4, 5]).await;
        let buckets = [("values", ConflictRule::Siblings), ("registers", ConflictRule::Linearizable)];
        for (name, conflict) in buckets {
            let policy = BucketPolicy { name: name.into(), conflict, strict: true, ..BucketPolicy::default_bucket(5) };
            client.create_bucket(policy).await?;
        }
        // The registers recover meanwhile.
        cluster.sleep(secs(12)).await;
        for kind in [JobKind::Repair, JobKind::Hints, JobKind::Cleanup] {
            client.change_jobs(kind, JobChange::Pause).await?;
        }
        let apart = links(&[1, 2], &[3, 4, 5]);
        cluster.inject(cluster.now(), Fault::Cut(apart.clone()));
        cluster.sleep(secs(3)).await;
        for key in 0..KEYS {
            for (name, _) in buckets {
                client.bucket(name).put(key.to_string(), "written").await?;
            }
        }
        cluster.inject(cluster.now(), Fault::Mend(apart.clone()));
        cluster.sleep(secs(3)).await;
        stage(&client, "values", "3").await?;
        client.commit_layout().await.err().ok_or("a bucket that was not named has lost replicas")?;
        let epoch = client.force_layout().await?.epoch;
        until_phase(&cluster, &client, epoch, Phase::Stable).await?;
        cluster.inject(cluster.now(), Fault::Cut(apart.clone()));
        cluster.sleep(secs(3)).await;
        let stale = cluster.client_of([1], 0).await.unrecorded().clone();
        for (name, _) in buckets {
            let mut answered = 0;
            for key in 0..KEYS {
                if let Ok(object) = stale.bucket(name).get(key.to_string()).timeout(millis(300)).await {
                    answered += 1;
                    if object.values.is_empty() {
                        cluster.fail(format!("the owners that stay lack {name}/{key}"));
                    }
                }
            }
            cluster.note(&format!("nodes 1 and 2 have answered {answered} gets of {name}"));
        }
        cluster.inject(cluster.now(), Fault::Mend(apart));
        for kind in [JobKind::Repair, JobKind::Hints, JobKind::Cleanup] {
            client.change_jobs(kind, JobChange::Resume).await?;
        }
        Ok(())
    };
    simulation(seed, "n falls beside stale owners").nodes(5).client("operator", operator)
}

/// While n rises from three to five, two nodes are a majority of some keys' old owners, but not of their new owners.
pub fn growth_needs_the_larger_quorum(seed: u64) -> Simulation {
    let operator = async |cluster: Cluster| -> ClientResult {
        let client = upgraded(&cluster, &[1]).await;
        let policy = BucketPolicy { name: "values".into(), strict: true, ..BucketPolicy::default_bucket(3) };
        client.create_bucket(policy).await?;
        client.change_jobs(JobKind::Rebalance, JobChange::Pause).await?;
        stage(&client, "values", "5").await?;
        let epoch = client.commit_layout().await?.epoch;
        until_phase(&cluster, &client, epoch, Phase::Copying).await?;
        let apart = links(&[1, 2], &[3, 4, 5]);
        cluster.inject(cluster.now(), Fault::Cut(apart.clone()));
        cluster.sleep(millis(10)).await;
        for key in 0..KEYS {
            if client.bucket("values").put(key.to_string(), "minority").timeout(millis(200)).await.is_ok() {
                cluster.fail(format!("two of five new owners have acknowledged {key}"));
            }
        }
        cluster.inject(cluster.now(), Fault::Mend(apart));
        cluster.sleep(secs(3)).await;
        client.cancel_layout().await?;
        let values =
            client.buckets().await?.into_iter().find(|bucket| bucket.name == "values").ok_or("no such bucket")?;
        assert_eq!((values.n, values.keyspace, values.w), (3, None, 2.into()));
        assert_eq!(client.cluster().await?.keyspaces, [], "nothing is changed or staged");
        client.change_jobs(JobKind::Rebalance, JobChange::Resume).await?;
        Ok(())
    };
    simulation(seed, "n rises beside a partition").nodes(5).client("operator", operator)
}
