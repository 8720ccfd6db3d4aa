//! Retries and their request ids.

use std::io::Read;
use std::sync::Arc;
use std::time::Duration;

use cartwheel_client::{Error, NodeId, RequestError};
use cartwheel_wire::message::client::{Put, PutDone};
use futures::future::join;
use tokio::time::Instant;
use tracing::Level;

use crate::script::{LONG, Node, SHORT, body, found};

fn done() -> PutDone {
    PutDone { context: b"done"[..].into(), explain: None, found: 0, total: None, version: None, replies: None }
}

const UNREACHABLE: RequestError = RequestError::QuorumUnreachable { required: 2, acknowledged: 1, failed: 2 };

#[tokio::test]
async fn a_retry_after_a_broken_connection_has_the_same_request_id() {
    let node = Node::listen().await;
    let (client, mut session) = node.connect(node.builder()).await;
    let write = client.bucket("default").put("key", "value").send();
    let script = async {
        let first: Put = body(&session.next().await);
        drop(session);
        let mut session = node.accept().await;
        let question = session.next().await;
        assert_eq!(body::<Put>(&question), first);
        session.answer(&question, &done()).await;
    };
    let (written, ()) = join(write, script).await;
    assert_eq!(written.unwrap().context.as_bytes(), b"done");
}

#[tokio::test]
async fn the_failed_attempts_before_a_reply_are_logged() {
    let (mut log, writer) = std::io::pipe().unwrap();
    let subscriber = tracing_subscriber::fmt().with_max_level(Level::DEBUG);
    let subscriber = subscriber.with_writer(Arc::new(writer)).with_ansi(false);
    let logging = tracing::subscriber::set_default(subscriber.finish());
    let node = Node::listen().await;
    let (client, mut session) = node.connect(node.builder()).await;
    let read = client.bucket("default").get("key").send();
    let script = async {
        session.next().await;
        drop(session);
        let mut session = node.accept().await;
        let question = session.next().await;
        session.answer(&question, &found("value")).await;
    };
    let (object, ()) = join(read, script).await;
    assert!(object.is_ok());
    drop(logging);
    let mut lines = String::new();
    log.read_to_string(&mut lines).unwrap();
    let endpoint = node.endpoint();
    let expected = format!("a request got its reply after 1 attempt: {endpoint} (");
    assert!(lines.contains(&expected), "{lines}");
}

#[tokio::test]
async fn different_writes_have_different_request_ids() {
    let node = Node::listen().await;
    let (client, mut session) = node.connect(node.builder()).await;
    let bucket = client.bucket("default");
    let writes = join(bucket.put("a", "").send(), bucket.put("b", "").send());
    let script = async {
        let (one, other) = (session.next().await, session.next().await);
        assert_ne!(body::<Put>(&one).request, body::<Put>(&other).request);
        session.answer(&one, &done()).await;
        session.answer(&other, &done()).await;
    };
    let ((one, other), ()) = join(writes, script).await;
    assert!(one.is_ok() && other.is_ok());
}

#[tokio::test]
async fn a_connection_that_ends_inside_a_reply_is_reported_as_closed() {
    let node = Node::listen().await;
    let (client, mut session) = node.connect(node.builder().retries(0)).await;
    let write = client.bucket("default").put("key", "value").send();
    let script = async {
        session.next().await;
        session.say_bytes(&[0, 0, 0, 40, 1, 0, 17]).await.unwrap();
        drop(session);
    };
    let (written, ()) = join(write, script).await;
    let error = written.unwrap_err();
    let Error::Unreachable { attempts } = &error else {
        panic!("{error}");
    };
    assert_eq!((attempts.len(), attempts[0].in_doubt), (1, true));
    assert_eq!(*attempts[0].endpoint, node.endpoint());
    assert!(error.to_string().ends_with("7 bytes into a frame"), "{error}");
}

#[tokio::test]
async fn a_request_to_an_overloaded_node_is_retried_after_the_given_delay() {
    let node = Node::listen().await;
    let (client, mut session) = node.connect(node.builder()).await;
    let began = Instant::now();
    let read = client.bucket("default").get("key").send();
    let script = async {
        let question = session.next().await;
        let retry_after_ms = 300;
        let refusal = RequestError::Overloaded { retry_after_ms };
        session.refuse(&question, &refusal).await;
        let again = session.next().await;
        assert!(began.elapsed().as_millis() >= 300);
        assert_eq!(again.body, question.body);
        session.answer(&again, &found("value")).await;
    };
    let (object, ()) = join(read, script).await;
    assert!(object.is_ok());
}

#[tokio::test]
async fn a_request_fails_at_once_if_a_retry_would_be_too_late() {
    let node = Node::listen().await;
    let (client, mut session) = node.connect(node.builder()).await;
    let refusal = RequestError::Overloaded { retry_after_ms: u32::MAX };
    let began = Instant::now();
    let read = client.bucket("default").get("key").send();
    let script = async {
        let question = session.next().await;
        session.refuse(&question, &refusal).await;
    };
    let (object, ()) = join(read, script).await;
    assert_eq!(object.unwrap_err().refusal(), Some(&refusal));
    assert!(began.elapsed() < LONG);
}

#[tokio::test]
async fn a_missing_quorum_is_retried_and_then_reported_with_its_numbers() {
    let node = Node::listen().await;
    let (client, mut session) = node.connect(node.builder().retries(2)).await;
    let write = client.bucket("default").put("key", "value").send();
    let script = async {
        let first = session.next().await;
        session.refuse(&first, &UNREACHABLE).await;
        for _ in 0..2 {
            let again = session.next().await;
            assert_eq!(again.body, first.body);
            session.refuse(&again, &UNREACHABLE).await;
        }
    };
    let (written, ()) = join(write, script).await;
    let error = written.unwrap_err();
    assert_eq!(error.refusal(), Some(&UNREACHABLE));
    assert_eq!(error.attempts().len(), 3);
    assert!(error.outcome_is_unknown());
}

/// A node reports the time that it had, which is only what earlier attempts have left.
#[tokio::test]
async fn a_timeout_after_several_attempts_covers_all_of_them() {
    let node = Node::listen().await;
    let (client, mut session) = node.connect(node.builder().retries(1)).await;
    let write = client.bucket("default").put("key", "value").send();
    let late = RequestError::TimedOut { required: 2, acknowledged: 1, waited_ms: 7 };
    let script = async {
        for _ in 0..2 {
            let question = session.next().await;
            tokio::time::sleep(SHORT).await;
            session.refuse(&question, &late).await;
        }
    };
    let (written, ()) = join(write, script).await;
    let error = written.unwrap_err();
    assert!(error.outcome_is_unknown());
    let Error::TimedOut { after, attempts } = error else {
        panic!("{error}");
    };
    assert!(after >= 2 * SHORT && attempts.len() == 2, "{after:?}");
}

/// Connections 0 and 2 lead to the node that does not serve, so turns alone would try it twice.
#[tokio::test]
async fn a_request_is_retried_on_another_node_if_one_does_not_serve() {
    let (starting, serving) = (Node::listen().await, Node::listen().await);
    let builder = starting.builder().connections(3).retries(1);
    let builder = builder.endpoints([starting.endpoint(), serving.endpoint()]);
    let both = join(starting.accept(), starting.accept());
    let sessions = join(both, serving.accept());
    let (client, ((one, other), mut serving)) = join(builder.build(), sessions).await;
    let client = client.unwrap();
    let refusal = RequestError::NotServing { node: NodeId(1), cause: "starting".to_owned() };
    for mut session in [one, other] {
        let refusal = refusal.clone();
        tokio::spawn(async move {
            while let Some(question) = session.next_or_end().await {
                session.refuse(&question, &refusal).await;
            }
        });
    }
    tokio::spawn(async move {
        while let Some(question) = serving.next_or_end().await {
            serving.answer(&question, &found("value")).await;
        }
    });
    // Both handshakes are sent, but the client may not have read them yet.
    let bucket = client.bucket("default");
    while bucket.get("warm").await.is_err() {}
    for key in 0..9 {
        bucket.get([key]).await.unwrap();
    }
}

#[tokio::test]
async fn a_final_refusal_is_not_retried() {
    let node = Node::listen().await;
    let (client, mut session) = node.connect(node.builder()).await;
    let refusal = RequestError::TooManySiblings {
        siblings: 101,
        siblings_max: 100,
        bytes: 4_040,
        bytes_max: 16_777_216,
        values: found("one of them").values,
        context: b"covers them"[..].into(),
    };
    let write = client.bucket("default").put("key", "value").send();
    let script = async {
        let question = session.next().await;
        session.refuse(&question, &refusal).await;
        let again = tokio::time::timeout(SHORT, session.next()).await;
        assert!(again.is_err(), "only the caller can merge what nobody has read");
    };
    let (written, ()) = join(write, script).await;
    let error = written.unwrap_err();
    assert!(!error.outcome_is_unknown());
    assert_eq!(error.refusal(), Some(&refusal));
}

#[tokio::test]
async fn a_refused_retry_reports_the_unknown_outcome_of_an_earlier_attempt() {
    let node = Node::listen().await;
    let (client, mut session) = node.connect(node.builder()).await;
    let write = client.bucket("default").put("key", "value").send();
    let script = async {
        session.next().await;
        drop(session);
        let mut session = node.accept().await;
        let again = session.next().await;
        session.refuse(&again, &RequestError::ContextRequired).await;
    };
    let (written, ()) = join(write, script).await;
    let error = written.unwrap_err();
    assert!(error.outcome_is_unknown());
    assert_eq!(error.refusal(), Some(&RequestError::ContextRequired));
    let in_doubt = error.attempts().iter().map(|attempt| attempt.in_doubt);
    assert_eq!(in_doubt.collect::<Vec<_>>(), [true, false]);
}

#[tokio::test]
async fn the_deadline_of_a_write_attempt_is_capped_at_one_minute() {
    let node = Node::listen().await;
    let builder = node.builder().timeout(Duration::from_secs(600)).retries(0);
    let (client, mut session) = node.connect(builder).await;
    let script = async {
        let request = session.next().await;
        assert!(request.remaining_ms <= 60_000, "{request:?}");
        session.answer(&request, &done()).await;
    };
    let write = client.bucket("default").put("key", "value").send();
    join(write, script).await.0.unwrap();
}
