//! The driver of a coordinator or a resolver, which sends one step at a time, and so can stop after any step.

use super::registers::Registers;
use crate::consensus::messages::transaction::{IntentOwner, KeyAddress, StepReply};
use crate::coordination::transaction::{Committed, KeyStep, Resolution, Transaction, UnresolvedTransaction};
use crate::message::client::{Got, RequestError};

/// A task that needs more tries than this is in a livelock.
const TRIES_MAX: usize = 100;

#[derive(Debug, Default)]
pub(super) struct Task {
    transaction: Option<Transaction>,
    resolution: Option<Resolution>,
    /// The replies to the current set of steps, in the order of their arrival.
    replies: Vec<Result<StepReply, RequestError>>,
    /// Whether the steps of a set arrive from the last to the first.
    pub(super) is_reversed: bool,
    /// The steps that have got a reply.
    pub(super) sent: Vec<KeyStep>,
    /// The reply for the client.
    pub(super) reply: Option<Result<Committed, RequestError>>,
}

impl Task {
    pub(super) fn coordinator(transaction: Transaction) -> Self {
        Self { transaction: Some(transaction), ..Self::default() }
    }

    /// `key` is the key at which the resolver has met an intent.
    pub(super) fn resolver(owner: IntentOwner, key: Option<KeyAddress>) -> Self {
        Self { resolution: Some(Resolution::of(UnresolvedTransaction { owner, key })), ..Self::default() }
    }

    fn steps(&self) -> Vec<KeyStep> {
        let mut steps = match (&self.transaction, &self.resolution) {
            (Some(transaction), _) => transaction.steps(),
            (None, Some(resolution)) => resolution.steps(),
            (None, None) => Vec::new(),
        };
        if self.is_reversed {
            steps.reverse();
        }
        steps
    }

    /// `None` after the end.
    pub(super) fn next_step(&self) -> Option<KeyStep> {
        self.steps().get(self.replies.len()).cloned()
    }

    /// Takes the reply to the next step. The machine advances once the whole set has its replies.
    pub(super) fn take_reply(&mut self, reply: Result<StepReply, RequestError>) {
        let steps = self.steps();
        self.sent.push(steps[self.replies.len()].clone());
        self.replies.push(reply);
        if self.replies.len() < steps.len() {
            return;
        }
        let mut replies = std::mem::take(&mut self.replies);
        if self.is_reversed {
            replies.reverse();
        }
        if let Some(resolution) = &mut self.resolution {
            resolution.advance(replies.into_iter().map(|reply| reply.unwrap()).collect());
            return;
        }
        self.reply = self.transaction.as_mut().unwrap().advance(replies);
        if self.reply.is_some() {
            self.resolution = self.transaction.take().unwrap().into_resolution();
        }
    }

    /// Sends up to `count` steps, and stops at a step that has to wait.
    pub(super) fn send(&mut self, registers: &mut Registers, count: usize) {
        for _ in 0..count {
            let Some(step) = self.next_step() else { return };
            let Ok(reply) = registers.step(&step) else { return };
            self.take_reply(Ok(reply));
        }
    }

    /// Runs to the end. A resolver settles each attempt for which a step has to wait.
    pub(super) fn run(&mut self, registers: &mut Registers) {
        for _ in 0..TRIES_MAX {
            let Some(step) = self.next_step() else { return };
            match registers.step(&step) {
                Ok(reply) => self.take_reply(Ok(reply)),
                Err(owner) => Self::resolver(owner, Some(step.0)).run(registers),
            }
        }
        panic!("the task does not end: {self:?}");
    }

    /// Runs a coordinator to the end, and returns the reply for its client.
    pub(super) fn finish(&mut self, registers: &mut Registers) -> Result<Committed, RequestError> {
        self.run(registers);
        self.reply.clone().unwrap()
    }
}

/// A get that calls a resolver if it has to wait.
pub(super) fn get_with_resolver(registers: &mut Registers, key: &KeyAddress) -> Got {
    if let Err(owner) = registers.get(key) {
        Task::resolver(owner, Some(key.clone())).run(registers);
    }
    registers.get(key).expect("the resolver has left the intent")
}
