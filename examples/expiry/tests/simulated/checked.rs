//! Tests of expiry in the bucket whose reads and writes are all checked.

use std::time::Duration;

use cartwheel_simulation::checker::Violation;
use cartwheel_simulation::{ClientResult, Cluster, Mix, Simulation, millis, secs};

/// Short lifetime, so that many objects expire during the run.
const SOON: Duration = millis(500);

/// Reads and writes a few keys, more slowly than they expire.
async fn work(cluster: Cluster) -> ClientResult {
    let bucket = cluster.client().await.bucket();
    let mut dice = cluster.dice();
    while cluster.now() < secs(20) {
        let key = format!("key {}", dice.below(4));
        // Errors are ignored: the checkers use the recorded outcome.
        if let Ok(found) = bucket.get(&key).await
            && dice.one_in(4)
        {
            let put = bucket.put(&key, "value").context(&found.context);
            drop(put.await);
        }
        cluster.sleep(millis(dice.below(200))).await;
    }
    Ok(())
}

fn simulation(seed: u64) -> Simulation {
    let settings = "bucket = 'default'\nafter_ms = 500";
    let simulation = Simulation::from_seed(seed).extension(expiry::extension(), settings);
    let simulation = simulation.client("alice", work).client("bob", work);
    simulation.client("carol", work)
}

#[test]
fn expired_objects_stay_deleted_and_are_never_deleted_early() {
    for seed in crate::seeds() {
        for mix in [Mix::everyday(), Mix::bad_disks()] {
            let told = simulation(seed).extensions_write_after(SOON);
            told.faults(mix).run().assert_clean();
        }
    }
}

#[test]
fn without_a_declaration_the_checkers_report_expired_objects_as_lost() {
    let report = simulation(0).run();
    let lost = |violation: &Violation| {
        matches!(
            violation,
            Violation::Lost { .. } | Violation::Missed { .. } | Violation::NotListed { .. }
        )
    };
    assert!(report.violations.len() > 10, "{}", report.violations.len());
    assert!(
        report.violations.iter().all(lost),
        "{:?}",
        report.violations
    );
    let told = report.explain();
    assert!(
        told.contains("Simulation::extensions_write_after"),
        "{told}"
    );
}
