//! Stats of client replies.

use std::time::Duration;

use super::effect::Effect;
use super::machine::Coordinator;
use crate::counters::{OutcomeCounters, RequestCounters};
use crate::message::client::{Delete, Get, Put};
use crate::message::{Kind, Message};

impl<C> Coordinator<C> {
    /// Counts the client replies in `effects`, for requests of this kind with the latency `waited`.
    pub(super) fn count(&mut self, kind: Kind, waited: Duration, effects: &[Effect<C>]) {
        let counters = &mut self.counters;
        for effect in effects {
            match effect {
                Effect::Reply(_, outcome) => {
                    requests_of(kind, &mut counters.requests).count(outcome);
                    counters.slow += u64::from(waited > self.options.slow_after);
                    match kind {
                        Get::KIND => counters.latencies.get.count(waited),
                        Put::KIND => counters.latencies.put.count(waited),
                        Delete::KIND => counters.latencies.delete.count(waited),
                        // The forwarding node counts the latency and the refusal of a forwarded request.
                        _ => {}
                    }
                    if let (Err(error), Get::KIND | Put::KIND | Delete::KIND) = (outcome, kind) {
                        counters.refusals.count(error.kind());
                    }
                }
                Effect::HandedOff(_, Ok(_)) => counters.handed_off += 1,
                _ => {}
            }
        }
    }
}

fn requests_of(kind: Kind, requests: &mut RequestCounters) -> &mut OutcomeCounters {
    match kind {
        Get::KIND => &mut requests.get,
        Put::KIND => &mut requests.put,
        Delete::KIND => &mut requests.delete,
        _ => &mut requests.forwarded,
    }
}
