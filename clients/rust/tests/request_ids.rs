//! Request ids set by the caller.

use cartwheel_client::{Context, DeleteItem, PutItem, RequestId};
use cartwheel_wire::message::client::{DeleteBatch, Deleted, Outcomes, Put, PutBatch, PutDone, RequestError};
use cartwheel_wire::message::frame::Flags;
use futures::future::join;

use crate::script::{Node, body};

const GIVEN: RequestId = RequestId([7; 16]);

fn done() -> PutDone {
    let (context, explain) = (b"done"[..].into(), None);
    PutDone { context, explain, found: 0, total: None, version: None, replies: None }
}

fn deleted() -> Deleted {
    let (context, explain) = (b"done"[..].into(), None);
    Deleted { context, explain, found: 0, version: None }
}

#[tokio::test]
async fn a_write_with_a_given_request_id_keeps_one_id_and_is_marked_as_repeated() {
    let node = Node::listen().await;
    let (client, mut session) = node.connect(node.builder()).await;
    let bucket = client.bucket("default");
    let work = async {
        let put = bucket.put("key", "value").request_id(GIVEN);
        put.clone().first_attempt().await.unwrap();
        put.await.unwrap();
        let other = bucket.put("key", "other value").request_id(GIVEN);
        other.await.unwrap();
    };
    let script = async {
        let mut sent = Vec::new();
        for _ in 0..3 {
            let question = session.next().await;
            sent.push((body::<Put>(&question).request, question.flags));
            session.answer(&question, &done()).await;
        }
        let [(first, flags), (second, repeated), (other, _)] = sent[..] else {
            panic!("{sent:?}");
        };
        assert_eq!((flags, repeated), (Flags::REQUEST, Flags::REPEATED));
        assert_eq!(first, second);
        assert_ne!(first, other, "another value is another write");
    };
    join(work, script).await;
}

#[tokio::test]
async fn each_item_of_a_batch_can_have_a_given_request_id() {
    let node = Node::listen().await;
    let (client, mut session) = node.connect(node.builder()).await;
    let bucket = client.bucket("default");
    let work = async {
        let given = || PutItem::new("a", "value").request_id(GIVEN);
        let puts = [given(), given(), PutItem::new("a", "value")];
        bucket.put_batch(puts).await;
        let context = Context::default();
        let given = || DeleteItem::new("a", &context).request_id(GIVEN);
        let deletes = [given(), given(), ("a", &context).into()];
        bucket.delete_batch(deletes).await;
    };
    let script = async {
        let question = session.next().await;
        let puts: PutBatch = body(&question);
        assert_eq!(puts.items[0].request, puts.items[1].request);
        assert_ne!(puts.items[1].request, puts.items[2].request);
        let items: Vec<Result<_, RequestError>> = vec![Ok(done()), Ok(done()), Ok(done())];
        session.answer(&question, &Outcomes { items }).await;
        let question = session.next().await;
        let deletes: DeleteBatch = body(&question);
        assert_eq!(deletes.items[0].request, deletes.items[1].request);
        assert_ne!(deletes.items[1].request, deletes.items[2].request);
        let items: Vec<Result<_, RequestError>> = vec![Ok(deleted()), Ok(deleted()), Ok(deleted())];
        session.answer(&question, &Outcomes { items }).await;
    };
    join(work, script).await;
}
