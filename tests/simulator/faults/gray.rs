//! Gray failures: a node that still runs, and is too slow or partly unreachable (Huang et al., HotOS 2017).

use std::ops::Range;
use std::time::Duration;

use super::{Fault, MachineFault, Pair, Planned, links};
use crate::dice::Dice;
use crate::time::{millis, secs};

/// Linux's shortest retransmission timeout: a lost packet holds up its connection for this long.
const RETRANSMISSION: Duration = millis(200);

/// A gray failure of one node. Clients can always connect to the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GrayFault {
    /// The process is stopped, as by SIGSTOP.
    LongPause,
    /// The process is stopped for 200 ms of each second.
    ShortPauses,
    /// The process gets one turn in 100 ms.
    StarvedCpu,
    /// Each sync takes 500 ms longer.
    SlowSyncs,
    /// No sync returns.
    HungSyncs,
    /// Each read of a record from the disk takes 200 ms longer.
    SlowReads,
    /// The links to the peers lose packets, and wait for their retransmission.
    LossyLinks,
    /// A message to or from a peer takes up to 300 ms.
    SlowLinks,
    /// The node's connections to its peers hang, and so do its connects. The peers' connections to the node work.
    HungConnections,
    /// The links to all peers are cut.
    CutFromPeers,
    /// The link to the first peer is cut.
    CutLink,
    /// The links to the first two peers are cut, which may be all other owners of a key.
    CutTwoLinks,
}

impl GrayFault {
    /// Every gray failure.
    pub const ALL: [Self; 12] = [
        Self::LongPause,
        Self::ShortPauses,
        Self::StarvedCpu,
        Self::SlowSyncs,
        Self::HungSyncs,
        Self::SlowReads,
        Self::LossyLinks,
        Self::SlowLinks,
        Self::HungConnections,
        Self::CutFromPeers,
        Self::CutLink,
        Self::CutTwoLinks,
    ];

    /// The faults of one episode, not sorted by time. All have ended at the end of `during`.
    pub(crate) fn episode(self, node: u64, peers: &[u64], during: Range<Duration>, dice: &mut Dice) -> Vec<Planned> {
        let mut pairs = links(&[node], peers);
        let run_again = Fault::Machine(node, MachineFault::RunAgain);
        let (begin, end) = match self {
            Self::LongPause => (Fault::Machine(node, MachineFault::Pause), run_again),
            Self::ShortPauses => return short_pauses(node, during),
            Self::StarvedCpu => (Fault::Machine(node, MachineFault::SlowDown(millis(100))), run_again),
            Self::SlowSyncs => (Fault::DelaySyncs(node, millis(500)), Fault::DelaySyncs(node, Duration::ZERO)),
            Self::HungSyncs => (Fault::StickSyncs(vec![node]), Fault::Unstick(vec![node])),
            Self::SlowReads => (Fault::DelayReads(node, millis(200)), Fault::DelayReads(node, Duration::ZERO)),
            Self::LossyLinks => return lost_packets(&pairs, during, dice),
            Self::SlowLinks => (Fault::SlowLinks(pairs.clone(), millis(300)), Fault::SpeedUpLinks(pairs, millis(300))),
            Self::HungConnections => (Fault::BlockOutgoing(pairs.clone()), Fault::UnblockOutgoing(pairs)),
            Self::CutFromPeers => (Fault::Cut(pairs.clone()), Fault::Mend(pairs)),
            Self::CutLink | Self::CutTwoLinks => {
                pairs.truncate(if self == Self::CutLink { 1 } else { 2 });
                (Fault::Cut(pairs.clone()), Fault::Mend(pairs))
            }
        };
        vec![(during.start, begin), (during.end, end)]
    }
}

fn short_pauses(node: u64, during: Range<Duration>) -> Vec<Planned> {
    let mut faults = Vec::new();
    let mut at = during.start;
    while at < during.end {
        faults.push((at, Fault::Machine(node, MachineFault::Pause)));
        faults.push((during.end.min(at + millis(200)), Fault::Machine(node, MachineFault::RunAgain)));
        at += secs(1);
    }
    faults
}

fn lost_packets(pairs: &[Pair], during: Range<Duration>, dice: &mut Dice) -> Vec<Planned> {
    let mut faults = Vec::new();
    for pair in pairs {
        let mut at = during.start + millis(dice.below(200));
        while at < during.end {
            faults.push((at, Fault::Hold(vec![pair.clone()])));
            faults.push((during.end.min(at + RETRANSMISSION), Fault::Release(vec![pair.clone()])));
            at += RETRANSMISSION + millis(dice.between(20, 400));
        }
    }
    faults
}
