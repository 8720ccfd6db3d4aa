//! New timestamps for refused writes. Only the client may restamp, as only it knows the write is pending.

use bytes::Bytes;
use cartwheel_wire::message::Message;
use cartwheel_wire::message::client::{Delete, Operation, Put, RequestError};
use cartwheel_wire::version::Issued;

use crate::attempts::Route;
use crate::error::Error;
use crate::exchange::Exchange;
use crate::time_limit::TimeLimit;
use crate::write_clock::WriteClock;

/// Maximum restamps per write, not counted as retries: one for `Outranked`, and the rest for clock skew between nodes.
pub(crate) const RESTAMPS_MAX: u32 = 4;

/// A put or a delete.
pub(crate) trait Stamped {
    fn stamp_and_context(&mut self) -> (&mut Option<Issued>, Option<&mut Bytes>);

    /// Gives the write a new timestamp if the node's refusal asks for one, and returns whether it did. `in_doubt` means
    /// that an earlier attempt may have been applied.
    fn restamp(&mut self, refusal: &RequestError, in_doubt: bool, clock: &WriteClock) -> bool {
        let (Some(issued), own) = self.stamp_and_context() else {
            return false;
        };
        match refusal {
            RequestError::WrongStamp { offset_ms, time_ms } => {
                clock.correct(*time_ms);
                // An earlier attempt may have been applied and overwritten since; a later stamp would resurrect it.
                if in_doubt && *offset_ms < 0 {
                    return false;
                }
                issued.stamp = clock.issue().map_or(issued.stamp, |new| new.stamp);
            }
            RequestError::Outranked { context, time_ms } => {
                // The client's estimate of the cluster time may be too early, so update the estimate.
                clock.observe(*time_ms);
                issued.is_final = true;
                if let Some(own) = own {
                    own.clone_from(context);
                }
            }
            _ => return false,
        }
        true
    }
}

impl Stamped for Put {
    fn stamp_and_context(&mut self) -> (&mut Option<Issued>, Option<&mut Bytes>) {
        let context = match &mut self.operation {
            Operation::Store(store) => Some(&mut store.context),
            _ => None,
        };
        (&mut self.issued, context)
    }
}

impl Stamped for Delete {
    fn stamp_and_context(&mut self) -> (&mut Option<Issued>, Option<&mut Bytes>) {
        (&mut self.issued, Some(&mut self.context))
    }
}

impl Exchange {
    /// Sends a write with retries, and resends the write with a new timestamp whenever a node asks for one.
    pub(crate) async fn write<M: Message + Stamped>(
        &self,
        mut message: M,
        owners: &[usize],
        mut repeated: bool,
        time: TimeLimit,
    ) -> Result<(M::Reply, Route), Error> {
        let (mut failed, mut restamps) = (Vec::new(), 0);
        loop {
            let sent = self.ask_with_route(&message, owners, repeated, time);
            let error = match sent.await {
                Ok((reply, mut route)) => {
                    route.failed.splice(..0, failed);
                    return Ok((reply, route));
                }
                Err(error) => error.after(failed),
            };
            let refusal = error.refusal().filter(|_| restamps < RESTAMPS_MAX);
            if !refusal.is_some_and(|refusal| message.restamp(refusal, error.outcome_is_unknown(), self.clock())) {
                return Err(error);
            }
            repeated |= error.outcome_is_unknown();
            (failed, restamps) = (error.attempts().to_vec(), restamps + 1);
        }
    }

    pub(crate) fn clock(&self) -> &WriteClock {
        &self.settings.handshake.clock
    }
}
