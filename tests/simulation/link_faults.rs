//! What hosts notice of faults between them: overlapping ones, cuts and both kinds of crash.

use cartwheel_simulation::{Fault, Simulation, links, millis, secs};
use tokio::time::Instant;

#[test]
fn held_messages_are_not_delivered_during_a_network_partition() {
    let apart = || links(&[1], &[2, 3]);
    let report = Simulation::from_seed(1)
        .client("alice", |cluster| async move {
            let bucket = cluster.client_of([1], 4).await.bucket();
            cluster.until(secs(2)).await;
            // No other owner can be reached, so it may fail.
            let _ = bucket.put("cart", "milk").await;
            Ok(())
        })
        .at(millis(1_000), Fault::Cut(apart()))
        .at(millis(1_100), Fault::Hold(apart()))
        .at(millis(1_200), Fault::Release(apart()))
        .at(secs(5), Fault::Mend(apart()))
        .run();
    report.assert_clean();
    let written = report.history.writes[0].acknowledged_at();
    assert!(written.is_none_or(|at| at >= secs(5)), "{written:?}");
}

/// How connecting to a node ended while it was down, for nodes that noticed it by a write.
fn met_at_a_node_after(fault: Fault) -> [bool; 2] {
    let report = Simulation::from_seed(1)
        .client("alice", |cluster| async move {
            let bucket = cluster.client_of([2, 3], 4).await.bucket();
            cluster.until(secs(2)).await;
            bucket.put("cart", "milk").await?;
            Ok(())
        })
        .at(secs(1), fault)
        .at(secs(8), Fault::Restart(vec![1]))
        .run();
    report.assert_clean();
    let met = [
        "a connect that was refused since the node had ended",
        "a connect that a machine without power left unanswered",
    ];
    met.map(|what| report.history.happened.contains_key(what))
}

#[test]
fn a_connect_is_refused_after_a_kill_and_times_out_after_a_power_cut() {
    assert_eq!(met_at_a_node_after(Fault::Kill(vec![1])), [true, false]);
    assert_eq!(met_at_a_node_after(Fault::Crash(vec![1])), [false, true]);
}

#[test]
fn timers_and_the_time_of_day_agree_at_every_step() {
    for step in 1..=8 {
        let report = Simulation::from_seed(step)
            .nodes(1)
            .step(millis(step))
            .client("alice", |cluster| async move {
                let (monotonic, simulated) = (Instant::now(), cluster.now());
                cluster.sleep(secs(2)).await;
                assert_eq!(monotonic.elapsed(), secs(2));
                assert_eq!(cluster.now() - simulated, secs(2));
                Ok(())
            })
            .run();
        report.assert_clean();
    }
}
