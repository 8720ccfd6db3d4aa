//! What goes wrong in a run, and when, as its seed decides.

use std::time::Duration;

use super::draw::Drawing;
use super::wellness::Troubles;
use super::{Fault, FaultKind, Mix, Planned};
use crate::dice::Dice;

/// When the first fault comes: the nodes have found each other.
const FIRST: Duration = Duration::from_secs(1);

/// The faults of a run, and the times in which they concern each host.
pub struct Plan {
    pub faults: Vec<Planned>,
    pub troubles: Troubles,
}

impl Plan {
    fn add(&mut self, kind: FaultKind, episode: Vec<Planned>) {
        self.troubles.note(Some(kind), &episode);
        self.faults.extend(episode);
    }
}

/// The faults of a mix, none of which begins after its end or stays for ever.
pub fn plan(dice: &mut Dice, mix: &Mix, nodes: u64, hosts: &[String]) -> Plan {
    let mut planned = Plan { faults: vec![(mix.ends(), Fault::Readable)], troubles: Troubles::default() };
    let mut at = FIRST;
    let mut drawing = Drawing { dice, mix, nodes, hosts };
    for kind in mix.lasting() {
        let at = FIRST + mix.ends().mul_f64(drawing.dice.below(100) as f64 / 300.0);
        planned.add(kind, drawing.episode(kind, at));
    }
    while at < mix.ends() {
        let Some(kind) = mix.draw(drawing.dice) else {
            break;
        };
        planned.add(kind, drawing.episode(kind, at));
        at += Duration::from_millis(drawing.dice.between(100, mix.pause_max.as_millis() as u64));
    }
    planned
}
