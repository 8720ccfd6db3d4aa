//! Origins and dots (rule 1): no dot names two things, and nobody claims what it forgot.

use cartwheel_simulation::{Fault, Simulation, millis, secs};

use crate::seeds::seeds;

/// The others have what it sent them, and it has not: it must not call other things by these names.
#[test]
fn a_coordinator_that_lost_unsynced_writes_reuses_no_dot_after_its_restart() {
    for seed in seeds() {
        let report = Simulation::from_seed(seed)
            .client("alice", |cluster| async move {
                let bucket = cluster.client_of([1], 0).await.bucket();
                cluster.until(millis(1_900)).await;
                for _ in 0..400 {
                    // Whether it is acknowledged is for the judge to weigh.
                    let _ = bucket.put("cart", "milk").timeout(millis(100)).await;
                    if let Ok(cart) = bucket.get("cart").timeout(millis(100)).await {
                        let put = bucket.put("cart", "eggs").context(cart.context);
                        let _ = put.timeout(millis(100)).await;
                    }
                }
                Ok(())
            })
            .at(secs(2), Fault::Stick(vec![1]))
            .at(millis(2_150), Fault::Crash(vec![1]))
            .at(millis(2_400), Fault::Restart(vec![1]));
        let report = report.run();
        report.assert_clean();
        assert!(report.history.writes.len() > 100);
    }
}

/// The copy is opened and mints; then the directory that it was copied from, which minted meanwhile
/// as well: the incarnations of both have one past.
#[test]
fn a_cloned_data_directory_reuses_no_dot_of_the_original() {
    for seed in seeds() {
        let report = Simulation::from_seed(seed)
            .client("alice", |cluster| async move {
                let bucket = cluster.client_of([1], 0).await.bucket();
                while cluster.now() < secs(8) {
                    // While the node is down it is refused.
                    let _ = bucket.put("cart", "milk").timeout(millis(100)).await;
                    cluster.sleep(millis(50)).await;
                }
                Ok(())
            })
            .at(secs(2), Fault::CopyDisk(1))
            .at(secs(4), Fault::RollBack(1))
            .at(millis(4_100), Fault::Restart(vec![1]))
            .at(secs(6), Fault::RollBack(1))
            .at(millis(6_100), Fault::Restart(vec![1]));
        let report = report.run();
        report.assert_clean();
        assert_eq!(report.history.happened["a store that was rolled back"], 2);
    }
}
