//! The requests that wait at a proposer until the intent of their key is resolved (TRANSACTIONS.md, "Rules").

use std::time::Duration;

use super::dispatch::Proposer;
use super::request::Request;
use super::state::Blocked;
use crate::consensus::messages::transaction::{IntentOwner, KeyAddress};
use crate::coordination::step::Effect;
use crate::coordination::transaction::UnresolvedTransaction;
use crate::limits::{FORWARD_CREDIT_BYTES, FORWARD_CREDITS};
use crate::message::client::RequestError;
use crate::store::StoredKey;

/// An intent normally lasts two writes. After this time, its coordinator is probed, and the requests look at the key again,
/// since another proposer may have resolved the intent.
const LOOK_AGAIN_AFTER: Duration = Duration::from_millis(50);

/// A blocked request keeps the forward credits of its sender, some of which the resolution of the intent needs.
const BLOCKED_MAX: usize = FORWARD_CREDITS as usize / 4;
const BLOCKED_BYTES_MAX: usize = FORWARD_CREDIT_BYTES / 4;

impl<C> Proposer<'_, C> {
    /// Parks a request until the intent of `owner` is resolved. Replies `Overloaded` if too many requests are parked.
    pub(super) fn block(&mut self, mut request: Box<Request<C>>, owner: IntentOwner) {
        let mut count = 0;
        let mut bytes = 0;
        for blocked in self.state().blocked.values() {
            count += blocked.requests.len();
            bytes += blocked.bytes;
        }
        if count >= BLOCKED_MAX || bytes >= BLOCKED_BYTES_MAX {
            return self.reply(&mut request, Err(RequestError::overloaded()));
        }
        let (key, since) = (request.target.stored.clone(), self.now);
        let blocked = self.state().blocked.entry(key);
        let blocked =
            blocked.or_insert_with(|| Blocked { owner: owner.clone(), since, bytes: 0, requests: Vec::new() });
        blocked.owner = owner;
        blocked.bytes += request.message.len();
        blocked.requests.push(request);
    }

    /// Puts the blocked requests of a key right behind a request of the batch that resolves an intent, so that no later
    /// prepare overtakes them. Those that exceed `len_max` lead the next batch.
    pub(super) fn unblock(&mut self, key: &StoredKey, batch: &mut Vec<Box<Request<C>>>, len_max: usize) {
        if self.state().blocked.is_empty() {
            return;
        }
        let Some(at) = batch.iter().position(|request| request.operation.resolves_intent()) else {
            return;
        };
        let Some(blocked) = self.state().blocked.remove(key) else {
            return;
        };
        batch.splice(at + 1..at + 1, blocked.requests);
        let rest = batch.split_off(batch.len().min(len_max));
        self.state().queues.entry(key.clone()).or_default().splice(0..0, rest);
    }

    /// For each key blocked for `LOOK_AGAIN_AFTER`, asks the resolver to check the intent, and dispatches the requests.
    pub(super) fn sweep_blocked(&mut self) {
        let now = self.now;
        let is_due = |_: &StoredKey, blocked: &mut Blocked<C>| now.since(blocked.since) >= LOOK_AGAIN_AFTER;
        for (stored, blocked) in Vec::from_iter(self.state().blocked.extract_if(.., is_due)) {
            let key = Some(KeyAddress { bucket: stored.bucket(), key: stored.key() });
            self.effects.push(Effect::Resolve(Box::new(UnresolvedTransaction { owner: blocked.owner, key })));
            for request in blocked.requests {
                self.dispatch(request);
            }
        }
    }
}
