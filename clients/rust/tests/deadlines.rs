//! Every request ends before its deadline.

use std::time::Duration;

use cartwheel_client::{Attempt, AttemptError, ConnectionError, Error};
use futures::future::join;

use crate::script::{LONG, Node, SHORT, found};

#[tokio::test]
async fn a_request_without_a_reply_ends_at_its_deadline() {
    let node = Node::listen().await;
    let (client, mut session) = node.connect(node.builder()).await;
    let began = tokio::time::Instant::now();
    let read = client.bucket("default").get("key").timeout(SHORT).send();
    let (object, question) = join(read, session.next()).await;
    let Err(Error::TimedOut { after, attempts }) = object else {
        panic!("{object:?}");
    };
    assert_eq!((after, attempts.len()), (SHORT, 1));
    assert!(!attempts[0].in_doubt, "a read changes nothing");
    assert!(began.elapsed() >= SHORT);
    // A tenth less than remained, so that the node's own timeout error arrives in time.
    assert!((1..=180).contains(&question.remaining_ms), "{question:?}");
}

#[tokio::test]
async fn a_late_reply_to_a_timed_out_call_is_dropped() {
    let node = Node::listen().await;
    let (client, mut session) = node.connect(node.builder()).await;
    let bucket = client.bucket("default");
    let late = bucket.get("late").timeout(SHORT).await;
    std::assert_matches!(late, Err(Error::TimedOut { .. }));
    let script = async {
        let late = session.next().await;
        let next = session.next().await;
        session.answer(&late, &found("late")).await;
        session.answer(&next, &found("next")).await;
    };
    let (object, ()) = join(bucket.get("next").send(), script).await;
    assert_eq!(object.unwrap().value().unwrap().unwrap(), "next");
}

#[tokio::test]
async fn a_shorter_deadline_is_met_while_a_longer_one_is_pending() {
    let node = Node::listen().await;
    let (client, _session) = node.connect(node.builder()).await;
    let bucket = client.bucket("default");
    let long = bucket.get("long").send();
    let short = bucket.get("short").timeout(SHORT).send();
    tokio::select! {
        biased;
        _ = long => panic!("there is no reply"),
        short = short => std::assert_matches!(short, Err(Error::TimedOut { .. })),
    }
}

#[tokio::test]
async fn a_timed_out_write_has_an_unknown_outcome_if_it_was_sent() {
    let node = Node::listen().await.with_credits(1);
    let (client, _session) = node.connect(node.builder()).await;
    let bucket = client.bucket("default");
    let sent = bucket.put("sent", "value").timeout(SHORT * 2).send();
    let waited = bucket.put("for a credit", "value").timeout(SHORT).send();
    let (sent, waited) = join(sent, waited).await;
    assert!(sent.unwrap_err().outcome_is_unknown());
    assert!(!waited.unwrap_err().outcome_is_unknown());
}

#[tokio::test]
async fn requests_to_a_silent_node_are_retried_on_another() {
    let (silent, other) = (Node::listen().await, Node::listen().await);
    let builder = silent.builder().attempt_timeout(SHORT).connections(1);
    let builder = builder.endpoints([silent.endpoint(), other.endpoint()]);
    let (client, mut session) = silent.connect(builder).await;
    let bucket = client.bucket("default");
    let script = async {
        let unanswered = session.next().await;
        let mut other = other.accept().await;
        let again = other.next().await;
        assert_eq!(again.body, unanswered.body);
        other.answer(&again, &found("value")).await;
        assert!(session.next_or_end().await.is_none(), "it was closed");
    };
    let (object, ()) = join(bucket.get("key").send(), script).await;
    assert_eq!(object.unwrap().value().unwrap().unwrap(), "value");
}

#[tokio::test]
async fn a_handshake_without_a_reply_times_out() {
    let node = Node::listen().await;
    let builder = node.builder().connect_timeout(SHORT);
    let (client, _session) = join(builder.build(), node.take()).await;
    let error = client.unwrap_err();
    let [Attempt { cause: AttemptError::Connection(cause), .. }] = error.attempts() else {
        panic!("{error:?}");
    };
    std::assert_matches!(**cause, ConnectionError::NotWelcomed { after: SHORT });
}

#[tokio::test]
async fn a_timeout_beyond_the_range_of_the_clock_is_capped() {
    let node = Node::listen().await;
    let builder = node.builder().timeout(Duration::MAX).attempt_timeout(Duration::MAX);
    let (client, mut session) = node.connect(builder).await;
    let script = async {
        let question = session.next().await;
        assert!(question.remaining_ms > u32::try_from(LONG.as_millis()).unwrap());
        session.answer(&question, &found("value")).await;
    };
    let (object, ()) = join(client.bucket("default").get("key").send(), script).await;
    assert!(object.is_ok());
}

/// Otherwise a request with a long timeout would end after a few short attempts.
#[tokio::test]
async fn the_last_attempt_has_all_the_remaining_time() {
    let node = Node::listen().await;
    let builder = node.builder().attempt_timeout(SHORT).retries(1);
    let (client, mut session) = node.connect(builder).await;
    let timeout = 5 * SHORT;
    let began = tokio::time::Instant::now();
    let read = client.bucket("default").get("key").timeout(timeout).send();
    let script = async {
        session.next().await;
        // The silent connection is replaced by a new one.
        let mut other = node.accept().await;
        let again = other.next().await;
        let left = timeout.saturating_sub(began.elapsed());
        assert!(u128::from(again.remaining_ms) > left.as_millis() / 2);
        other
    };
    let (object, _open) = join(read, script).await;
    let error = object.unwrap_err();
    std::assert_matches!(error, Error::TimedOut { .. }, "{error}");
    assert_eq!(error.attempts().len(), 2, "{error}");
    assert!(began.elapsed() >= timeout);
}
