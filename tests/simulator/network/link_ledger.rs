//! The faults between pairs of hosts, and what they amount to while several last.
//!
//! Faults overlap, and each ends by itself: two cuts take two mends, and a release ends no cut. turmoil 0.7 keeps one
//! state for each direction, which the last call decides, so it is told what the faults that last amount to, and only
//! when that changes.

use std::collections::BTreeMap;
use std::time::Duration;

use super::LATENCY_MAX;

/// The beginning or the end of a fault between two hosts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkFault {
    /// What they send each other is lost.
    Cut,
    /// What the first sends to the second is lost.
    CutOneWay,
    /// One cut ends, in each direction that has one.
    Mend,
    /// One cut of what the first sends to the second ends.
    MendOneWay,
    /// What they send each other waits.
    Hold,
    /// One hold ends.
    Release,
    /// A message takes up to so long.
    Slow(Duration),
    /// One slowness of that length ends.
    SpeedUp(Duration),
    /// A message takes exactly so long, until the next change of the latency.
    FixLatency(Duration),
}

/// What the simulated network has to do; a direction is its sender and its receiver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Hold every message between two hosts, in both directions.
    Hold(String, String),
    /// Lose what is sent in a direction, and what is on its way.
    Lose(String, String),
    /// Deliver what was held in a direction, and hold no more.
    Release(String, String),
    /// Lose no more in a direction.
    Open(String, String),
    /// Take up to so long for a message between two hosts.
    Latency(String, String, Duration),
    /// Take exactly so long for a message between two hosts.
    FixLatency(String, String, Duration),
}

/// What becomes of a message in one direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Passage {
    #[default]
    Open,
    Held,
    Lost,
}

/// The faults of all pairs of hosts that have had any.
#[derive(Debug, Default)]
pub struct LinkLedger(BTreeMap<[String; 2], Link>);

/// The faults between two hosts, of which the one with the lower name comes first.
#[derive(Debug, Default)]
struct Link {
    holds: u32,
    slow: Vec<Duration>,
    /// From the first host to the second, and back.
    directions: [Direction; 2],
}

#[derive(Debug, Default)]
struct Direction {
    cuts: u32,
    passage: Passage,
}

impl LinkLedger {
    /// Notes a fault or its end, and returns what the network has to do for it.
    pub fn note(&mut self, from: &str, to: &str, fault: LinkFault) -> Vec<Command> {
        let (hosts, direction) = key(from, to);
        let link = self.0.entry(hosts.clone()).or_default();
        link.count(direction, fault);
        match fault {
            LinkFault::Slow(_) | LinkFault::SpeedUp(_) => vec![link.latency(&hosts)],
            LinkFault::FixLatency(latency) => vec![Command::FixLatency(from.to_owned(), to.to_owned(), latency)],
            _ => link.commands(&hosts),
        }
    }

    /// Whether a direction between two hosts is cut, so that neither can connect to the other.
    pub fn is_cut(&self, one: &str, other: &str) -> bool {
        let link = self.0.get(&key(one, other).0);
        link.is_some_and(|link| link.directions.iter().any(|direction| direction.cuts > 0))
    }

    /// Ends all faults, and returns what the network has to do for it.
    pub fn heal(&mut self) -> Vec<Command> {
        let links = std::mem::take(&mut self.0).into_iter();
        let heal = |(hosts, mut link): ([String; 2], Link)| {
            (link.holds, link.slow) = (0, Vec::new());
            link.directions.iter_mut().for_each(|way| way.cuts = 0);
            let latency = link.latency(&hosts);
            link.commands(&hosts).into_iter().chain([latency])
        };
        links.flat_map(heal).collect()
    }
}

/// Two hosts in the order of their names, and which direction of theirs leads to the second one.
fn key(from: &str, to: &str) -> ([String; 2], usize) {
    if from < to { ([from.to_owned(), to.to_owned()], 0) } else { ([to.to_owned(), from.to_owned()], 1) }
}

impl Link {
    fn count(&mut self, direction: usize, fault: LinkFault) {
        let all = &mut self.directions;
        match fault {
            LinkFault::Cut => all.iter_mut().for_each(|way| way.cuts += 1),
            LinkFault::Mend => all.iter_mut().for_each(Direction::mend),
            LinkFault::CutOneWay => all[direction].cuts += 1,
            LinkFault::MendOneWay => all[direction].mend(),
            LinkFault::Hold => self.holds += 1,
            LinkFault::Release => self.holds = self.holds.saturating_sub(1),
            LinkFault::FixLatency(_) => {}
            LinkFault::Slow(latency) => self.slow.push(latency),
            LinkFault::SpeedUp(latency) => {
                let ended = self.slow.iter().position(|slow| *slow == latency);
                ended.map(|at| self.slow.remove(at));
            }
        }
    }

    fn latency(&self, [first, second]: &[String; 2]) -> Command {
        let latency = self.slow.iter().copied().max().unwrap_or(LATENCY_MAX);
        Command::Latency(first.clone(), second.clone(), latency)
    }

    /// Turns both directions to what their faults amount to now.
    fn commands(&mut self, [first, second]: &[String; 2]) -> Vec<Command> {
        let held = self.holds > 0;
        let before = self.directions.each_ref().map(|way| way.passage);
        let after = self.directions.each_mut().map(|way| way.turn(held));
        let mut commands = Vec::new();
        let is_new = |at: usize| after[at] == Passage::Held && before[at] != Passage::Held;
        let holds = is_new(0) || is_new(1);
        if holds {
            commands.push(Command::Hold(first.clone(), second.clone()));
        }
        for (at, (from, to)) in [(first, second), (second, first)].into_iter().enumerate() {
            let command = match (before[at], after[at]) {
                // The network holds both directions or none, and this one is lost all the same.
                (Passage::Lost, Passage::Lost) if holds => Command::Lose,
                (before, after) if before == after => continue,
                (_, Passage::Held) => continue,
                (_, Passage::Lost) => Command::Lose,
                (Passage::Held, Passage::Open) => Command::Release,
                (_, Passage::Open) => Command::Open,
            };
            commands.push(command(from.clone(), to.clone()));
        }
        commands
    }
}

impl Direction {
    fn mend(&mut self) {
        self.cuts = self.cuts.saturating_sub(1);
    }

    /// A cut would lose what was held before it, which is to arrive: there everything waits until
    /// the cut is over too.
    fn turn(&mut self, held: bool) -> Passage {
        self.passage = match (self.cuts > 0, self.passage) {
            (true, Passage::Held) => Passage::Held,
            (true, _) => Passage::Lost,
            (false, _) if held => Passage::Held,
            (false, _) => Passage::Open,
        };
        self.passage
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What the network has to do at each of these, between `a` and `b`.
    fn told(faults: &[LinkFault]) -> Vec<Vec<Command>> {
        let mut ledger = LinkLedger::default();
        faults.iter().map(|fault| ledger.note("a", "b", *fault)).collect()
    }

    fn both(command: fn(String, String) -> Command) -> Vec<Command> {
        vec![forth(command), back(command)]
    }

    fn forth(command: fn(String, String) -> Command) -> Command {
        command("a".to_owned(), "b".to_owned())
    }

    fn back(command: fn(String, String) -> Command) -> Command {
        command("b".to_owned(), "a".to_owned())
    }

    #[test]
    fn releasing_held_messages_does_not_heal_a_partition() {
        use LinkFault::{Cut, Hold, Mend, Release};
        let told = told(&[Cut, Hold, Release, Mend]);
        assert_eq!(told, [both(Command::Lose), vec![], vec![], both(Command::Open)]);
    }

    #[test]
    fn held_messages_survive_a_partition() {
        use LinkFault::{Cut, Hold, Mend, Release};
        let hold = vec![forth(Command::Hold)];
        let release = both(Command::Release);
        let mended_first = told(&[Hold, Cut, Mend, Release]);
        assert_eq!(mended_first, [hold.clone(), vec![], vec![], release.clone()]);
        let released_first = told(&[Hold, Cut, Release, Mend]);
        assert_eq!(released_first, [hold, vec![], vec![], release]);
    }

    #[test]
    fn messages_are_still_held_after_an_overlapping_partition_heals() {
        use LinkFault::{Cut, Hold, Mend, Release};
        let told = told(&[Cut, Hold, Mend, Release]);
        let hold = vec![forth(Command::Hold)];
        assert_eq!(told, [both(Command::Lose), vec![], hold, both(Command::Release)]);
    }

    #[test]
    fn overlapping_link_faults_must_each_be_ended_separately() {
        use LinkFault::{Cut, Hold, Mend, Release};
        let cuts = told(&[Cut, Cut, Mend, Mend]);
        assert_eq!(cuts, [both(Command::Lose), vec![], vec![], both(Command::Open)]);
        let holds = told(&[Hold, Hold, Release, Release]);
        let hold = vec![forth(Command::Hold)];
        assert_eq!(holds, [hold, vec![], vec![], both(Command::Release)]);
        assert_eq!(told(&[Mend, Release, Cut])[2], both(Command::Lose));
    }

    #[test]
    fn a_one_way_partition_outlasts_a_hold_of_both_directions() {
        use LinkFault::{CutOneWay, Hold, MendOneWay, Release};
        let told = told(&[CutOneWay, Hold, Release, MendOneWay]);
        let lose = forth(Command::Lose);
        let hold = vec![forth(Command::Hold), lose.clone()];
        let release = vec![back(Command::Release)];
        assert_eq!(told, [vec![lose], hold, release, vec![forth(Command::Open)]]);
    }

    #[test]
    fn a_one_way_partition_outlasts_an_overlapping_two_way_partition() {
        use LinkFault::{Cut, CutOneWay, Mend, MendOneWay};
        let told = told(&[CutOneWay, Cut, Mend, MendOneWay]);
        let open = [vec![back(Command::Open)], vec![forth(Command::Open)]];
        assert_eq!(told[2..], open);
    }

    #[test]
    fn a_link_is_as_slow_as_its_slowest_fault() {
        let [short, long] = [100, 300].map(Duration::from_millis);
        let faults = [short, long].map(LinkFault::Slow);
        let ends = [long, short].map(LinkFault::SpeedUp);
        let told = told(&[faults, ends].concat());
        let latency = |latency| vec![Command::Latency("a".to_owned(), "b".to_owned(), latency)];
        assert_eq!(told, [short, long, short, LATENCY_MAX].map(latency));
    }

    #[test]
    fn healing_ends_all_link_faults_and_is_idempotent() {
        let mut ledger = LinkLedger::default();
        ledger.note("b", "a", LinkFault::CutOneWay);
        ledger.note("b", "a", LinkFault::Hold);
        assert!(ledger.is_cut("a", "b") && ledger.is_cut("b", "a"));
        let latency = Command::Latency("a".to_owned(), "b".to_owned(), LATENCY_MAX);
        let healed = [forth(Command::Release), back(Command::Open), latency];
        assert_eq!(ledger.heal(), healed);
        assert!(!ledger.is_cut("a", "b"));
        assert_eq!(ledger.heal(), []);
    }
}
