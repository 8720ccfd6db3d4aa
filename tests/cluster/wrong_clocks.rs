//! A node whose clock is off must not decide who wrote last.

use cartwheel::bucket::Bucket;
use cartwheel::message::client::RequestError;
use cartwheel::version::ConflictRule;

use crate::cluster::{Cluster, with_clocks};

async fn create_lww_bucket(cluster: &Cluster) {
    let bucket = Bucket { name: "sessions".to_owned(), conflict: ConflictRule::Lww, ..Bucket::default_bucket(3) };
    let client = cluster.client(&[1]).await;
    client.create_bucket(bucket).await.unwrap();
}

#[test]
fn a_node_with_clock_skew_refuses_only_last_writer_wins_writes() {
    with_clocks(&[10_000, 0, 0], |cluster| async move {
        create_lww_bucket(&cluster).await;
        let wrong = cluster.client(&[0]).await;
        let error = wrong.bucket("sessions").put("key", "value").send().await.unwrap_err();
        let Some(RequestError::ClockOff { offset_ms, limit_ms }) = error.refusal() else { panic!("{error:?}") };
        // A busy machine may preempt the node between its readings of the two clocks.
        assert!((9_000..=10_100).contains(offset_ms), "{offset_ms}");
        assert_eq!(*limit_ms, 500);
        let clock = wrong.status().await.unwrap().clock.unwrap();
        assert!(clock.is_ahead && clock.offset_ms > clock.limit_ms, "{clock:?}");
        wrong.bucket("default").put("key", "v").send().await.unwrap();
        let right = cluster.client(&[1]).await.bucket("sessions");
        right.put("key", "value").send().await.unwrap();
        let object = wrong.bucket("sessions").get("key").send().await.unwrap();
        assert_eq!(object.value().unwrap().unwrap(), b"value".as_slice());
    });
}

#[test]
fn a_node_with_tolerable_clock_skew_accepts_last_writer_wins_writes() {
    with_clocks(&[300, 0, 0], |cluster| async move {
        create_lww_bucket(&cluster).await;
        let bucket = cluster.client(&[0]).await.bucket("sessions");
        bucket.put("key", "value").send().await.unwrap();
    });
}
