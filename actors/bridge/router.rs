//! The handlers of a node, by kind of message.

use std::any::Any;
use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Addr, Context, Handler};
use bytes::Bytes;
use cartwheel::message::client::RequestError;
use cartwheel::message::{Kind, Message, decode, decode_exact, encode, encode_as};
use cartwheel::node::NodeId;
use cartwheel::ring::layout::Authority;
use futures::future::LocalBoxFuture;

use super::call_error::CallError;
use crate::runtime::{Account, Trace};

type Reply<T> = LocalBoxFuture<'static, Result<T, RequestError>>;

/// Metadata of a request.
#[derive(Clone, Debug)]
pub struct Envelope {
    /// The encoded length of the request; `None` for a local call.
    pub len: Option<usize>,
    /// The time that the sender waits for the reply.
    pub wait: Duration,
    /// Whether the sender may have sent the request before.
    pub is_repeated: bool,
    /// `None` for the request of a node.
    pub authority: Option<Authority>,
    /// The memory of the client; `None` for the request of a node.
    pub account: Option<Arc<Account>>,
    pub trace: Trace,
}

impl Envelope {
    pub fn within(wait: Duration) -> Self {
        Self { len: None, wait, is_repeated: false, authority: None, account: None, trace: Trace::default() }
    }
}

/// A request, wrapped as a message for the handling actor.
pub struct Call<M>(pub M);

impl<M: Message<Reply: 'static>> actix::Message for Call<M> {
    type Result = Result<M::Reply, RequestError>;
}

#[derive(Default)]
pub struct Router {
    handlers: BTreeMap<Kind, Box<dyn ErasedHandler>>,
}

impl Router {
    /// Adds the handler of a message kind, replacing any earlier handler of that kind.
    pub fn route<M, F>(&mut self, handler: impl Fn(M) -> F + Send + Sync + 'static)
    where
        M: Message + 'static,
        M::Reply: 'static,
        F: Future<Output = Result<M::Reply, RequestError>> + 'static,
    {
        self.insert(move |message, _| Box::pin(handler(message)));
    }

    /// Like `route`, for a handler that is an actor of `node`.
    pub fn to_actor<M, A>(&mut self, node: NodeId, actor: &Addr<A>)
    where
        M: Message<Reply: Send + 'static> + Send + 'static,
        A: Actor<Context = Context<A>> + Handler<Call<M>>,
    {
        let actor = actor.clone();
        self.route(move |message: M| {
            let reply = actor.send(Call(message));
            async move { reply.await.unwrap_or(Err(RequestError::Restarted { node })) }
        });
    }

    /// Like `route`, for a handler that also gets the sender's timeout.
    pub fn route_within<M, F>(&mut self, handler: impl Fn(M, Duration) -> F + Send + Sync + 'static)
    where
        M: Message + 'static,
        M::Reply: 'static,
        F: Future<Output = Result<M::Reply, RequestError>> + 'static,
    {
        self.insert(move |message, envelope| Box::pin(handler(message, envelope.wait)));
    }

    /// Like `route_within`, for a handler that also learns who has sent the request, and whether it is a retry.
    pub fn route_command<M, F>(&mut self, handler: impl Fn(M, Envelope) -> F + Send + Sync + 'static)
    where
        M: Message + 'static,
        M::Reply: 'static,
        F: Future<Output = Result<M::Reply, RequestError>> + 'static,
    {
        self.insert(move |message, envelope| Box::pin(handler(message, envelope)));
    }

    /// Like `route`, for a handler that also gets the encoded length of the message.
    pub fn route_with_len<M, F>(&mut self, handler: impl Fn(M, usize) -> F + Send + Sync + 'static)
    where
        M: Message + 'static,
        M::Reply: 'static,
        F: Future<Output = Result<M::Reply, RequestError>> + 'static,
    {
        self.insert(move |message, envelope| {
            let len = envelope.len.unwrap_or_else(|| encode(&message).len());
            Box::pin(handler(message, len))
        });
    }

    fn insert<M>(&mut self, handle: impl Fn(M, Envelope) -> Reply<M::Reply> + Send + Sync + 'static)
    where
        M: Message + 'static,
        M::Reply: 'static,
    {
        let handle = Box::new(handle);
        let handler = TypedHandler::<M> { handle };
        self.handlers.insert(M::KIND, Box::new(handler));
    }

    /// Fails if one of these kinds has no handler.
    pub fn check(&self, kinds: impl IntoIterator<Item = Kind>) -> Result<(), MissingHandler> {
        for kind in kinds {
            if !self.handlers.contains_key(&kind) {
                return Err(MissingHandler { kind });
            }
        }
        Ok(())
    }

    /// Handles a message without encoding, within `wait`.
    pub async fn local<M>(&self, message: M, wait: Duration) -> Result<M::Reply, CallError>
    where
        M: Message + 'static,
        M::Reply: 'static,
    {
        let kind = M::KIND.0;
        let unknown = CallError::Refused(RequestError::UnknownKind { kind });
        let Some(handler) = self.handlers.get(&M::KIND) else {
            return Err(unknown);
        };
        let reply = handler.typed(Box::new(message), wait).await.map_err(CallError::Refused)?;
        reply.downcast().map(|reply| *reply).map_err(|_| unknown)
    }

    /// Handles an encoded message.
    pub fn encoded(&self, kind: Kind, body: Bytes, envelope: Envelope) -> Reply<Bytes> {
        match self.handlers.get(&kind) {
            Some(handler) => handler.encoded(kind, body, envelope),
            None => {
                let Kind(kind) = kind;
                Box::pin(async move { Err(RequestError::UnknownKind { kind }) })
            }
        }
    }
}

trait ErasedHandler: Send + Sync {
    fn typed(&self, message: Box<dyn Any>, wait: Duration) -> Reply<Box<dyn Any>>;
    fn encoded(&self, kind: Kind, body: Bytes, envelope: Envelope) -> Reply<Bytes>;
}

struct TypedHandler<M: Message> {
    #[allow(clippy::type_complexity)]
    handle: Box<dyn Fn(M, Envelope) -> Reply<M::Reply> + Send + Sync>,
}

impl<M: Message + 'static> ErasedHandler for TypedHandler<M>
where
    M::Reply: 'static,
{
    fn typed(&self, message: Box<dyn Any>, wait: Duration) -> Reply<Box<dyn Any>> {
        let Ok(message) = message.downcast::<M>() else {
            let kind = M::KIND.0;
            return Box::pin(async move { Err(RequestError::UnknownKind { kind }) });
        };
        let reply = (self.handle)(*message, Envelope::within(wait));
        Box::pin(async move { Ok(Box::new(reply.await?) as Box<dyn Any>) })
    }

    fn encoded(&self, kind: Kind, body: Bytes, envelope: Envelope) -> Reply<Bytes> {
        // With `const`, only one decoder is compiled for each message.
        let decoded =
            if const { M::KIND.has_named_fields() } { decode_exact::<M>(kind, &body) } else { decode(kind, &body) };
        match decoded {
            Ok(message) => {
                let len = Some(body.len());
                let reply = (self.handle)(message, Envelope { len, ..envelope });
                Box::pin(async move { Ok(encode_as(kind, &reply.await?)) })
            }
            Err(error) => Box::pin(async move { Err(RequestError::malformed(error)) }),
        }
    }
}

/// A message kind without a handler: the node does not start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no handler is registered for kind {kind}")]
pub struct MissingHandler {
    pub kind: Kind,
}
