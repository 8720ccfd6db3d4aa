//! `cartwheel status`.

use std::time::Duration;

use cartwheel::cluster::health::{Cause, Health};
use cartwheel::gossip::failure::{PeerState, Sickness};
use cartwheel::message::client::{
    ClockStatus, ExtensionState, ExtensionStatus, PeerStatus, RebuildStatus, ShardStatus, StatusDescription,
};
use cartwheel::node::NodeId;
use cartwheel::store::DiskUsage;
use clap::Args;
use indicatif::HumanBytes;
use serde::Serialize;

use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::output::{self, Format};
use crate::survey::{Survey, Surveyed};

/// Window for measuring the request rate: shards report every few milliseconds.
const RATE_WINDOW: Duration = Duration::from_millis(250);

/// Show the state of every member, and the verdict of `health`
///
/// The exit code is 0 if any node replies and 4 if none does: for a check, use `health`. A member that does not reply
/// is down. With -o json: an array of the members, with more stats; a member that is down has a null status, and an
/// error with the reason.
#[derive(Debug, Args)]
pub struct Status {}

#[derive(Serialize)]
struct Member {
    node: NodeId,
    client: String,
    zone: String,
    requests_per_second: Option<u64>,
    /// `None` if the member did not reply.
    status: Option<NodeStatus>,
    error: Option<String>,
}

/// Status that a node reports; the store id is in hex, since it is too large for JSON numbers.
#[derive(Serialize)]
struct NodeStatus {
    store: String,
    version: String,
    cluster: String,
    epoch: u64,
    process_id: u32,
    cpu_us: u64,
    file_system: String,
    disk: Option<DiskUsage>,
    clock: Option<ClockStatus>,
    uptime_ms: u64,
    restarts: u64,
    rebuild: Option<RebuildStatus>,
    shards: Vec<ShardStatus>,
    peers: Vec<PeerStatus>,
    extensions: Vec<ExtensionStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    sickness: Option<Sickness>,
}

impl Status {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let survey = connection::block_on(Survey::take(target, Some(RATE_WINDOW)))?;
        let health = survey.health();
        let members: Vec<_> = survey.members.into_iter().map(Member::from).collect();
        Ok(output::show(format, &members, |members| as_text(&health, members))?)
    }
}

impl From<Surveyed> for Member {
    fn from(surveyed: Surveyed) -> Self {
        Self {
            node: surveyed.member.node,
            client: surveyed.member.client,
            zone: surveyed.member.zone,
            requests_per_second: surveyed.requests_per_second,
            error: surveyed.status.as_ref().err().cloned(),
            status: surveyed.status.ok().map(NodeStatus::from),
        }
    }
}

impl From<StatusDescription> for NodeStatus {
    fn from(status: StatusDescription) -> Self {
        Self {
            store: status.store.to_string(),
            version: status.version,
            cluster: status.cluster,
            epoch: status.epoch,
            process_id: status.process_id,
            cpu_us: status.cpu_us,
            file_system: status.file_system,
            disk: status.disk,
            clock: status.clock,
            uptime_ms: status.uptime_ms,
            restarts: status.restarts,
            rebuild: status.rebuild,
            shards: status.shards,
            peers: status.peers,
            extensions: status.extensions,
            sickness: status.sickness,
        }
    }
}

/// A shard that has not reported for this long counts as blocked: shards normally report every few milliseconds.
const SILENT_MS: u64 = 1000;

const HEADINGS: [&str; 8] = ["node", "address", "zone", "state", "data", "free disk", "req/s", "version"];

fn as_text(health: &Health, members: &[Member]) -> String {
    let mut notes: Vec<String> =
        health.causes.iter().chain(&health.notices).map(|cause| format!("- {}", cause.message())).collect();
    notes.extend(clock_line(members));
    for member in members {
        notes.extend(rebuild_line(member));
        notes.extend(fault_line(member));
        notes.extend(shard_lines(member));
        notes.extend(peer_lines(member));
        notes.extend(extension_lines(member));
        let error = member.error.as_ref();
        notes.extend(error.map(|error| format!("{}: {error}", member.node)));
    }
    let mut lines = vec![health.to_string(), table(health, members)];
    lines.extend(notes.iter().map(|note| output::wrapped(note)));
    lines.join("\n")
}

fn table(health: &Health, members: &[Member]) -> String {
    let mut table = output::table(&HEADINGS);
    table.set_width(output::COLUMNS);
    for member in members {
        table.add_row(cells(health, member));
    }
    for column in table.column_iter_mut() {
        column.set_padding((0, 1));
    }
    table.trim_fmt()
}

fn cells(health: &Health, member: &Member) -> [String; HEADINGS.len()] {
    let status = member.status.as_ref();
    let disk = status.and_then(|status| status.disk);
    let is_sick = health.causes.iter().any(|cause| matches!(cause, Cause::Sick { node, .. } if *node == member.node));
    let state = match status {
        None => "down",
        Some(_) if is_sick => "sick",
        Some(status) if status.rebuild.is_some_and(|own| own.missing_slices > 0) => "rebuilding",
        Some(_) => "up",
    };
    let or_dash = |cell: Option<String>| cell.unwrap_or_else(|| "-".to_owned());
    [
        member.node.to_string(),
        member.client.clone(),
        or_dash((!member.zone.is_empty()).then(|| member.zone.clone())),
        state.to_owned(),
        or_dash(disk.map(|disk| HumanBytes(disk.data_bytes).to_string())),
        or_dash(disk.map(|disk| HumanBytes(disk.free_bytes).to_string())),
        or_dash(member.requests_per_second.map(|rate| rate.to_string())),
        or_dash(status.map(|status| status.version.clone())),
    ]
}

/// The offset of each node's clock from the cluster time; positive means ahead.
fn clock_line(members: &[Member]) -> Option<String> {
    let offsets = members.iter().filter_map(|member| {
        let clock = member.status.as_ref()?.clock?;
        let sign = match clock {
            ClockStatus { offset_ms: 0, .. } => "",
            ClockStatus { is_ahead: true, .. } => "+",
            _ => "-",
        };
        Some(format!("{} {sign}{} ms", member.node, clock.offset_ms))
    });
    let offsets: Vec<String> = offsets.collect();
    (!offsets.is_empty()).then(|| format!("clock offsets: {}", offsets.join(", ")))
}

/// The faults that a member has survived, if there were any.
fn fault_line(member: &Member) -> Option<String> {
    let status = member.status.as_ref()?;
    let corrupt: u64 = status.shards.iter().map(|shard| shard.corrupt).sum();
    let (node, restarts) = (member.node, status.restarts);
    (corrupt > 0 || restarts > 0)
        .then(|| format!("{node}: {restarts} restarts of actors and {corrupt} corrupt records since its start"))
}

fn rebuild_line(member: &Member) -> Option<String> {
    let RebuildStatus { missing_slices, slices } =
        member.status.as_ref()?.rebuild.filter(|rebuild| rebuild.missing_slices > 0)?;
    let node = member.node;
    Some(format!("{node}: the rebuild lacks {missing_slices} of {slices} slices; `cartwheel jobs` shows its progress"))
}

/// One line for each blocked shard of a member.
fn shard_lines(member: &Member) -> Vec<String> {
    let silent = member.status.iter().flat_map(|status| &status.shards).filter(|shard| shard.reported_ms >= SILENT_MS);
    let line = |shard: &ShardStatus| {
        let (node, secs) = (member.node, shard.reported_ms / 1000);
        let shard = shard.shard;
        format!("{node}: shard {shard} has reported nothing for {secs} s: it is blocked")
    };
    silent.map(line).collect()
}

/// One line for each peer that a member finds slow. Peers that are down appear in the health causes.
fn peer_lines(member: &Member) -> Vec<String> {
    let peers = member.status.iter().flat_map(|status| &status.peers).filter(|peer| peer.state == PeerState::Slow);
    let line = |peer: &PeerStatus| {
        let (node, secs) = (member.node, peer.state_ms / 1000);
        let (peer, state, cause) = (peer.node, peer.state, &peer.cause);
        format!("{node}: {peer} has been {state} for {secs} s: {cause}")
    };
    peers.map(line).collect()
}

fn extension_lines(member: &Member) -> Vec<String> {
    let extensions = member.status.iter().flat_map(|status| &status.extensions);
    extensions.map(|extension| format!("{} {}", member.node, extension_line(extension))).collect()
}

fn extension_line(extension: &ExtensionStatus) -> String {
    let mut parts = Vec::new();
    if extension.restarts > 0 {
        parts.push(format!(" restarts {}", extension.restarts));
    }
    if let Some(lag_ms) = extension.lag_ms {
        parts.push(format!(" lag {} s", lag_ms / 1000));
    }
    parts.push(shown(&extension.state));
    parts.retain(|part| !part.is_empty());
    format!("{}:{}", extension.name, parts.join(","))
}

fn shown(state: &ExtensionState) -> String {
    match state {
        ExtensionState::Shown(values) => {
            values.iter().map(|(name, value)| format!(" {name} {value}")).collect::<Vec<_>>().join(",")
        }
        ExtensionState::Stalled { for_ms, cause } => format!(" stalled for {} s: {cause}", for_ms / 1000),
        ExtensionState::Silent => " no reply".to_owned(),
        ExtensionState::BackingOff { delay_ms, cause } => {
            format!(" restarting in {delay_ms} ms (backoff); last failure: {cause}")
        }
        ExtensionState::Ended { cause } => format!(" ended: {cause}"),
    }
}
