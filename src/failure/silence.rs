//! Detection of a silent peer. Only received bytes prove that a peer is alive: the network also accepts
//! bytes sent to a frozen process.
//!
//! The link checks four times within its timeout. A peer that is silent at two checks is probed, since a
//! live one may be busy with a stalled disk or a long message. If it does not reply to the probe either,
//! it is down. An idle link is probed too, but seldom: it may be half open, and would fail its first requests.

use std::time::Duration;

/// Checks per timeout.
const LOOKS: u32 = 4;

/// The check that probes the peer, which has half of the timeout to reply.
const PROBE_AT: u32 = LOOKS / 2;

/// The check that probes an idle link: after two minutes by default, before firewalls drop the connection.
const IDLE_PROBE_AT: u32 = 24 * LOOKS;

/// The silence of a peer.
#[derive(Clone, Copy, Debug, Default)]
pub struct Silence {
    /// Checks while requests are outstanding.
    looks: u32,
    /// Checks while no request is outstanding.
    idle_looks: u32,
}

/// The result of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Look {
    /// Nothing to do.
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

    /// Checks one interval: whether a byte was received in it, and whether a request was outstanding
    /// since its start.
    pub fn look(&mut self, received: bool, outstanding: bool) -> Look {
        if received {
            *self = Self::default();
            return Look::Wait;
        }
        if !outstanding {
            self.looks = 0;
            self.idle_looks = (self.idle_looks + 1) % IDLE_PROBE_AT;
            return if self.idle_looks == 0 {
                Look::Probe
            } else {
                Look::Wait
            };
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
