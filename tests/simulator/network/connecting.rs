//! Making connections as a kernel does: a request that was lost is sent again, and until one arrives
//! whoever connects waits. turmoil would refuse at once.

use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::sleep;
use turmoil::net::TcpStream;

use super::Outage;
use super::wires::{Wire, Wires};

/// When a request to connect is sent again; each further time takes twice as long. Linux's value.
const SENT_AGAIN_AFTER: Duration = Duration::from_secs(1);

/// How often a connect looks for room in a full backlog.
const BACKLOG_PAUSE: Duration = Duration::from_millis(20);

impl Wires {
    /// Connects a host to an address, which is `host:port`.
    pub(crate) async fn connect(&self, from: &str, address: &str) -> io::Result<Wire> {
        let (to, port) = address.rsplit_once(':').unwrap_or((address, ""));
        let port = (turmoil::lookup(to), port.parse().unwrap_or_default());
        let mut attempt = Attempt { wires: self, from, to, ended: false };
        let mut wait = SENT_AGAIN_AFTER;
        loop {
            if !attempt.is_lost() {
                if !self.backlogs().enter(port) {
                    sleep(BACKLOG_PAUSE).await;
                    continue;
                }
                let connected = TcpStream::connect(address).await.inspect_err(|_| self.backlogs().leave(port));
                // A fault that began while the request was on its way has taken it along.
                if connected.is_ok() || !attempt.is_lost() {
                    attempt.end(&connected);
                    return self.end(connected?, false);
                }
            }
            sleep(wait).await;
            wait *= 2;
        }
    }
}

/// An attempt to connect, which counts how it ends: its caller may give it up.
struct Attempt<'a> {
    wires: &'a Wires,
    from: &'a str,
    to: &'a str,
    ended: bool,
}

impl Attempt<'_> {
    fn is_lost(&self) -> bool {
        self.wires.links.is_cut(self.from, self.to) || self.wires.is_blocked(self.from, self.to) || self.is_dark()
    }

    fn is_dark(&self) -> bool {
        self.wires.outages().of(self.to) == Some(Outage::Power)
    }

    fn end(&mut self, connected: &io::Result<TcpStream>) {
        self.ended = true;
        if connected.is_err() && self.wires.outages().of(self.to) == Some(Outage::Process) {
            let refused = &self.wires.counts().refused;
            refused.fetch_add(1, Ordering::Relaxed);
        }
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        let counts = self.wires.counts();
        let unanswered = if self.is_dark() { &counts.unanswered_by_dark } else { &counts.unanswered_over_cut };
        if !self.ended && self.is_lost() {
            unanswered.fetch_add(1, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::rc::Rc;

    use turmoil::Sim;

    use super::*;
    use crate::network::{LATENCY_MAX, LinkFault};

    type Change = fn(&mut Sim<'_>, &Wires);

    /// When a host refuses a connection on which nothing listens, if it does within three seconds;
    /// one change comes before the client begins, the other half a second later.
    fn refused_at(before: Change, later: Change) -> Option<Duration> {
        let refused = Rc::new(Cell::new(None));
        let mut builder = turmoil::Builder::new();
        let mut sim = builder.max_message_latency(LATENCY_MAX).build();
        sim.host("node", std::future::pending);
        let (wires, told) = (Wires::default(), Rc::clone(&refused));
        let own = wires.clone();
        sim.client("client", async move {
            let error = own.connect("client", "node:7400").await.err();
            let kind = error.map(|error| error.kind());
            assert_eq!(kind, Some(io::ErrorKind::ConnectionRefused));
            told.set(Some(turmoil::elapsed()));
            Ok(())
        });
        before(&mut sim, &wires);
        (0..500).for_each(|_| {
            sim.step().unwrap();
        });
        later(&mut sim, &wires);
        (0..2_500).for_each(|_| {
            sim.step().unwrap();
        });
        refused.get()
    }

    #[test]
    fn connecting_to_a_closed_port_of_a_running_host_is_refused_at_once() {
        let at = refused_at(|_, _| {}, |_, _| {});
        assert!(at.is_some_and(|at| at <= 2 * LATENCY_MAX), "{at:?}");
    }

    #[test]
    fn connecting_across_a_network_partition_waits_for_the_syn_retransmit() {
        let cut: Change = |sim, wires| wires.links.note(sim, "client", "node", LinkFault::Cut);
        let mend: Change = |sim, wires| wires.links.note(sim, "client", "node", LinkFault::Mend);
        assert_eq!(refused_at(cut, |_, _| {}), None);
        let at = refused_at(cut, mend);
        let again = SENT_AGAIN_AFTER..SENT_AGAIN_AFTER + 2 * LATENCY_MAX;
        assert!(at.is_some_and(|at| again.contains(&at)), "{at:?}");
    }

    #[test]
    fn a_one_way_partition_of_the_replies_also_blocks_connecting() {
        let cut: Change = |sim, wires| {
            wires.links.note(sim, "node", "client", LinkFault::CutOneWay);
        };
        assert_eq!(refused_at(cut, |_, _| {}), None);
    }

    #[test]
    fn connecting_to_a_powered_off_host_hangs() {
        let crash: Change = |sim, wires| {
            wires.outages().begin("node", Outage::Power);
            sim.crash("node");
        };
        assert_eq!(refused_at(crash, |_, _| {}), None);
    }
}
