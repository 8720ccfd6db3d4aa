//! From changed keys to events: a strict majority get of each key, which must reflect the logged writes.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use cartwheel::coordination::{ClientRequest, KeyRequest};
use cartwheel::feed::{Changed, PageStates, Scope, StateOutcome, state_of_reply};
use cartwheel::message::client::{Get, Got, Part, QuorumOptions, RequestError};
use cartwheel::node::NodeId;
use cartwheel::time::Moment;
use cartwheel::version::{Context, ContextSecret};
use tokio::sync::{Semaphore, oneshot};

use crate::frames::ReplyTo;
use crate::runtime::Reservation;
use crate::shard::ShardDispatcher;

/// The most gets of all watches in flight.
pub const GETS_MAX: usize = 400;

/// A page counts twice, which leaves room for its encoding. In base64, that is a third longer than the page.
const COPIES: usize = 2;

/// The quorum gets for one page of a watch.
pub struct Gets<'a> {
    pub shards: &'a ShardDispatcher,
    pub secret: &'a ContextSecret,
    pub credits: &'a Arc<Semaphore>,
    pub scope: &'a Scope,
    /// The client's memory for the states that were read.
    pub held: &'a Reservation,
    pub deadline: Moment,
    /// `Settled` or `Outbox`.
    pub part: &'a Part,
    /// The states on which the members have agreed, and which take no get.
    pub agreed: &'a BTreeMap<Bytes, Got>,
}

pub enum States {
    /// The states of the first keys: as many as fit into a reply, and at least one.
    Read(Vec<Got>),
    /// No reachable owner has a write that these members have logged.
    Unreplicated(Vec<NodeId>),
}

impl Gets<'_> {
    /// Reads the changed keys in order, until the page is full or a get fails.
    pub async fn states(&self, changed: &[Changed]) -> Result<States, RequestError> {
        let mut page = PageStates::with_capacity(changed.len());
        while page.states.len() < changed.len() {
            let unread = &changed[page.states.len()..];
            let Some((count, _reserved)) = self.reserve(unread, &page) else {
                if page.states.is_empty() {
                    return Err(RequestError::overloaded());
                }
                break;
            };
            let results = self.get(&unread[..count]).await?;
            for (key, mut result) in unread.iter().zip(results) {
                if let Err(RequestError::NotCaughtUp { asked }) = result
                    && key.is_lost(self.scope, asked)
                {
                    // The logged write will never arrive, so the event has the state that is left.
                    let mut without_context = key.clone();
                    without_context.context = Context::default();
                    result = self.get(&[without_context]).await?.remove(0);
                }
                let bytes_before = page.bytes();
                let outcome = page.add(&key.key, result);
                self.held.add(COPIES * (page.bytes() - bytes_before));
                match outcome {
                    StateOutcome::Added => {}
                    StateOutcome::PageEnded => return Ok(States::Read(page.states)),
                    StateOutcome::Unreplicated => return Ok(States::Unreplicated(key.sources.clone())),
                    StateOutcome::Failed(error) => return Err(error),
                }
            }
        }
        Ok(States::Read(page.states))
    }

    /// The number of keys to read next, and their memory; `None` if the page or the client's share is full.
    fn reserve(&self, unread: &[Changed], page: &PageStates) -> Option<(usize, Reservation)> {
        let account = self.held.account();
        // A client that is short of memory still gets one key.
        for keys_max in [GETS_MAX, 1] {
            let lens = unread.iter().take(keys_max).map(|key| self.shards.expected_len(&self.scope.bucket, &key.key));
            let piece = page.next_piece(lens, |bytes| account.has_room(COPIES * bytes))?;
            if let Ok(reserved) = account.reserve(COPIES * piece.bytes) {
                return Some((piece.keys, reserved));
            }
        }
        None
    }

    /// Sends the gets of all keys at once, and returns their results in the order of the keys.
    async fn get(&self, keys: &[Changed]) -> Result<Vec<Result<Got, RequestError>>, RequestError> {
        let node = self.shards.node;
        let unknown = Vec::from_iter(keys.iter().filter(|key| !self.agreed.contains_key(&key.key)));
        let credits = Arc::clone(self.credits).acquire_many_owned(unknown.len() as u32).await;
        let mut credits = credits.map_err(|_| RequestError::Restarted { node })?;
        let mut replies = Vec::with_capacity(unknown.len());
        let mut requests = self.shards.requests();
        for key in unknown {
            let Some(credit) = credits.split(1) else {
                return Err(RequestError::overloaded());
            };
            let (sender, reply) = oneshot::channel();
            requests.push(self.request(ReplyTo::local(node, sender, credit), &key.key, &key.context));
            replies.push(reply);
        }
        requests.send();
        let mut states = Vec::with_capacity(keys.len());
        // The last reply tends to arrive last, so this order wakes the task least.
        for key in keys.iter().rev() {
            if let Some(state) = self.agreed.get(&key.key) {
                states.push(Ok(state.clone()));
            } else if let Some(reply) = replies.pop() {
                states.push(state_of_reply(reply.await.unwrap_or(Err(RequestError::Restarted { node }))));
            }
        }
        states.reverse();
        Ok(states)
    }

    fn request(&self, client: ReplyTo, key: &Bytes, context: &Context) -> ClientRequest<ReplyTo> {
        let bucket = &self.scope.bucket;
        let key_request = KeyRequest::Get(Get {
            bucket: bucket.name.clone(),
            key: key.clone(),
            context: context.seal(self.secret, bucket.id, key),
            options: QuorumOptions::default(),
            part: Some(self.part.clone()),
        });
        ClientRequest {
            client,
            key_request,
            deadline: self.deadline,
            repeated: false,
            forwarded_by: None,
            is_relayed: false,
        }
    }
}
