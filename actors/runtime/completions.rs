//! The store's completions as the messages of an actor.

use actix::dev::ToEnvelope;
use actix::{Actor, Addr, Handler, Message};
use cartwheel::store::{Completion, CompletionSink};

use super::mailbox::post;

/// Completed reads and writes, in the order in which the store has completed them.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct Completions(pub(crate) Vec<Completion>);

/// Sends store completions to an actor. Their number is bounded by the batches and loads that the actor has submitted.
pub(crate) struct Sink<A: Actor>(pub(crate) Addr<A>);

impl<A> CompletionSink for Sink<A>
where
    A: Actor + Handler<Completions>,
    A::Context: ToEnvelope<A, Completions>,
{
    fn complete(&self, completions: Vec<Completion>) {
        post(&self.0, Completions(completions));
    }
}
