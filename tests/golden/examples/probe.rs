//! The pings of clients and the probes of peers, which find a sick node.

use cartwheel::gossip::failure::Sickness;
use cartwheel::gossip::messages::probe::Probe;
use cartwheel::message::client::{Ping, Pong};
use cartwheel::node::NodeId;

use super::{Example, reply, request};

const SICKNESSES: [Sickness; 4] = [Sickness::Disk, Sickness::Cpu, Sickness::Network, Sickness::NoQuorum];

pub fn examples() -> Vec<Example> {
    let mut examples = vec![
        request("without fields", Ping {}),
        reply::<Ping>("a healthy node", Pong { is_sick: false }),
        reply::<Ping>("a sick node", Pong { is_sick: true }),
        request("a healthy node", report(None)),
    ];
    for sickness in SICKNESSES {
        examples.push(reply::<Probe>(sickness.name(), report(Some(sickness))));
    }
    examples
}

fn report(sickness: Option<Sickness>) -> Probe {
    Probe {
        node: NodeId(1),
        delay_ms: 500,
        sickness,
        avoids: vec![NodeId(2)],
        doubts: vec![NodeId(3)],
        reaches: vec![NodeId(4)],
    }
}

#[cfg(test)]
mod tests {
    use super::super::variants::assert_all_shown;
    use super::*;

    #[test]
    fn every_sickness_has_an_example() {
        assert_all_shown(&SICKNESSES);
    }
}
