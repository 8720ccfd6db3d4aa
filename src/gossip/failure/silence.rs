//! Detection of a silent peer. Only received bytes prove that a peer is alive: the network also accepts
//! bytes sent to a frozen process.
//!
//! A link checks for received bytes four times per timeout. A peer that is silent at two checks is probed, since a live
//! peer may be busy with a stalled disk or a long message. A peer that ignores the probe too is down. Idle links are
//! also probed, but seldom: a half-open connection would fail the first requests sent over it.

use std::time::Duration;

/// The number of times per timeout that a link checks for received bytes.
const LOOKS: u32 = 4;

/// The number of silent checks after which the peer is probed. The peer has the rest of the timeout to reply.
const PROBE_AT: u32 = LOOKS / 2;

/// The number of idle checks after which a link is probed: two minutes by default, before firewalls drop the link.
const IDLE_PROBE_AT: u32 = 24 * LOOKS;

/// The number of idle checks after which a link on demand closes: one minute by default.
const IDLE_CLOSE_AT: u32 = IDLE_PROBE_AT / 2;

/// Counts the consecutive checks at which a peer has sent nothing.
#[derive(Clone, Copy, Debug, Default)]
pub struct Silence {
    /// Silent checks while requests were outstanding.
    looks: u32,
    /// Silent checks while no request was outstanding.
    idle_looks: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Look {
    Wait,
    /// Send a request that every live peer replies to at once.
    Probe,
    /// The peer was silent for the whole timeout.
    Down,
}

impl Silence {
    /// The time between two checks.
    pub fn interval(timeout: Duration) -> Duration {
        timeout / LOOKS
    }

    /// Whether the link has been idle for so long that it should close, unless the node keeps it open.
    pub fn is_long_idle(&self) -> bool {
        self.idle_looks >= IDLE_CLOSE_AT
    }

    /// Checks one interval. `received` tells whether the peer sent any byte during the interval, and `outstanding`
    /// whether a request was unanswered for the whole interval.
    pub fn look(&mut self, received: bool, outstanding: bool) -> Look {
        if received {
            *self = Self::default();
            return Look::Wait;
        }
        if !outstanding {
            self.looks = 0;
            self.idle_looks = (self.idle_looks + 1) % IDLE_PROBE_AT;
            return if self.idle_looks == 0 { Look::Probe } else { Look::Wait };
        }
        self.looks += 1;
        match self.looks {
            PROBE_AT => Look::Probe,
            looks if looks >= LOOKS => Look::Down,
            _ => Look::Wait,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_peer_is_probed_and_then_down() {
        let mut silence = Silence::default();
        let looks = [(); 4].map(|()| silence.look(false, true));
        assert_eq!(looks, [Look::Wait, Look::Probe, Look::Wait, Look::Down]);
    }

    #[test]
    fn a_byte_received_or_nothing_outstanding_ends_a_silence() {
        for (received, outstanding) in [(true, true), (false, false)] {
            let mut silence = Silence::default();
            for _ in 0..3 {
                silence.look(false, true);
            }
            assert_eq!(silence.look(received, outstanding), Look::Wait);
            assert_eq!(silence.look(false, true), Look::Wait);
            assert_eq!(silence.look(false, true), Look::Probe);
        }
    }

    #[test]
    fn an_idle_link_is_probed_and_down_without_a_reply() {
        let mut silence = Silence::default();
        for _ in 1..IDLE_PROBE_AT {
            assert_eq!(silence.look(false, false), Look::Wait);
        }
        assert_eq!(silence.look(false, false), Look::Probe);
        let looks = [(); 4].map(|()| silence.look(false, true));
        assert_eq!(looks[3], Look::Down);
    }
}
