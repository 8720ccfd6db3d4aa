//! Actor mailboxes, and the only code that sends messages without a mailbox limit.
//!
//! An actix mailbox limits each sender, but not the total queue. Instead, credits limit the messages sent from this
//! module: a session's credits, a coordinator's credits for each peer, and the committer's batches. A peer that names
//! unknown buckets causes at most one message per forwarded request.
#![allow(clippy::disallowed_methods)]

use actix::dev::ToEnvelope;
use actix::dev::channel::{AddressReceiver, channel};
use actix::{Actor, Addr, Context, Handler, Message, Recipient};

/// The mailbox limit per sender, the same as actix's default.
const SENDER_BOUND: usize = 16;

/// The mailbox of an actor that has not started, so that the actor's address is known before the actor exists.
pub struct Mailbox<A: Actor> {
    address: Addr<A>,
    receiver: AddressReceiver<A>,
}

impl<A: Actor<Context = Context<A>>> Mailbox<A> {
    pub fn new() -> Self {
        let (sender, receiver) = channel(SENDER_BOUND);
        let address = Addr::new(sender);
        Self { address, receiver }
    }

    /// The address that the actor will have.
    pub fn address(&self) -> Addr<A> {
        self.address.clone()
    }

    /// The context that the actor starts with.
    pub fn into_context(self) -> Context<A> {
        Context::with_receiver(self.receiver)
    }
}

/// Sends a message, which the sender's credits must cover. A message to an ended actor is lost: the actor's shard has
/// failed, and the operations that wait for a reply time out.
pub fn post<A, M>(address: &Addr<A>, message: M)
where
    A: Actor + Handler<M>,
    A::Context: ToEnvelope<A, M>,
    M: Message + Send + 'static,
    M::Result: Send,
{
    address.do_send(message);
}

/// Like `post`, for a `Recipient`.
pub fn post_to<M>(recipient: &Recipient<M>, message: M)
where
    M: Message + Send + 'static,
    M::Result: Send,
{
    recipient.do_send(message);
}
