//! `cartwheel repair`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use cartwheel::keyspace::Keyspace;
use cartwheel::message::client::{PeerRepair, RepairDescription, SliceProof};
use cartwheel::node::NodeId;
use clap::{Args, ValueEnum};
use indicatif::HumanDuration;
use serde::Serialize;

use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::error::usage::UsageError;
use crate::members::{self, NodeReply};
use crate::output::{self, Format};

const POLL: Duration = Duration::from_millis(500);

/// Show or start anti-entropy repair
///
/// Each node compares its Merkle trees with each peer's, one peer at a time, and pulls the records that it lacks. A
/// node has every write that a peer had when their last complete exchange began. `cartwheel jobs` pauses and throttles
/// repair. The exit code is 0 if any node replies and 4 if none does.
#[derive(Debug, Args)]
pub struct Repair {
    /// Action, on every node
    #[arg(value_enum, default_value_t = Change::Status)]
    change: Change,
    /// Report on and wait for this bucket only. Nodes always repair all buckets together
    bucket: Option<String>,
    /// Show, per slice, as of when its owners are proven equal. A slice is the keys of a partition in one keyspace
    #[arg(long)]
    slices: bool,
    /// Wait until all owners are proven equal as of the start of this command. Blockers are printed on standard error
    #[arg(long)]
    wait: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
enum Change {
    /// Show the last exchange of each node with each peer
    Status,
    /// Start an exchange with each peer at once
    Now,
}

type Member = NodeReply<RepairDescription>;

#[derive(Serialize)]
struct Report {
    members: Vec<Member>,
    #[serde(flatten)]
    equality: Equality,
}

impl Repair {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let report = connection::block_on(self.ask(target))?;
        Ok(output::show(format, &report, |report| report.as_text(self.slices))?)
    }

    async fn ask(&self, target: &Target) -> Result<Report, Failure> {
        let (keyspace, began) = (self.keyspace(target).await?, Instant::now());
        let mut report = Report::ask(target, self.change, keyspace).await?;
        let (mut waited, mut told) = (Duration::ZERO, BTreeSet::new());
        while self.wait && !report.is_equal_within(waited) {
            if report.is_paused() {
                return Err(UsageError::WaitForPause.into());
            }
            let news = report.obstacles().filter(|(between, _)| told.insert(*between));
            news.for_each(|(_, obstacle)| output::note(&format!("waiting: {obstacle}")));
            tokio::time::sleep(POLL).await;
            // Measure before the request, so that the ages in the replies refer to a later time than `waited`.
            waited = began.elapsed();
            report = connection::patiently(async || Report::ask(target, Change::Status, keyspace).await).await?;
        }
        Ok(report)
    }

    /// The keyspace of the bucket, if one is named.
    async fn keyspace(&self, target: &Target) -> Result<Option<Keyspace>, Failure> {
        let Some(name) = &self.bucket else {
            return Ok(None);
        };
        let buckets = target.connect().await?.buckets().await?;
        let bucket = buckets.iter().find(|bucket| bucket.name == *name);
        let unknown = || UsageError::NoBucket { name: name.clone() };
        Ok(Some(bucket.ok_or_else(unknown)?.keyspace()))
    }
}

impl Report {
    async fn ask(target: &Target, change: Change, keyspace: Option<Keyspace>) -> Result<Self, Failure> {
        let request = async |client: cartwheel_client::Client| match change {
            Change::Status => client.repair().await,
            Change::Now => client.repair_now().await,
        };
        let members = members::ask_each(target, request).await?;
        let proofs = members.iter().flat_map(|member| &member.reply).flat_map(|repair| &repair.slices).copied();
        let proofs = proofs.filter(|proof| keyspace.is_none_or(|keyspace| proof.keyspace() == keyspace));
        let all_replied = members.iter().all(|member| member.reply.is_some());
        let equality = Equality::new(proofs, all_replied);
        Ok(Self { members, equality })
    }

    fn is_paused(&self) -> bool {
        self.members.iter().flat_map(|member| &member.reply).any(|repair| repair.is_paused)
    }

    /// Whether all owners are proven equal as of a moment less than `time` ago.
    fn is_equal_within(&self, time: Duration) -> bool {
        let age = self.equality.equal_ms.map(Duration::from_millis);
        age.is_some_and(|age| age < time)
    }

    /// Errors and conditions that block anti-entropy, by member and peer.
    fn obstacles(&self) -> impl Iterator<Item = ((NodeId, NodeId), String)> {
        self.members.iter().flat_map(|member| {
            let node = member.node;
            let peers = member.reply.iter().flat_map(|repair| &repair.peers);
            let failed = peers.filter_map(move |PeerRepair { peer, error, .. }| {
                Some(((node, *peer), format!("{node} with {peer}: {}", error.as_ref()?)))
            });
            failed.chain(note(member).map(|note| ((node, node), note)))
        })
    }

    fn as_text(&self, with_slices: bool) -> String {
        let slices = with_slices.then(|| self.equality.table());
        slices.into_iter().chain([as_text(&self.members), self.equality.summary()]).collect::<Vec<_>>().join("\n")
    }
}

const HEADINGS: [&str; 5] = ["node", "peer", "caught up as of", "received", "last exchange"];

fn as_text(members: &[Member]) -> String {
    let mut table = output::table(&HEADINGS);
    for member in members {
        let peers = member.reply.iter().flat_map(|repair| &repair.peers);
        peers.for_each(|peer| _ = table.add_row(cells(member.node, peer)));
    }
    let notes = members.iter().filter_map(note);
    let deletes = (!members.iter().all(can_exchange))
        .then(|| "Tombstone GC is blocked until all exchanges are complete.".to_owned());
    [table.to_string()].into_iter().chain(notes).chain(deletes).collect::<Vec<_>>().join("\n")
}

fn can_exchange(member: &Member) -> bool {
    // After a start, the first exchange with a peer may be half a minute away.
    let succeeds = |peer: &PeerRepair| peer.error.is_none();
    let repair = member.reply.as_ref();
    repair.is_some_and(|repair| !repair.is_paused && repair.peers.iter().all(succeeds))
}

fn cells(node: NodeId, comparisons: &PeerRepair) -> [String; HEADINGS.len()] {
    let complete = comparisons.complete_ms;
    let error = comparisons.error.as_deref();
    [
        node.to_string(),
        comparisons.peer.to_string(),
        ago(complete),
        comparisons.received.to_string(),
        match complete {
            None if error.is_none() => "-",
            _ => error.unwrap_or("complete"),
        }
        .to_owned(),
    ]
}

fn note(member: &Member) -> Option<String> {
    let Member { node, error, .. } = member;
    if let Some(error) = error {
        return Some(format!("{node}: {error}"));
    }
    let RepairDescription { is_paused, missing_slices, unreadable, .. } = member.reply.as_ref()?;
    let pause = is_paused.then(|| format!("{node}: paused; run `cartwheel jobs resume repair`"));
    let rebuild = (*missing_slices > 0).then(|| {
        format!(
            "{node}: its store is rebuilding: {missing_slices} slices must be fetched from other owners before it \
                 serves reads of them; `cartwheel jobs` shows the progress"
        )
    });
    let damage = (!unreadable.is_empty()).then(|| {
        let partitions = unreadable.len();
        format!(
            "{node}: its files are damaged in {partitions} partition(s): check its disk, and start it with an \
                 empty directory if the other nodes are intact"
        )
    });
    let notes: Vec<String> = pause.into_iter().chain(rebuild).chain(damage).collect();
    (!notes.is_empty()).then(|| notes.join("\n"))
}

/// The combined anti-entropy results of all owners.
#[derive(Serialize)]
pub struct Equality {
    /// All owners have every write that any owner had this many milliseconds ago.
    pub equal_ms: Option<u64>,
    slices: Vec<Slice>,
}

#[derive(Serialize)]
struct Slice {
    partition: u16,
    keyspace: Keyspace,
    n: u8,
    equal_ms: Option<u64>,
}

impl Equality {
    /// Combines the owners' proofs. A member that has not replied may own slices that are missing from all proofs.
    pub fn new(proofs: impl Iterator<Item = SliceProof>, all_replied: bool) -> Self {
        let mut by_slice = BTreeMap::<_, Vec<_>>::new();
        for proof in proofs {
            by_slice.entry((proof.partition, proof.keyspace())).or_default().push(proof);
        }
        let slices: Vec<_> = by_slice.into_iter().map(Slice::new).collect();
        let equal_ms = oldest(slices.iter().map(|slice| slice.equal_ms)).filter(|_| all_replied && !slices.is_empty());
        Self { equal_ms, slices }
    }

    pub fn summary(&self) -> String {
        let proven = self.slices.iter().filter(|slice| slice.equal_ms.is_some());
        let (proven, all) = (proven.count(), self.slices.len());
        match self.equal_ms {
            Some(_) => format!("All owners are proven equal as of {}.", ago(self.equal_ms)),
            None => format!("Not all owners are proven equal: {proven} of {all} reported slices have a proof."),
        }
    }

    pub fn table(&self) -> String {
        let mut table = output::table(&["partition", "keyspace", "n", "proven equal as of"]);
        for Slice { partition, keyspace, n, equal_ms } in &self.slices {
            table.add_row([partition.to_string(), keyspace.to_string(), n.to_string(), ago(*equal_ms)]);
        }
        table.to_string()
    }
}

impl Slice {
    fn new(((partition, keyspace), proofs): ((u16, Keyspace), Vec<SliceProof>)) -> Self {
        // The slice counts as proven only if each of its owners has sent a proof.
        let are_all = proofs.iter().all(|proof| usize::from(proof.owners) == proofs.len());
        let equal_ms = oldest(proofs.iter().map(|proof| proof.complete_ms)).filter(|_| are_all);
        let n = proofs.iter().map(|proof| proof.n).max().unwrap_or(0);
        Self { partition, keyspace, n, equal_ms }
    }
}

/// The greatest age; `None` if any age is missing.
fn oldest(mut ages: impl Iterator<Item = Option<u64>>) -> Option<u64> {
    ages.try_fold(0, |oldest, age| Some(age?.max(oldest)))
}

pub fn ago(age_ms: Option<u64>) -> String {
    match age_ms {
        Some(age_ms) => format!("{} ago", HumanDuration(Duration::from_millis(age_ms))),
        None => "not yet".to_owned(),
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn the_repair_report_shows_ages_errors_and_pauses() {
        let peer = |peer, complete_ms, error: Option<&str>| PeerRepair {
            peer: NodeId(peer),
            complete_ms,
            received: 7,
            compared: 30,
            error: error.map(str::to_owned),
        };
        let repair = RepairDescription {
            node: NodeId(1),
            is_paused: true,
            is_rebuilding: true,
            missing_slices: 12,
            slices: Vec::new(),
            unreadable: vec![17],
            peers: vec![peer(2, Some(3000), None), peer(3, None, Some("the link is down")), peer(4, None, None)],
        };
        let member =
            |repair| Member { node: NodeId(1), client: "127.0.0.1:7400".to_owned(), reply: Some(repair), error: None };
        let healthy = RepairDescription {
            is_paused: false,
            is_rebuilding: false,
            missing_slices: 0,
            peers: vec![peer(2, Some(3000), None)],
            ..repair.clone()
        };
        assert!(!as_text(&[member(healthy)]).contains("Tombstone GC"));
        let text = as_text(&[member(repair)]);
        let expected = [
            "3 seconds ago",
            "complete",
            "not yet",
            "the link is down",
            "node-1: paused",
            "damaged in 1 partition",
            "node-1: its store is rebuilding: 12 slices",
            "Tombstone GC is blocked",
        ];
        for part in expected {
            assert!(text.contains(part), "{part} in {text}");
        }
    }

    fn equal_ms(ages: &[Option<u64>], all_replied: bool) -> Option<u64> {
        let proof = |&complete_ms| SliceProof { partition: 0, n: 2, keyspace: None, owners: 2, complete_ms };
        Equality::new(ages.iter().map(proof), all_replied).equal_ms
    }

    #[test]
    fn convergence_needs_a_report_from_every_owner_and_has_the_age_of_the_oldest() {
        assert_eq!(equal_ms(&[Some(5), Some(9)], true), Some(9));
        assert_eq!(equal_ms(&[Some(5), Some(9)], false), None);
        assert_eq!(equal_ms(&[Some(5), None], true), None);
        assert_eq!(equal_ms(&[Some(5)], true), None);
        assert_eq!(equal_ms(&[], true), None);
    }
}
