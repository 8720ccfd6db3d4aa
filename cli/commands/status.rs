//! `cartwheel status`.

use std::time::Duration;

use cartwheel::failure::PeerState;
use cartwheel::message::client::{
    ExtensionState, ExtensionStatus, PeerStatus, ShardStatus, StatusDescription,
    TransferDescription,
};
use cartwheel::node::NodeId;
use cartwheel_client::Client;
use clap::Args;
use serde::Serialize;

use super::transfers::{time_left, waits_for};
use crate::arguments::Target;
use crate::connection;
use crate::failure::Failure;
use crate::members::{self, Reply};
use crate::output::{self, Format};

/// Show the state of every member
///
/// The exit code is 0 if any node replies and 4 if none does. A member that does not reply is shown as
/// unreachable; with -o json its status is null and its error gives the reason.
#[derive(Debug, Args)]
pub struct Status {}

/// One member with its own status.
#[derive(Serialize)]
struct Member {
    node: NodeId,
    client: String,
    /// None if it did not reply.
    status: Option<NodeStatus>,
    /// Reason why there is no status.
    error: Option<String>,
}

/// Status that a node reports; the store id in hex, since it is too large for JSON numbers.
#[derive(Serialize)]
struct NodeStatus {
    store: String,
    version: String,
    cluster: String,
    epoch: u64,
    process_id: u32,
    cpu_us: u64,
    file_system: String,
    restarts: u64,
    rebuild: Option<TransferDescription>,
    shards: Vec<ShardStatus>,
    peers: Vec<PeerStatus>,
    extensions: Vec<ExtensionStatus>,
}

impl Status {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let request = async |client: Client| client.status().await;
        let replies = connection::block_on(members::ask_each(target, request))?;
        let members: Vec<_> = replies.into_iter().map(Member::from).collect();
        Ok(output::show(format, &members, |members| as_text(members))?)
    }
}

impl From<Reply<StatusDescription>> for Member {
    fn from(reply: Reply<StatusDescription>) -> Self {
        let (member, status, error) = reply.into_parts();
        Self {
            node: member.node,
            client: member.client,
            status: status.map(NodeStatus::from),
            error,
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
            restarts: status.restarts,
            rebuild: status.rebuild,
            shards: status.shards,
            peers: status.peers,
            extensions: status.extensions,
        }
    }
}

/// Shards report every few milliseconds.
const SILENT_MS: u64 = 1000;

const HEADINGS: [&str; 11] = [
    "node",
    "clients",
    "state",
    "process",
    "cpu s",
    "shards",
    "in flight",
    "answered",
    "restarts",
    "corrupt",
    "links",
];

fn as_text(members: &[Member]) -> String {
    let mut table = output::table(&HEADINGS);
    for member in members {
        let mut row = vec![member.node.to_string(), member.client.clone()];
        match &member.status {
            Some(status) => row.extend(cells(status)),
            None => row.push("unreachable".to_owned()),
        }
        table.add_row(row);
    }
    let errors = members.iter().filter_map(|member| {
        let error = member.error.as_ref()?;
        Some(format!("{}: {error}", member.node))
    });
    let rebuilds = members.iter().filter_map(rebuild_line);
    let shards = members.iter().flat_map(shard_lines);
    let peers = members.iter().flat_map(peer_lines);
    let extensions = members.iter().flat_map(extension_lines);
    let lines = [table.to_string()]
        .into_iter()
        .chain(rebuilds)
        .chain(shards);
    let lines: Vec<String> = lines.chain(peers).chain(extensions).chain(errors).collect();
    lines.join("\n")
}

/// The progress of a member that rebuilds its store.
fn rebuild_line(member: &Member) -> Option<String> {
    let rebuild = member.status.as_ref()?.rebuild.as_ref()?;
    let TransferDescription {
        records,
        of_records,
        per_second,
        ..
    } = rebuild;
    let left = rebuild.eta_ms.map(Duration::from_millis).map(time_left);
    let left = left
        .map(|left| format!(", {left} left"))
        .unwrap_or_default();
    let (node, wait) = (member.node, waits_for(&rebuild.waits_for));
    Some(format!(
        "{node}: rebuilt {records} of about {of_records} records, {per_second} per second{left}; it waits for {wait}"
    ))
}

/// The shards of a member that have reported nothing for long, one line each.
fn shard_lines(member: &Member) -> Vec<String> {
    let shards = member.status.iter().flat_map(|status| &status.shards);
    let silent = shards.filter(|shard| shard.reported_ms >= SILENT_MS);
    let line = |shard: &ShardStatus| {
        let (node, secs) = (member.node, shard.reported_ms / 1000);
        let shard = shard.shard;
        format!("{node}: shard {shard} has reported nothing for {secs} s: it is blocked")
    };
    silent.map(line).collect()
}

/// The peers that are slow or down for a member, one line each.
fn peer_lines(member: &Member) -> Vec<String> {
    let peers = member.status.iter().flat_map(|status| &status.peers);
    let peers = peers.filter(|peer| peer.state != PeerState::Up);
    let line = |peer: &PeerStatus| {
        let (node, secs) = (member.node, peer.state_ms / 1000);
        let (peer, state, cause) = (peer.node, peer.state, &peer.cause);
        format!("{node}: {peer} has been {state} for {secs} s: {cause}")
    };
    peers.map(line).collect()
}

/// Status of the extensions of a member, one line each.
fn extension_lines(member: &Member) -> Vec<String> {
    let extensions = member.status.iter().flat_map(|status| &status.extensions);
    let line = |extension: &ExtensionStatus| {
        let ExtensionStatus { name, state, .. } = extension;
        let restarts = match extension.restarts {
            0 => String::new(),
            restarts => format!(" restarts {restarts},"),
        };
        format!("{} {name}:{restarts}{}", member.node, shown(state))
    };
    extensions.map(line).collect()
}

fn shown(state: &ExtensionState) -> String {
    match state {
        ExtensionState::Shown(values) => {
            let shown = values
                .iter()
                .map(|(name, value)| format!(" {name} {value}"));
            shown.collect::<Vec<_>>().join(",")
        }
        ExtensionState::Silent => " no reply".to_owned(),
        ExtensionState::BackingOff { delay_ms, cause } => {
            format!(" restarting in {delay_ms} ms (backoff); last failure: {cause}")
        }
        ExtensionState::Ended { cause } => format!(" ended: {cause}"),
    }
}

fn cells(status: &NodeStatus) -> Vec<String> {
    let sum = |part: fn(&ShardStatus) -> u64| status.shards.iter().map(part).sum::<u64>();
    let peers = status.peers.iter();
    let (up, links) = peers.fold((0, 0), |(up, links), peer| {
        (up + u32::from(peer.links_up), links + u32::from(peer.links))
    });
    vec![
        status
            .rebuild
            .as_ref()
            .map_or("up", |_| "rebuilding")
            .to_owned(),
        status.process_id.to_string(),
        format!(
            "{}.{:02}",
            status.cpu_us / 1_000_000,
            status.cpu_us % 1_000_000 / 10_000
        ),
        status.shards.len().to_string(),
        sum(|shard| shard.operations).to_string(),
        sum(|shard| shard.answered).to_string(),
        status.restarts.to_string(),
        sum(|shard| shard.corrupt).to_string(),
        format!("{up}/{links}"),
    ]
}
