//! Relays between the nodes of a local cluster, used to simulate network partitions.
//!
//! Each ordered pair of nodes has its own relay. A cut relay forwards no bytes but keeps its connections: to the nodes
//! this looks like a network that drops every packet.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::Plan;
use crate::output;

/// Interval between polls of the file that lists the cut-off nodes.
const POLL: Duration = Duration::from_millis(100);

const BUFFER_LEN: usize = 64 * 1024;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Cuts {
    /// The nodes on one side of the partition: they reach only each other.
    off: BTreeSet<u8>,
    /// Links that are cut in one direction, as (from, to).
    one_way: BTreeSet<(u8, u8)>,
}

impl Cuts {
    /// Whether traffic from one node reaches another node.
    fn spare(&self, (from, to): (u8, u8)) -> bool {
        self.off.contains(&from) == self.off.contains(&to) && !self.one_way.contains(&(from, to))
    }
}

/// The relay address for each pair of node ids (from, to).
pub type RelayAddresses = BTreeMap<(u8, u8), String>;

/// The running relays of a cluster. Dropping this value stops the relays.
pub struct Relays {
    pub addresses: RelayAddresses,
    _tasks: JoinSet<()>,
}

/// One direction of the link between two nodes.
#[derive(Clone)]
struct Route {
    ends: (u8, u8),
    cuts: watch::Receiver<Cuts>,
}

impl Relays {
    /// Starts a relay for each pair of nodes. `file` lists the nodes and links to cut.
    pub async fn start(plan: &Plan, file: PathBuf) -> io::Result<Self> {
        let (sender, cuts) = watch::channel(Cuts::default());
        let mut relays = Self { addresses: RelayAddresses::new(), _tasks: JoinSet::new() };
        relays._tasks.spawn(follow(file, sender));
        for (from, to) in plan.pairs() {
            let listener = TcpListener::bind("127.0.0.1:0").await?;
            let ends = (from.id, to.id);
            let address = listener.local_addr()?.to_string();
            relays.addresses.insert(ends, address);
            let cuts = cuts.clone();
            let relay = accept(listener, to.bridge.clone(), Route { ends, cuts });
            relays._tasks.spawn(relay);
        }
        Ok(relays)
    }
}

/// Polls the file that lists the cuts, and publishes each change. If the file is missing, no link is cut.
async fn follow(file: PathBuf, cuts: watch::Sender<Cuts>) {
    let mut last = String::new();
    loop {
        let text = tokio::fs::read_to_string(&file).await.unwrap_or_default();
        if text != last {
            match parse(&text) {
                Some(parsed) => drop(cuts.send_replace(parsed)),
                None => output::note(&format!(
                    "{} holds {text:?}, expected ids like 4,5, or 4>5 for one way: ignored",
                    file.display()
                )),
            }
            last = text;
        }
        sleep(POLL).await;
    }
}

fn parse(text: &str) -> Option<Cuts> {
    let mut cuts = Cuts::default();
    for word in text.split([',', ' ', '\n']).filter(|word| !word.is_empty()) {
        match word.split_once('>') {
            Some((from, to)) => {
                let way = (from.parse().ok()?, to.parse().ok()?);
                cuts.one_way.insert(way);
            }
            None => _ = cuts.off.insert(word.parse().ok()?),
        }
    }
    Some(cuts)
}

async fn accept(listener: TcpListener, to: String, route: Route) {
    let mut connections = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        connections.spawn(relay(stream, to.clone(), route.clone()));
        while connections.try_join_next().is_some() {}
    }
}

async fn relay(from: TcpStream, to: String, mut route: Route) {
    let mut back = route.reversed();
    route.until_open().await;
    // Wait for the reverse direction too, because a handshake needs both directions.
    back.until_open().await;
    let Ok(to) = TcpStream::connect(to).await else {
        return;
    };
    let _ = (from.set_nodelay(true), to.set_nodelay(true));
    let ((from_read, from_write), (to_read, to_write)) = (from.into_split(), to.into_split());
    // When one direction ends, close the other direction too: nodes never half-close a connection.
    tokio::select! {
        biased;
        _ = copy(from_read, to_write, route) => {}
        _ = copy(to_read, from_write, back) => {}
    }
}

async fn copy(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, mut route: Route) -> io::Result<()> {
    let mut buffer = vec![0; BUFFER_LEN];
    loop {
        route.until_open().await;
        let len = from.read(&mut buffer).await?;
        if len == 0 {
            return Ok(());
        }
        // The route may have been cut while the relay waited for bytes.
        route.until_open().await;
        to.write_all(&buffer[..len]).await?;
    }
}

impl Route {
    fn reversed(&self) -> Self {
        let (from, to) = self.ends;
        Self { ends: (to, from), cuts: self.cuts.clone() }
    }

    async fn until_open(&mut self) {
        let ends = self.ends;
        // The wait fails only when the cluster stops.
        let _ = self.cuts.wait_for(|cuts| cuts.spare(ends)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cuts(off: &[u8], one_way: &[(u8, u8)]) -> Option<Cuts> {
        Some(Cuts { off: off.iter().copied().collect(), one_way: one_way.iter().copied().collect() })
    }

    #[test]
    fn cuts_are_separated_by_commas_or_spaces() {
        assert_eq!(parse("4,5\n"), cuts(&[4, 5], &[]));
        assert_eq!(parse(" 4 , 1>2 "), cuts(&[4], &[(1, 2)]));
        assert_eq!(parse(""), cuts(&[], &[]));
        for wrong in ["4;5", "4>", "1>2>3"] {
            assert_eq!(parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn nodes_on_the_same_side_of_a_network_partition_reach_each_other() {
        let cuts = parse("4,5,1>2").unwrap();
        assert!(cuts.spare((4, 5)) && cuts.spare((2, 1)));
        assert!(!cuts.spare((4, 1)) && !cuts.spare((1, 4)) && !cuts.spare((1, 2)));
    }
}
