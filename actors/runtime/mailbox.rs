//! Mailboxes, and the only code that sends without a bound.
//!
//! A mailbox bounds each sender, not its queue. Credits bound the messages sent here: those of a
//! session, those of a coordinator for each peer, the batches of the committer. A peer with unknown
//! buckets costs at most one message for each request that it forwards.
#![allow(clippy::disallowed_methods)]

use actix::dev::ToEnvelope;
use actix::dev::channel::{AddressReceiver, channel};
use actix::{Actor, Addr, Context, Handler, Message, Recipient};

/// As in actix.
const SENDER_BOUND: usize = 16;

/// The mailbox of an actor that has not started: its address is known before the actor exists.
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

    /// The address of the future actor.
    pub fn address(&self) -> Addr<A> {
        self.address.clone()
    }

    /// The context that the actor starts with.
    pub fn into_context(self) -> Context<A> {
        Context::with_receiver(self.receiver)
    }
}

/// Sends a message covered by its sender's credits. A message to an ended actor is lost: its shard has
/// failed, and the operations that wait for it time out.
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
