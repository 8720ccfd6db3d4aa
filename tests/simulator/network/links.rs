//! The faults between hosts, carried out by the simulated network.

use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use turmoil::Sim;

use super::LATENCY_MIN;
use super::link_ledger::{Command, LinkFault, LinkLedger};

/// The faults between the hosts of a run.
#[derive(Clone, Default)]
pub struct Links(Arc<Mutex<LinkLedger>>);

impl Links {
    /// Lets a fault between two hosts begin or end.
    pub fn note(&self, sim: &Sim<'_>, from: &str, to: &str, fault: LinkFault) {
        let commands = self.ledger().note(from, to, fault);
        commands.iter().for_each(|command| carry_out(sim, command));
    }

    /// Ends all faults.
    pub fn heal(&self, sim: &Sim<'_>) {
        let commands = self.ledger().heal();
        commands.iter().for_each(|command| carry_out(sim, command));
    }

    /// Whether a cut keeps two hosts from connecting to each other.
    pub fn is_cut(&self, one: &str, other: &str) -> bool {
        self.ledger().is_cut(one, other)
    }

    fn ledger(&self) -> MutexGuard<'_, LinkLedger> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn carry_out(sim: &Sim<'_>, command: &Command) {
    match command {
        Command::Hold(one, other) => sim.hold(one.as_str(), other.as_str()),
        Command::Lose(from, to) => sim.partition_oneway(from.as_str(), to.as_str()),
        Command::Release(from, to) => {
            deliver(sim, sim.lookup(from.as_str()), sim.lookup(to.as_str()));
            sim.repair_oneway(from.as_str(), to.as_str());
        }
        Command::Open(from, to) => sim.repair_oneway(from.as_str(), to.as_str()),
        Command::FixLatency(one, other, latency) => sim.set_link_latency(one.as_str(), other.as_str(), *latency),
        Command::Latency(one, other, latency) => {
            // A fixed latency has raised the minimum too.
            sim.set_link_latency(one.as_str(), other.as_str(), LATENCY_MIN);
            sim.set_link_max_message_latency(one.as_str(), other.as_str(), *latency);
        }
    }
}

/// Delivers what is held in one direction; turmoil's own release opens both, cut or not.
fn deliver(sim: &Sim<'_>, from: IpAddr, to: IpAddr) {
    sim.links(|links| {
        let held = links.filter(|link| [(from, to), (to, from)].contains(&link.pair())).flatten();
        held.filter(|sent| sent.pair().0.ip() == from).for_each(turmoil::SentRef::deliver);
    });
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::net::Ipv4Addr;
    use std::rc::Rc;
    use std::time::Duration;

    use turmoil::net::UdpSocket;

    use super::*;
    use crate::network::LATENCY_MAX;

    const PORT: u16 = 7400;

    /// Whether anything arrives before the first of these faults, and behind each of them, while one
    /// host sends to another all the time.
    fn arrives(faults: &[LinkFault]) -> Vec<bool> {
        let received = Rc::new(Cell::new(0));
        let mut builder = turmoil::Builder::new();
        let mut sim = builder.max_message_latency(LATENCY_MAX).build();
        sim.client("receiver", receive(Rc::clone(&received)));
        sim.client("sender", send());
        let links = Links::default();
        let runs = |sim: &mut Sim<'_>| {
            (0..100).for_each(|_| {
                sim.step().unwrap();
            });
            received.take() > 0
        };
        let mut arrives = vec![runs(&mut sim)];
        for fault in faults {
            links.note(&sim, "sender", "receiver", *fault);
            arrives.push(runs(&mut sim));
        }
        arrives
    }

    async fn receive(received: Rc<Cell<u32>>) -> turmoil::Result {
        let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, PORT)).await?;
        loop {
            socket.recv_from(&mut [0]).await?;
            received.set(received.get() + 1);
        }
    }

    async fn send() -> turmoil::Result {
        let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, PORT)).await?;
        loop {
            socket.send_to(&[0], ("receiver", PORT)).await?;
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    #[test]
    fn no_message_arrives_until_both_a_partition_and_a_hold_have_ended() {
        use LinkFault::{Cut, Hold, Mend, Release};
        let only_at_the_ends = [true, false, false, false, true];
        assert_eq!(arrives(&[Cut, Hold, Release, Mend]), only_at_the_ends);
        assert_eq!(arrives(&[Hold, Cut, Release, Mend]), only_at_the_ends);
        assert_eq!(arrives(&[Hold, Cut, Mend, Release]), only_at_the_ends);
    }

    #[test]
    fn a_one_way_partition_still_blocks_messages_after_a_hold_is_released() {
        use LinkFault::{CutOneWay, Hold, MendOneWay, Release};
        let only_at_the_ends = [true, false, false, false, true];
        let faults = [CutOneWay, Hold, Release, MendOneWay];
        assert_eq!(arrives(&faults), only_at_the_ends);
    }
}
