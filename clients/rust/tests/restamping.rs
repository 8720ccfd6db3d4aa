//! New stamps for writes whose stamp a node has refused.

use cartwheel_client::{PutItem, RequestError};
use cartwheel_wire::message::client::{Outcomes, Put, PutDone};
use futures::future::join;

use crate::script::{Node, body};

const TIME_MS: u64 = 1_800_000_000_000;

const TOO_OLD: RequestError = RequestError::WrongStamp { offset_ms: -90_000, time_ms: TIME_MS + 90_000 };

#[tokio::test]
async fn a_write_with_a_stale_stamp_gets_a_later_stamp() {
    let node = Node::listen().await.with_time(TIME_MS);
    let (client, mut session) = node.connect(node.builder().retries(0)).await;
    let write = client.bucket("default").put("key", "value").send();
    let script = async {
        let first = session.next().await;
        session.refuse(&first, &TOO_OLD).await;
        let second = session.next().await;
        let time = body::<Put>(&second).issued.unwrap().stamp.time();
        assert!(time.0 >= TIME_MS + 90_000, "{time:?}");
        let done =
            PutDone { context: b"done"[..].into(), explain: None, found: 0, total: None, version: None, replies: None };
        session.answer(&second, &done).await;
    };
    join(write, script).await.0.unwrap();
}

#[tokio::test]
async fn a_write_with_an_unknown_outcome_is_not_restamped() {
    let node = Node::listen().await.with_time(TIME_MS);
    let (client, mut session) = node.connect(node.builder()).await;
    let write = client.bucket("default").put("key", "value").send();
    let script = async {
        session.next().await;
        drop(session);
        let mut session = node.accept().await;
        let again = session.next().await;
        session.refuse(&again, &TOO_OLD).await;
        session
    };
    let error = join(write, script).await.0.unwrap_err();
    assert!(error.outcome_is_unknown());
    assert_eq!(error.attempts().len(), 2, "{error}");
}

#[tokio::test]
async fn a_batch_item_with_an_unknown_outcome_is_not_restamped() {
    let node = Node::listen().await.with_time(TIME_MS);
    let (client, mut session) = node.connect(node.builder()).await;
    let items = [PutItem::new("key", "value")];
    let write = client.bucket("default").put_batch(items).send();
    let script = async {
        session.next().await;
        drop(session);
        let mut session = node.accept().await;
        let again = session.next().await;
        let items = vec![Err::<PutDone, _>(TOO_OLD)];
        session.answer(&again, &Outcomes { items }).await;
        session
    };
    let error = join(write, script).await.0.remove(0).unwrap_err();
    assert!(error.outcome_is_unknown());
    assert_eq!(error.attempts().len(), 2, "{error}");
}
