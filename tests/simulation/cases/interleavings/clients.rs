//! Clients that call the register, retry their attempts, and record what they are told.

use std::time::Duration;

use bytes::Bytes;
use cartwheel::coordination::KeyRequest;
use cartwheel::message::client::{ClientReply, Condition, Delete, Expiry, Get, Operation, Put, QuorumOptions, Store};
use cartwheel::version::{Issued, RequestId, Stamp};
use cartwheel_simulation::checker::check_register;
use cartwheel_simulation::history::{Does, Expects, NEVER, RegisterCall, Told};

use super::node::ReplyTo;
use super::world::{KEY, World};

/// The attempt after which a client gives up.
pub const LAST_ATTEMPT: u32 = 20;

/// Clients that work in bursts leave the register alone for long enough that its tombstone is purged.
pub const BURST_US: u64 = 300_000;
pub const BURST_EVERY_US: u64 = 4_500_000;

/// The work of one client.
#[derive(Clone, Copy, Default)]
pub struct Load {
    pub counts: bool,
    pub ttl: Option<Duration>,
    pub rest_us: u64,
    /// How many of ten calls are gets.
    pub gets: u64,
    pub until_us: u64,
    /// Whether the client works in bursts, and deletes often.
    pub is_bursty: bool,
}

/// A call while its client waits.
pub struct Pending {
    pub load: Load,
    pub call: usize,
    pub request: KeyRequest,
    pub attempt: u32,
    pub is_in_doubt: bool,
    pub gives_up_us: u64,
}

impl World {
    pub fn begin(&mut self, load: Load) {
        if self.now_us >= load.until_us {
            return;
        }
        let since_burst_us = self.now_us % BURST_EVERY_US;
        if load.is_bursty && since_burst_us > BURST_US {
            return self.after(BURST_EVERY_US - since_burst_us, move |world| world.begin(load));
        }
        let call = self.calls.len();
        let seen = self.calls.iter().rev().find_map(|call| call.told.version()).unwrap_or(0);
        let expects = self.dice.pick(&[Expects::Anything, Expects::Version(0), Expects::Version(seen)]).clone();
        // Each write of unknown outcome doubles the checker's search.
        let may_write = self.calls.iter().filter(|call| call.told == Told::Unknown).count() < 4;
        let (does, expects) = match self.dice.below(10) {
            choice if choice < load.gets || !may_write => (Does::Get, Expects::Anything),
            _ if load.is_bursty && self.dice.one_in(2) => (Does::Delete, Expects::Anything),
            _ if load.counts => (Does::Add(call as i64 + 1, None), Expects::Anything),
            _ if self.dice.one_in(3) => (Does::Delete, expects),
            _ => (Does::Put(call.to_string(), load.ttl), expects),
        };
        let pending = self.open_call(does, expects);
        self.attempt(Pending { load, ..pending });
    }

    /// Stamps a call, and adds it to the history.
    pub fn open_call(&mut self, does: Does, expects: Expects) -> Pending {
        let call = self.calls.len();
        let mut request = request_of(&does, &expects, RequestId::new(call as u128));
        request.issue(Issued { stamp: Stamp::next(self.wall(), Stamp::ZERO), is_final: false }, None);
        let asked = Duration::from_micros(self.now_us);
        self.calls.push(RegisterCall {
            key: String::new(),
            asked,
            ended: NEVER,
            does,
            expects,
            told: Told::Refused,
            context: Bytes::new(),
        });
        Pending { load: Load::default(), call, request, attempt: 0, is_in_doubt: false, gives_up_us: 0 }
    }

    fn attempt(&mut self, pending: Pending) {
        let Pending { call, attempt, is_in_doubt, .. } = pending;
        let node = self.dice.below(5) as usize;
        let request = pending.request.clone();
        self.soon(move |world| world.request(node, ReplyTo::Client { call, attempt }, request, is_in_doubt));
        let gives_up_us = self.now_us + self.dice.between(60_000, 300_000);
        self.wait(Pending { gives_up_us, ..pending });
    }

    pub fn wait(&mut self, mut pending: Pending) {
        let told = match self.replies.remove(&(pending.call, pending.attempt)) {
            None if self.now_us < pending.gives_up_us => return self.after(2_000, |world| world.wait(pending)),
            Some(Ok(ClientReply::Got(got))) => {
                Told::found(got.version.unwrap_or(0), got.values.first().map(|found| &found.value))
            }
            Some(Ok(ClientReply::Put(done))) => Told::Written(done.version.unwrap_or(0), done.total),
            Some(Ok(ClientReply::Deleted(done))) => Told::Written(done.version.unwrap_or(0), None),
            Some(Err(error)) if error.is_definite() => Told::of_error(Some(&error), false),
            failure => {
                let is_refused = matches!(failure, Some(Err(error)) if !error.is_ambiguous());
                pending.is_in_doubt |= pending.request.is_write() && !is_refused;
                if pending.attempt < LAST_ATTEMPT {
                    return self.attempt(Pending { attempt: pending.attempt + 1, ..pending });
                }
                Told::of_error(None, pending.is_in_doubt)
            }
        };
        self.calls[pending.call].told = told;
        self.calls[pending.call].ended = Duration::from_micros(self.now_us);
        let rest = self.dice.below(pending.load.rest_us.max(1));
        self.after(rest, move |world| world.begin(pending.load));
    }

    /// Returns the number of calls with a result, or the first result that is not linearizable.
    pub fn check(&self) -> Result<usize, String> {
        check_register(&Vec::from_iter(&self.calls))?;
        Ok(self.calls.iter().filter(|call| call.told.version().is_some()).count())
    }
}

fn request_of(does: &Does, expects: &Expects, request: RequestId) -> KeyRequest {
    let bucket = "default".to_owned();
    let options = QuorumOptions::default();
    let condition = if let Expects::Version(version) = expects { Some(Condition::Version(*version)) } else { None };
    let (operation, ttl) = match does {
        Does::Put(value, ttl) => {
            (Operation::Store(Store { value: value.clone().into(), condition, ..Store::default() }), *ttl)
        }
        Does::Add(delta, _) => (Operation::Increment(*delta), None),
        Does::Delete => {
            return KeyRequest::Delete(Delete {
                bucket,
                key: KEY,
                context: Bytes::new(),
                request,
                options,
                issued: None,
                condition,
            });
        }
        Does::Get | Does::Backup => {
            return KeyRequest::Get(Get { bucket, key: KEY, context: Bytes::new(), options, part: None });
        }
    };
    let expiry = ttl.map(|ttl| Expiry::After(ttl.as_millis() as u64));
    KeyRequest::Put(Put { bucket, key: KEY, operation, request, options, issued: None, expiry })
}
