//! An extension that fails restarts after a delay, and one that fails too often ends alone.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::message::client::{ExtensionState, RequestError};
use cartwheel_actors::runtime::Clock;
use cartwheel_client::{BucketUpdate, Client};
use tokio::task::JoinHandle;

use crate::cluster::{Cluster, with_extensions};
use crate::harm::{ASKED, Harm, Watched, harmful, harmful_consumer, is_well, once, refusal, status};

/// Long before a client gives up.
const SOON: Duration = Duration::from_secs(20);

/// Two restarts, and then it ends.
const TWICE: &str = "[supervision]\nextension_restarts_max = 2\n";

/// Waits until it is asked again, or ends.
async fn rested(client: &Client) {
    while let ExtensionState::BackingOff { .. } = status(client).await.state {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// A question that is not answered, and has reached its handler; why it is refused in the end.
async fn waiting(cluster: &Cluster, watched: &Watched) -> JoinHandle<RequestError> {
    let client = once(cluster, 0).await;
    let harm = Harm::Wait(Bytes::new());
    let asking = async move { refusal(client.ask(&harm).await) };
    let waiting = tokio::task::spawn_local(asking);
    while watched.handled.load(Ordering::Relaxed) == 0 {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    waiting
}

async fn has_ended(cluster: &Cluster, client: &Client, failure: &str) {
    let often = format!("3 failures in a short time, the last: {failure}");
    let ended = status(client).await;
    let (cause, name) = (often.clone(), "extension harmful has ended: ");
    assert_eq!(ended.state, ExtensionState::Ended { cause });
    let RequestError::NotServing { cause, .. } = refusal(client.ask(&Harm::Answer).await) else {
        panic!("it serves");
    };
    assert_eq!(cause, format!("{name}{often}"));
    let bucket = client.bucket("default");
    bucket.put("key", "value").send().await.unwrap();
    let restarts = cluster.nodes[0].supervision.restarts();
    assert_eq!(restarts, 0, "the node's own budget is as it was");
}

#[test]
fn an_extension_that_panics_too_often_ends_and_its_node_goes_on() {
    for harm in [Harm::Panic, Harm::PanicLater] {
        let (extension, watched) = harmful();
        with_extensions(1, &[extension], TWICE, |cluster| async move {
            let client = once(&cluster, 0).await;
            for turn in 0..3 {
                let lost = refusal(client.ask(&harm).await);
                std::assert_matches!(lost, RequestError::CallLost { .. });
                // A future's panic is known a moment after its answer.
                while is_well(&status(&client).await.state) {}
                let last = status(&client).await;
                if turn < 2 {
                    let resting = matches!(last.state, ExtensionState::BackingOff { delay_ms, .. }
                        if delay_ms == 100 << turn);
                    assert!(resting, "{last:?}");
                    let refused = refusal(client.ask(&Harm::Answer).await);
                    std::assert_matches!(refused, RequestError::NotServing { .. });
                }
                assert_eq!(last.restarts, turn);
                rested(&client).await;
            }
            let failure = match harm {
                Harm::Panic => format!("the actor panicked: {ASKED}"),
                _ => "a future of the actor panicked".to_owned(),
            };
            has_ended(&cluster, &client, &failure).await;
            assert_eq!(watched.handled.load(Ordering::Relaxed), 3);
        });
    }
}

#[test]
fn a_panicking_extension_factory_is_retried_with_backoff_up_to_the_limit() {
    for panics in [2, 3] {
        let (extension, watched) = harmful();
        *watched.births.lock().unwrap() = vec![Harm::Panic; panics];
        with_extensions(1, &[extension], TWICE, |cluster| async move {
            let client = once(&cluster, 0).await;
            rested(&client).await;
            if panics == 2 {
                client.ask(&Harm::Answer).await.unwrap();
                assert!(is_well(&status(&client).await.state));
            } else {
                let failure = format!("the factory panicked: {ASKED}");
                has_ended(&cluster, &client, &failure).await;
            }
        });
    }
}

#[test]
fn a_call_that_panics_an_extension_is_not_retried_on_another_node() {
    let (extension, watched) = harmful();
    with_extensions(3, &[extension], "", |cluster| async move {
        let client = cluster.client(&[0, 1, 2]).await;
        let lost = refusal(client.ask(&Harm::Panic).await);
        let RequestError::CallLost { node, extension } = lost else {
            panic!("{lost:?}");
        };
        assert_eq!((node.0 > 0, &*extension), (true, "harmful"));
        assert_eq!(watched.handled.load(Ordering::Relaxed), 1);
    });
}

#[test]
fn a_consumer_gets_nothing_during_its_backoff() {
    let (extension, watched) = harmful_consumer();
    with_extensions(1, &[extension], TWICE, |cluster| async move {
        let client = once(&cluster, 0).await;
        // Each share of a new feed starts over, so several messages are due at once.
        let feed = BucketUpdate { feed_retention_ms: Some(600_000), ..BucketUpdate::default() };
        client.update_bucket("default", feed).await.unwrap();
        let began = watched.clock.now();
        while !matches!(status(&client).await.state, ExtensionState::Ended { .. }) {
            tokio::time::sleep(Duration::from_millis(5)).await;
            let passed = watched.clock.now().since(began);
            assert!(passed < Duration::from_secs(60), "it does not end");
        }
        let shocks = watched.shocks.lock().unwrap().clone();
        let rests: Vec<_> = shocks.windows(2).map(|pair| pair[1].since(pair[0])).collect();
        assert_eq!(rests.len(), 2, "{rests:?}");
        assert!(rests[0] >= Duration::from_millis(100), "{rests:?}");
        assert!(rests[1] >= Duration::from_millis(200), "{rests:?}");
        let failure = format!("the actor panicked: {ASKED}");
        has_ended(&cluster, &client, &failure).await;
    });
}

#[test]
fn an_extension_restarts_after_a_nested_panic() {
    let (extension, _) = harmful();
    with_extensions(1, &[extension], TWICE, |cluster| async move {
        let client = once(&cluster, 0).await;
        for restarts in 1..=2 {
            client.ask(&Harm::PanicTwice).await.unwrap_err();
            rested(&client).await;
            client.ask(&Harm::Answer).await.unwrap();
            assert_eq!(status(&client).await.restarts, restarts);
        }
        client.ask(&Harm::PanicTwice).await.unwrap_err();
        has_ended(&cluster, &client, "the actor panicked: no text").await;
    });
}

#[test]
fn an_extension_that_panics_when_it_stops_and_when_it_is_dropped_ends_alone() {
    let (extension, watched) = harmful();
    with_extensions(1, &[extension], TWICE, |cluster| async move {
        let client = once(&cluster, 0).await;
        watched.dies_badly.store(true, Ordering::Relaxed);
        for _ in 0..3 {
            client.ask(&Harm::Panic).await.unwrap_err();
            rested(&client).await;
        }
        has_ended(&cluster, &client, &format!("the actor panicked: {ASKED}")).await;
    });
}

#[test]
fn pending_calls_are_lost_when_an_extension_restarts() {
    let (extension, watched) = harmful();
    with_extensions(1, &[extension], "", |cluster| async move {
        let client = once(&cluster, 0).await;
        let waiting = waiting(&cluster, &watched).await;
        client.ask(&Harm::Panic).await.unwrap_err();
        let told = tokio::time::timeout(SOON, waiting).await;
        let lost = told.expect("it is told at once").unwrap();
        std::assert_matches!(lost, RequestError::CallLost { .. });
        rested(&client).await;
        assert_eq!(status(&client).await.restarts, 1, "it was one failure");
        watched.answers.add_permits(1);
        client.ask(&Harm::Wait(Bytes::new())).await.unwrap();
        let left = watched.answers.available_permits();
        assert_eq!(left, 0, "the next life alone takes what is there");
    });
}

#[test]
fn an_unanswered_state_request_is_retried_after_an_extension_restarts() {
    let (extension, watched) = harmful();
    with_extensions(1, &[extension], "", |cluster| async move {
        let client = once(&cluster, 0).await;
        watched.is_mute.store(true, Ordering::Relaxed);
        for _ in 0..2 {
            assert_eq!(status(&client).await.state, ExtensionState::Silent);
        }
        let asked = watched.inspected.load(Ordering::Relaxed);
        assert_eq!(asked, 1, "the second waited for its turn");
        watched.is_mute.store(false, Ordering::Relaxed);
        client.ask(&Harm::Panic).await.unwrap_err();
        rested(&client).await;
        assert!(is_well(&status(&client).await.state));
    });
}

#[test]
fn a_queued_call_that_panics_after_a_restart_counts_as_a_new_failure() {
    let (extension, watched) = harmful();
    with_extensions(1, &[extension], TWICE, |cluster| async move {
        let client = once(&cluster, 0).await;
        // Both are in the mailbox when the first is handled.
        let (panic, later) = (client.ask(&Harm::Panic), client.ask(&Harm::PanicLater));
        let (panic, later) = futures::future::join(panic, later).await;
        for lost in [refusal(panic), refusal(later)] {
            std::assert_matches!(lost, RequestError::CallLost { .. });
        }
        assert_eq!(watched.handled.load(Ordering::Relaxed), 2);
        while is_well(&status(&client).await.state) {}
        let second = status(&client).await;
        let resting = ExtensionState::BackingOff { delay_ms: 200, cause: "a future of the actor panicked".to_owned() };
        assert_eq!((second.restarts, second.state), (1, resting));
    });
}

#[test]
fn calls_lost_in_an_extension_restart_count_as_no_further_failure() {
    let (extension, watched) = harmful();
    let never = "[supervision]\nextension_restarts_max = 0\n";
    with_extensions(1, &[extension], never, |cluster| async move {
        let client = once(&cluster, 0).await;
        let waiting = waiting(&cluster, &watched).await;
        cluster.panic(0, "harmful").await;
        let lost = waiting.await.unwrap();
        std::assert_matches!(lost, RequestError::CallLost { .. });
        client.ask(&Harm::Answer).await.unwrap();
        assert!(is_well(&status(&client).await.state));
        assert_eq!(status(&client).await.restarts, 1);
    });
}
