//! What moves in a change of the layout, and at what pace.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use cartwheel::gossip::membership::MemberState;
use cartwheel::message::client::StagedChange;
use cartwheel::ring::layout::Phase;
use cartwheel_client::{BucketPolicy, Client, NodeId, PutItem};
use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, millis, secs};

use crate::cases::decommission::change;

const FILES: u64 = 1000;

/// The checker does not know this bucket: it would take minutes to read so many keys one by one.
async fn fill(client: &Client) -> ClientResult {
    let policy = BucketPolicy { name: "files".to_owned(), ..BucketPolicy::default_bucket(3) };
    client.create_bucket(policy).await?;
    for first in (0..FILES).step_by(50) {
        let puts = (first..first + 50).map(|key| PutItem::new(key.to_string(), vec![7; 2000]));
        for outcome in client.bucket("files").put_batch(puts).send().await {
            outcome?;
        }
    }
    Ok(())
}

/// Lets node 2 join beside some hundred reads a second. Returns the time in which node 1 was in the phase of the copies.
async fn join_beside_reads(cluster: &Cluster) -> Result<Duration, Box<dyn std::error::Error>> {
    let client = cluster.client_of([1], 4).await;
    let client = client.unrecorded();
    fill(client).await?;
    let mut copying = Vec::new();
    let reads = async {
        loop {
            client.bucket("files").get("0").await?;
            if client.cluster().await?.view.phase == Phase::Copying {
                copying.push(cluster.now());
            }
        }
    };
    tokio::select! {
        biased;
        joined = change(cluster, 1, 2, MemberState::Active) => joined?,
        failed = reads => return failed,
    }
    Ok(*copying.last().ok_or("nothing was copied")? - copying[0])
}

fn transfer_duration(rebalance_delay_factor: u32) -> Duration {
    let time = Rc::new(Cell::default());
    let measured = Rc::clone(&time);
    Simulation::from_seed(1)
        .named("a copy beside reads")
        .nodes(1)
        .joining(1)
        .configure(move |config| {
            config.ring.partitions = 1;
            config.gossip.round_ms = 200;
            config.repair.rebalance_delay_factor = rebalance_delay_factor;
            config.repair.slow_request_ms = 1;
        })
        .client("operator", |cluster| async move {
            cluster.until(secs(3)).await;
            measured.set(join_beside_reads(&cluster).await?);
            Ok(())
        })
        .at_most(secs(100))
        .run()
        .assert_clean();
    time.get()
}

#[test]
fn a_rebalance_under_client_load_slows_down_with_a_higher_delay_factor() {
    let (short, long) = (transfer_duration(0), transfer_duration(100));
    assert!(long > short * 2, "{long:?} against {short:?}");
}

/// The writes come after the end of their owners, so that only fallbacks have them, with hints that nobody asks for. At the
/// end of the run the owners come back, and have to end.
#[test]
fn hints_for_force_removed_owners_reach_the_new_owners() {
    const LOST: [u64; 3] = [1, 2, 3];
    Simulation::from_seed(1)
        .named("hints for owners that are given up")
        .nodes(7)
        .may_lose(LOST)
        .configure(|config| config.ring.partitions = 8)
        .client("alice", |cluster| async move {
            cluster.until(secs(70)).await;
            let client = cluster.client_of([4], 8).await;
            for cart in 0..40 {
                client.bucket().put(format!("cart-{cart}"), "milk").await?;
            }
            for node in LOST.map(NodeId) {
                let removal = StagedChange::RemoveWithData { node };
                client.unrecorded().stage_layout(removal).await?;
            }
            let plan = client.unrecorded().force_layout().await?;
            assert!(plan.lost > 0, "some partitions have lost all owners");
            cluster.until(secs(110)).await;
            for cart in 0..40 {
                let get = client.bucket().get(format!("cart-{cart}"));
                if get.r(3).strict().timeout(millis(500)).await?.is_absent() {
                    cluster.fail(format!("no owner has cart-{cart}"));
                }
            }
            Ok(())
        })
        .at(secs(6), Fault::Crash(LOST.to_vec()))
        .at_most(secs(150))
        .run()
        .assert_clean();
}
