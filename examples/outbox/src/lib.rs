//! An outbox: each change of an order is published to another system, at least once and in order for each key.
//!
//! The application writes an order once, to the bucket `orders`. That bucket's history is the outbox, so there is no
//! second write that could fail alone.

use actix::{Actor, Context, Handler, ResponseFuture, Supervised};
use cartwheel::key::BucketId;
use cartwheel::message::client::{ErrorKind, KeyChange, RequestError};
use cartwheel_actors::extension::{ConsumedHistory, Extension, NoSettings, NodeHandle};

/// A linearizable bucket with a history.
pub const ORDERS: &str = "orders";

/// The client of the other system, such as a message broker.
pub trait Broker: Clone + Unpin + 'static {
    /// Returns once the other system has stored the change durably. `history` and the change's position identify the
    /// change. Give the call a timeout: a call that never returns stalls the outbox.
    fn publish(&self, history: BucketId, change: KeyChange) -> impl Future<Output = Result<(), String>>;
}

/// The extension. `connect` makes the client of each node.
pub fn extension<B: Broker>(connect: impl Fn(NodeHandle) -> B + Send + Sync + 'static) -> Extension {
    Extension::new("outbox", move |node, NoSettings {}| Outbox { broker: connect(node) })
        .consumes_history(|_| ORDERS.to_owned())
        .build()
}

struct Outbox<B> {
    broker: B,
}

impl<B: Broker> Actor for Outbox<B> {
    type Context = Context<Self>;
}

impl<B: Broker> Supervised for Outbox<B> {}

impl<B: Broker> Handler<ConsumedHistory> for Outbox<B> {
    type Result = ResponseFuture<Result<(), RequestError>>;

    fn handle(&mut self, consumed: ConsumedHistory, _: &mut Self::Context) -> Self::Result {
        let broker = self.broker.clone();
        Box::pin(async move {
            // One change at a time, and none after a failure: otherwise a change could overtake an earlier one.
            for change in consumed.changes {
                if let Err(message) = broker.publish(consumed.history, change).await {
                    return Err(RequestError::Other { kind: ErrorKind::Retry, message });
                }
            }
            Ok(())
        })
    }
}
