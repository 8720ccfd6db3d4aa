//! Batches: an outcome for each item, in order.

use bytes::Bytes;
use cartwheel_client::{AttemptError, BadAnswer, Context, Error, PutItem, RequestError};
use cartwheel_wire::message::client::{DeleteBatch, Deleted, GetBatch, Outcomes, PutBatch, PutDone, QuorumOptions};
use futures::future::join;

use crate::script::{Node, body, found};

fn done(key: &Bytes) -> Result<PutDone, RequestError> {
    Ok(PutDone { context: key.clone(), explain: None, found: 0, total: None, version: None, replies: None })
}

#[tokio::test]
async fn each_item_has_its_own_outcome_in_order() {
    let node = Node::listen().await;
    let (client, mut session) = node.connect(node.builder()).await;
    let read = client.bucket("default").get_batch(["a", "b", "c"]).r(1).send();
    let refusal = RequestError::KeyLength { len: 1025, limit: 1024 };
    let script = async {
        let question = session.next().await;
        let batch: GetBatch = body(&question);
        let r = 1.into();
        let options = QuorumOptions { r, ..QuorumOptions::default() };
        assert!(batch.items.iter().all(|item| item.options == options));
        let items = vec![Ok(found("A")), Err(refusal.clone()), Ok(found("C"))];
        session.answer(&question, &Outcomes { items }).await;
    };
    let (outcomes, ()) = join(read, script).await;
    let [a, b, c] = &outcomes[..] else { panic!("{outcomes:?}") };
    assert_eq!(a.as_ref().unwrap().value().unwrap().unwrap(), "A");
    std::assert_matches!(b, Err(Error::Refused { refusal: found, .. }) if *found == refusal);
    assert_eq!(c.as_ref().unwrap().value().unwrap().unwrap(), "C");
}

#[tokio::test]
async fn only_items_with_a_temporary_refusal_are_retried_with_the_same_request_id() {
    let node = Node::listen().await;
    let (client, mut session) = node.connect(node.builder()).await;
    let items = ["a", "b", "c"].map(|key| PutItem::new(key, "value"));
    let write = client.bucket("default").put_batch(items).send();
    let script = async {
        let question = session.next().await;
        let first: PutBatch = body(&question);
        let retry_after_ms = 1;
        let items = vec![
            done(&first.items[0].key),
            Err(RequestError::Overloaded { retry_after_ms }),
            Err(RequestError::ContextRequired),
        ];
        session.answer(&question, &Outcomes { items }).await;
        let question = session.next().await;
        let again: PutBatch = body(&question);
        assert_eq!(again.items, first.items[1..2]);
        let items = vec![done(&again.items[0].key)];
        session.answer(&question, &Outcomes { items }).await;
    };
    let (outcomes, ()) = join(write, script).await;
    let [a, b, c] = &outcomes[..] else { panic!("{outcomes:?}") };
    assert_eq!(a.as_ref().unwrap().context.as_bytes(), b"a");
    assert_eq!(b.as_ref().unwrap().context.as_bytes(), b"b");
    let refused = c.as_ref().unwrap_err();
    assert_eq!(refused.refusal(), Some(&RequestError::ContextRequired));
    assert_eq!(refused.attempts().len(), 1);
}

/// The first frame may have been applied although its connection broke, so an item that is refused in
/// the second may be stored.
#[tokio::test]
async fn an_item_refused_after_a_lost_frame_has_an_unknown_outcome() {
    let node = Node::listen().await;
    let (client, mut session) = node.connect(node.builder()).await;
    let items = ["a", "b"].map(|key| PutItem::new(key, "value"));
    let write = client.bucket("default").put_batch(items).send();
    let script = async {
        let first: PutBatch = body(&session.next().await);
        drop(session);
        let mut session = node.accept().await;
        let question = session.next().await;
        assert_eq!(body::<PutBatch>(&question), first);
        let refused = Err(RequestError::ContextRequired);
        let items = vec![done(&first.items[0].key), refused];
        session.answer(&question, &Outcomes { items }).await;
    };
    let (outcomes, ()) = join(write, script).await;
    assert!(outcomes[0].is_ok());
    let refused = outcomes[1].as_ref().unwrap_err();
    assert!(refused.outcome_is_unknown(), "{refused:?}");
    let causes: Vec<&AttemptError> = refused.attempts().iter().map(|attempt| &attempt.cause).collect();
    std::assert_matches!(causes[..], [AttemptError::Connection(_), AttemptError::Refused(_)]);
}

#[tokio::test]
async fn an_item_whose_first_attempt_is_unknown_keeps_an_unknown_outcome() {
    let node = Node::listen().await;
    let (client, mut session) = node.connect(node.builder()).await;
    let write = client.bucket("default").put_batch([PutItem::new("a", "value")]);
    let open = RequestError::TimedOut { required: 2, acknowledged: 1, waited_ms: 10 };
    let script = async {
        for refusal in [open, RequestError::ContextRequired] {
            let question = session.next().await;
            let items: Vec<Result<PutDone, _>> = vec![Err(refusal)];
            session.answer(&question, &Outcomes { items }).await;
        }
    };
    let (outcomes, ()) = join(write.send(), script).await;
    let [Err(error)] = &outcomes[..] else { panic!("{outcomes:?}") };
    assert!(error.outcome_is_unknown());
    assert_eq!(error.attempts().len(), 2);
}

#[tokio::test]
async fn items_that_did_not_fit_one_reply_are_requested_again() {
    let node = Node::listen().await;
    let (client, mut session) = node.connect(node.builder()).await;
    let keys = ["a", "b", "c"];
    let read = client.bucket("default").get_batch(keys).send();
    let too_large = || Err(RequestError::AnswerTooLarge { len: 60_000_000, limit: 34_603_008 });
    let script = async {
        for (asked, fit) in [(3, 2), (1, 1)] {
            let question = session.next().await;
            assert_eq!(body::<GetBatch>(&question).items.len(), asked);
            let items = (0..asked).map(|item| if item < fit { Ok(found("value")) } else { too_large() }).collect();
            session.answer(&question, &Outcomes { items }).await;
        }
    };
    let (outcomes, ()) = join(read, script).await;
    assert!(outcomes.iter().all(Result::is_ok), "{outcomes:?}");
}

#[tokio::test]
async fn an_item_that_fits_no_reply_is_refused() {
    let node = Node::listen().await;
    let (client, mut session) = node.connect(node.builder()).await;
    let read = client.bucket("default").get_batch(["a", "b"]).send();
    let refusal = RequestError::AnswerTooLarge { len: 2, limit: 1 };
    let script = async {
        let question = session.next().await;
        let refused = Err::<Deleted, _>(refusal.clone());
        let items = vec![refused; 2];
        session.answer(&question, &Outcomes { items }).await;
    };
    let (outcomes, ()) = join(read, script).await;
    let refused =
        |outcome: &Result<_, Error>| matches!(outcome, Err(Error::Refused { refusal: found, .. }) if *found == refusal);
    assert!(outcomes.len() == 2 && outcomes.iter().all(refused));
}

#[tokio::test]
async fn a_long_batch_is_sent_in_parts() {
    let node = Node::listen().await;
    let (client, mut session) = node.connect(node.builder()).await;
    let context = Context::from_bytes("seen");
    let items = (0..1_500_u32).map(|key| (key.to_be_bytes(), context.clone()));
    let delete = client.bucket("default").delete_batch(items).send();
    let script = async {
        for expected in [1024, 476] {
            let question = session.next().await;
            let batch: DeleteBatch = body(&question);
            assert_eq!(batch.items.len(), expected);
            let items = batch.items.into_iter().map(|item| {
                let (context, explain) = (item.key, None);
                Ok(Deleted { context, explain, found: 0, version: None })
            });
            let items: Vec<Result<Deleted, RequestError>> = items.collect();
            session.answer(&question, &Outcomes { items }).await;
        }
    };
    let (outcomes, ()) = join(delete, script).await;
    for (key, outcome) in outcomes.iter().enumerate() {
        let context = &outcome.as_ref().unwrap().context;
        assert_eq!(context.as_bytes(), (key as u32).to_be_bytes());
    }
    assert_eq!(outcomes.len(), 1_500);
}

#[tokio::test]
async fn too_few_outcomes_are_an_invalid_reply() {
    let node = Node::listen().await;
    let (client, mut session) = node.connect(node.builder()).await;
    let read = client.bucket("default").get_batch(["a", "b"]).send();
    let script = async {
        let question = session.next().await;
        let items = vec![Ok::<_, RequestError>(found("A"))];
        session.answer(&question, &Outcomes { items }).await;
    };
    let (outcomes, ()) = join(read, script).await;
    let expected = BadAnswer::Outcomes { asked: 2, answered: 1 };
    let bad = |outcome: &Result<_, Error>| matches!(outcome, Err(Error::BadAnswer { cause, .. }) if *cause == expected);
    assert!(outcomes.len() == 2 && outcomes.iter().all(bad));
}

#[tokio::test]
async fn an_empty_batch_sends_nothing() {
    let node = Node::listen().await;
    let (client, _session) = node.connect(node.builder()).await;
    let keys: [&str; 0] = [];
    assert!(client.bucket("default").get_batch(keys).await.is_empty());
}
