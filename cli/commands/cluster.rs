//! `cartwheel cluster`.

mod add_node;
mod history;
mod init;
mod plan;
mod progress;
mod reidentify;

use std::fmt::Display;
use std::num::ParseIntError;

use cartwheel::gossip::membership::MemberState;
use cartwheel::keyspace::Replication;
use cartwheel::message::client::{ClusterDescription, ClusterMember, KeyspaceDescription, MemberChange, StagedChange};
use cartwheel::message::hello::CLUSTER_VERSIONS;
use cartwheel::node::NodeId;
use cartwheel_client::{Client, Error};
use clap::{Args, Subcommand};

use self::history::history_as_text;
use crate::confirmation::Confirmation;
use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::error::usage::UsageError;
use crate::output::{self, Format};
use crate::survey;
use plan::show_plan;
use progress::{TransferBar, progress};

pub use progress::settled;

/// Show or change the members: bootstrap, decommission, replace, rebalance
///
/// `join`, `leave`, `replace` and `set` only stage a layout change. `plan` shows which data would move, and `commit`
/// starts the rebalance. The cluster serves all requests meanwhile. `cartwheel jobs` shows, pauses and throttles the
/// rebalance.
#[derive(Debug, Args)]
pub struct Cluster {
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Write the configuration files of a new cluster, with a random id and secret
    Init(init::Init),
    AddNode(add_node::AddNode),
    Reidentify(reidentify::Reidentify),
    #[command(flatten)]
    Running(Action),
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Show the members and the progress of a rebalance
    Status,
    /// Bootstrap new nodes: they get their share of the data with the next commit
    Join(Nodes),
    /// Decommission nodes: they transfer all their data with the next commit
    #[command(visible_alias = "decommission")]
    Leave(Nodes),
    /// Force-remove permanently lost nodes; writes that only they have are lost
    ///
    /// Use it only if a node or its disk will never come back: an acknowledged write that no other node has, such as
    /// one with w = 1, is lost. The cluster stops waiting for the node at once and drops it from the layout with the
    /// next commit. Its id can't be reused. A node that is up is refused: decommission it with `leave`, which transfers
    /// its data.
    #[command(visible_alias = "force-remove")]
    Remove(Remove),
    /// Replace a member: a new node gets its partitions with the next commit
    ///
    /// The old member transfers its data, and must be up. No other data moves if both have the same capacity and zone.
    Replace(Replace),
    /// Change a node's capacity or zone, or the replication of buckets, with the next commit
    #[command(subcommand)]
    Set(Setting),
    /// Drop all staged changes, except force-removals
    Clear,
    /// Show the last layout changes
    History,

    /// Preview the rebalance: each member's partitions before and after a commit
    Plan(Force),
    /// Commit the staged changes and start the rebalance
    Commit(Commit),
    /// Cancel the running rebalance: the old owners keep the data, and staged changes are dropped
    ///
    /// Cancelling needs a majority of the old members, and none of the new members. Cancelling is refused once the new
    /// owners have received all data.
    Cancel,
    /// Activate the newest version, once every node runs a program that speaks it
    ///
    /// Until then the features of that version are refused, and any node can be rolled back. Afterwards an older program
    /// refuses to start. Every node has to be up.
    Upgrade(Confirmation),
    /// Serve the linearizable keys again of which a majority of the owners has lost its data
    ///
    /// Acknowledged writes of these keys may be missing: a counter may have fallen, and a lock that is held may be granted
    /// again. `cartwheel health` names the buckets.
    AcceptDataLoss(Confirmation),
}

#[derive(Debug, Args)]
struct Nodes {
    /// Nodes by id, such as 4 or node-4
    #[arg(required = true, value_delimiter = ',', value_parser = node)]
    nodes: Vec<NodeId>,
}

#[derive(Debug, Args)]
struct Remove {
    #[command(flatten)]
    nodes: Nodes,
    /// Accept the loss of keys whose last replica is on these nodes. Without this flag, such a node is refused
    #[arg(long)]
    accept_data_loss: bool,
}

#[derive(Debug, Args)]
struct Force {
    /// Assign partitions even to nodes that are down, unreachable for peers, or short of disk space, and accept
    /// a replication that weakens the quorums of a bucket, or takes replicas from several buckets
    #[arg(long)]
    force: bool,
}

#[derive(Debug, Args)]
struct Commit {
    #[command(flatten)]
    force: Force,
    /// Wait until the rebalance has finished and decommissioned nodes may be stopped
    #[arg(long)]
    wait: bool,
    /// Force-remove permanently lost members when the remaining members are not a majority
    ///
    /// DANGEROUS. All writes that only these members have are lost, even acknowledged writes. Name every lost member,
    /// and make sure that none of them is running: a member that is only cut off keeps serving its clients until it
    /// learns of this commit, and the writes that it acknowledges are lost too. The commit is refused while a named
    /// member replies. It is also refused if the remaining members are a majority: use `remove` instead.
    #[arg(long, value_name = "NODE", num_args = 1.., value_delimiter = ',', value_parser = node)]
    without: Vec<NodeId>,
}

#[derive(Debug, Args)]
struct Replace {
    /// The old member, such as 2 or node-2
    #[arg(value_parser = node)]
    old: NodeId,
    /// The new node
    #[arg(value_parser = node)]
    new: NodeId,
    /// Force-remove the old member; writes that only it has are lost: see `remove`
    #[arg(long)]
    lost: bool,
}

#[derive(Debug, Subcommand)]
enum Setting {
    /// Set a node's capacity: its weight in the distribution of data
    Capacity {
        /// The node, such as 4 or node-4
        #[arg(value_parser = node)]
        node: NodeId,
        /// Its share, relative to the other members: 2 is twice the data of a node with 1
        capacity: u32,
    },
    /// Set a node's zone (rack, failure domain): a key's owners are in different zones, if there are enough
    Zone {
        /// The node, such as 4 or node-4
        #[arg(value_parser = node)]
        node: NodeId,
        /// The zone, such as rack-2
        zone: String,
    },
    /// Set the replicas of a bucket, and of all other buckets in its keyspace; a majority of the members must be up
    ///
    /// Buckets that were created with the same n share a keyspace, and `plan` names them. An r or w that is a majority
    /// of the replicas stays a majority, and one that is all replicas stays all.
    Replication {
        /// Any bucket of the keyspace, such as default
        bucket: String,
        /// The replicas in all, such as 5, or in each zone, such as dc1=3,dc2=3
        replicas: Replication,
    },
}

impl From<Setting> for StagedChange {
    fn from(setting: Setting) -> Self {
        match setting {
            Setting::Capacity { node, capacity } => Self::Capacity { node, capacity },
            Setting::Zone { node, zone } => Self::Zone { node, zone },
            Setting::Replication { bucket, replicas } => Self::Replication { bucket, replication: replicas },
        }
    }
}

impl From<Replace> for StagedChange {
    fn from(Replace { old, new, lost }: Replace) -> Self {
        let is_lost = lost;
        Self::Replace { old, new, is_lost }
    }
}

pub fn node(word: &str) -> Result<NodeId, ParseIntError> {
    word.strip_prefix("node-").unwrap_or(word).parse().map(NodeId)
}

impl Cluster {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let action = match self.command {
            Some(Command::Init(init)) => return init.run(format),
            Some(Command::AddNode(command)) => return command.run(target, format),
            Some(Command::Reidentify(command)) => return command.run(format),
            Some(Command::Running(action)) => action,
            None => Action::Status,
        };
        if let Action::AcceptDataLoss(confirmation) = action {
            confirmation.ask("serve linearizable keys that may lack acknowledged writes", "accept")?;
        }
        if let Action::Upgrade(confirmation) = action {
            confirmation
                .ask("activate the newest cluster version, after which no node can be rolled back", "upgrade")?;
        }
        connection::block_on(async {
            let client = target.connect().await?;
            let show = async |cluster: ClusterDescription| show(target, &client, cluster, format).await;
            match action {
                Action::Status => show(client.cluster().await?).await,
                Action::Join(Nodes { nodes }) => show(change(&client, nodes, MemberState::Active).await?).await,
                Action::Leave(Nodes { nodes }) => show(change(&client, nodes, MemberState::Leaving).await?).await,
                Action::Remove(remove) => show(remove.run(&client).await?).await,
                Action::Replace(replace) => show(client.stage_layout(replace.into()).await?).await,
                Action::Set(setting) => show(client.stage_layout(setting.into()).await?).await,
                Action::Clear => show(client.stage_layout(StagedChange::Clear).await?).await,
                Action::History => {
                    let history = client.layout_history().await?;
                    Ok(output::show(format, &history, |history| history_as_text(history))?)
                }
                Action::Plan(Force { force }) => {
                    let plan = if force { client.plan_forced_layout().await? } else { client.plan_layout().await? };
                    show_plan(&client, &plan, format).await
                }
                Action::Commit(commit) => commit.run(target, &client, format).await,
                Action::AcceptDataLoss(_) => show(client.accept_data_loss().await?).await,
                Action::Upgrade(_) => {
                    let cluster = client.upgrade_cluster().await?;
                    if format != Some(Format::Json) {
                        output::line(&format!("Version {} is active.", cluster.version))?;
                    }
                    if cluster.version < CLUSTER_VERSIONS.max {
                        let newest = CLUSTER_VERSIONS.max;
                        output::note(&format!(
                            "version {newest} is not active: run this again once all nodes have this release"
                        ));
                    }
                    show(cluster).await
                }
                Action::Cancel => show(client.cancel_layout().await?).await,
            }
        })
    }
}

impl Commit {
    async fn run(self, target: &Target, client: &Client, format: Option<Format>) -> Result<(), Failure> {
        let plan = if !self.without.is_empty() {
            client.commit_layout_without(self.without).await?
        } else if self.force.force {
            client.force_layout().await?
        } else {
            client.commit_layout().await?
        };
        show_plan(client, &plan, format).await?;
        if self.wait {
            TransferBar::shown_during(target, settled(client, plan.epoch)).await?;
        }
        Ok(())
    }
}

impl Remove {
    async fn run(self, client: &Client) -> Result<ClusterDescription, Failure> {
        let (nodes, state) = (self.nodes.nodes, MemberState::Removed);
        if !self.accept_data_loss {
            return change(client, nodes, state).await;
        }
        let remove = async |node| {
            let removal = StagedChange::RemoveWithData { node };
            client.stage_layout(removal).await
        };
        change_each(client, nodes, state, remove).await
    }
}

/// Commits the staged changes, and waits until the rebalance has finished.
pub async fn move_data(client: &Client, format: Option<Format>) -> Result<(), Failure> {
    let plan = client.commit_layout().await?;
    show_plan(client, &plan, format).await?;
    settled(client, plan.epoch).await
}

/// Changes the state of members. The layout follows with the next commit.
pub async fn change(client: &Client, nodes: Vec<NodeId>, state: MemberState) -> Result<ClusterDescription, Failure> {
    let change = async |node| client.change_member(MemberChange { node, state }).await;
    change_each(client, nodes, state, change).await
}

async fn change_each(
    client: &Client,
    mut nodes: Vec<NodeId>,
    state: MemberState,
    change: impl AsyncFn(NodeId) -> Result<ClusterDescription, Error>,
) -> Result<ClusterDescription, Failure> {
    let mut cluster = client.cluster().await?;
    let is_known = |node: &NodeId| cluster.members.iter().any(|member| member.node == *node);
    if let Some(stranger) = nodes.iter().find(|node| !is_known(node)) {
        // Unknown nodes are refused before any change, so that a wrong id changes nothing.
        return Err(UsageError::NoMember { node: *stranger }.into());
    }
    // Try nodes that are up first: their force-removal is refused, which stops the command before it removes any node.
    let up: Vec<NodeId> = cluster.members.iter().filter(|member| member.is_up).map(|member| member.node).collect();
    nodes.sort_by_key(|node| !up.contains(node));
    for (number, &node) in nodes.iter().enumerate() {
        cluster = change(node).await.inspect_err(|_| {
            for done in &nodes[..number] {
                output::note(&format!("{done} was already changed: it is {state}"));
            }
        })?;
    }
    Ok(cluster)
}

/// Shows the members. As in `status`, a member is up if it replies now: gossip takes some 20 s to detect a failure.
async fn show(
    target: &Target,
    client: &Client,
    mut cluster: ClusterDescription,
    format: Option<Format>,
) -> Result<(), Failure> {
    // Ignore a failure of this request, or a successfully staged change would appear to have failed.
    if let Ok(ring) = client.ring().await {
        let mut asked = survey::ask(target, &cluster, &ring, None).await;
        survey::ask_through(client, &mut asked).await;
        for member in &mut cluster.members {
            let own = asked.iter().find(|own| own.member.node == member.node);
            member.is_up = own.is_some_and(|own| own.status.is_ok());
        }
    }
    Ok(output::show(format, &cluster, cluster_as_text)?)
}

const HEADINGS: [&str; 9] = ["node", "state", "up", "clients", "nodes", "zone", "capacity", "epoch", "speaks"];

fn cluster_as_text(cluster: &ClusterDescription) -> String {
    let mut table = output::table(&HEADINGS);
    for member in &cluster.members {
        table.add_row(cells(member));
    }
    let is_newer = |member: &ClusterMember| member.versions.is_some_and(|versions| versions.max > cluster.version);
    let mut text = format!("{}\n{table}", progress(cluster));
    for KeyspaceDescription { keyspace, replication, staged } in &cluster.keyspaces {
        text += &format!("\nreplicas of keyspace {keyspace}: {}", with_staged(replication, staged.as_ref()));
    }
    if let Some(fallbacks) = cluster.fallbacks {
        text += &format!("\nlarge cluster: each key has {fallbacks} fallbacks");
    }
    if cluster.members.iter().any(is_newer) {
        text += &format!(
            "\nVersion {} is active. Once all nodes are upgraded, run `cartwheel cluster upgrade`.",
            cluster.version
        );
    }
    text
}

fn cells(member: &ClusterMember) -> [String; HEADINGS.len()] {
    let or_dash = |text: &str| if text.is_empty() { "-" } else { text }.to_owned();
    [
        member.node.to_string(),
        state(member),
        up(member).to_owned(),
        or_dash(&member.client),
        or_dash(&member.bridge),
        with_staged(or_dash(&member.zone), member.staged_zone.as_deref().map(or_dash)),
        with_staged(member.capacity, member.staged_capacity),
        member.view.epoch.to_string(),
        member.versions.map_or("-".to_owned(), |versions| versions.max.to_string()),
    ]
}

fn up(member: &ClusterMember) -> &'static str {
    if member.is_gone() {
        "-"
    } else if member.is_up {
        "yes"
    } else {
        "no"
    }
}

fn with_staged<T: Display>(committed: T, staged: Option<T>) -> String {
    match staged {
        Some(staged) => format!("{committed} (staged: {staged})"),
        None => committed.to_string(),
    }
}

/// The member's state, and whether a leaving node is still needed.
fn state(member: &ClusterMember) -> String {
    match (member.state, member.has_data) {
        (MemberState::Leaving, true) => "leaving, has data".to_owned(),
        (MemberState::Leaving, false) => "left: may be stopped".to_owned(),
        (MemberState::Active, false) => "joins with the next commit".to_owned(),
        (state, _) => state.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_have_an_id_with_or_without_their_prefix() {
        assert_eq!(node("node-4"), Ok(NodeId(4)));
        assert_eq!(node("4"), Ok(NodeId(4)));
        assert!(node("four").is_err());
    }

    #[test]
    fn a_decommissioning_node_shows_whether_it_may_be_stopped() {
        let mut leaving = progress::tests::member(1, true);
        assert_eq!(state(&leaving), "active");
        leaving.state = MemberState::Leaving;
        assert_eq!(state(&leaving), "leaving, has data");
        leaving.has_data = false;
        assert_eq!(state(&leaving), "left: may be stopped");
        leaving.is_up = false;
        assert_eq!(up(&leaving), "-", "it is not missed");
    }

    #[test]
    fn a_staged_setting_is_shown_separately_from_the_committed_one() {
        let mut member = progress::tests::member(1, true);
        member.staged_zone = Some("rack-2".to_owned());
        member.staged_capacity = Some(2);
        assert_eq!(cells(&member)[5..7], ["- (staged: rack-2)", "1 (staged: 2)"]);
    }
}
