//! `cartwheel cluster`.

mod history;
mod init;
mod plan;
mod progress;

use std::fmt::Display;
use std::num::ParseIntError;

use cartwheel::membership::MemberState;
use cartwheel::message::client::{ClusterDescription, ClusterMember, MemberChange, StagedChange};
use cartwheel::node::NodeId;
use cartwheel_client::{Client, Error};
use clap::{Args, Subcommand};
use plan::plan_as_text;
use progress::progress;

use self::history::history_as_text;
use crate::arguments::Target;
use crate::failure::Failure;
use crate::output::{self, Format};
use crate::usage_error::UsageError;
use crate::{connection, survey};

pub use progress::settled;

/// Show the members, or change them
///
/// `join`, `leave`, `replace` and `set` only say which nodes are to have which data. `plan` shows what would move, and
/// `commit` starts it.
/// The cluster serves all requests meanwhile.
#[derive(Debug, Args)]
pub struct Cluster {
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Write the configuration files of a new cluster, with a random id and secret
    Init(init::Init),
    #[command(flatten)]
    Running(Action),
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Show the members and the progress of a change
    Status,
    /// Give nodes their share of the data with the next commit
    Join(Nodes),
    /// Take all data from nodes with the next commit
    Leave(Nodes),
    /// Give up nodes that are lost for good, with the writes that they alone have
    ///
    /// Use it only if a node or its disk never comes back: an acknowledged write that no other node has is gone, such
    /// as one with w = 1. Nobody waits for the node any more. It leaves with the next commit, and its id can't be used
    /// again. A node that is up is refused: let it `leave`, so that it hands its data over.
    Remove(Remove),
    /// Let a new node take over the partitions of a member with the next commit
    ///
    /// The member hands its data over, and must be up. Nothing else moves if both have the same capacity and zone.
    Replace(Replace),
    /// Change the capacity or the zone of a node with the next commit, whatever its configuration says
    #[command(subcommand)]
    Set(Setting),
    /// Drop all changes since the last commit, except for removed nodes
    Clear,
    /// Show the last commits
    History,

    /// Show the shares of the members before and after a commit
    Plan(Force),
    /// Start to move the data
    Commit(Commit),
    /// Take the open change back: the old owners keep the data, and staged changes are dropped
    ///
    /// It needs half of the old members, and none of the new ones. Once the new owners have copied all data, it is too late.
    Cancel,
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
    /// Give up the keys of which these nodes have the last copy. Without it such a node is refused
    #[arg(long)]
    accept_data_loss: bool,
}

#[derive(Debug, Args)]
struct Force {
    /// Give partitions to nodes that are down, that peers can't connect to, or that lack the disk space
    #[arg(long)]
    force: bool,
}

#[derive(Debug, Args)]
struct Commit {
    #[command(flatten)]
    force: Force,
    /// Wait until the data has moved, and nodes that leave may be stopped
    #[arg(long)]
    wait: bool,
    /// Go on without members that are lost for good, where the others are no majority
    ///
    /// DANGEROUS. All writes that only these members have are gone, acknowledged ones too. Name every member that is
    /// lost, and make sure that none of them runs: one that is only cut off goes on serving its clients until it hears of
    /// this, and what it has acknowledged is gone as well. It is refused while one of them replies, and where the others
    /// are a majority: then `remove` the lost ones instead.
    #[arg(long, value_name = "NODE", num_args = 1.., value_delimiter = ',', value_parser = node)]
    without: Vec<NodeId>,
}

#[derive(Debug, Args)]
struct Replace {
    /// The member, such as 2 or node-2
    #[arg(value_parser = node)]
    old: NodeId,
    /// The new node
    #[arg(value_parser = node)]
    new: NodeId,
    /// Give the member up, with the writes that it alone has: see `remove`
    #[arg(long)]
    lost: bool,
}

#[derive(Debug, Subcommand)]
enum Setting {
    /// Give a node more or less data than others
    Capacity {
        /// The node, such as 4 or node-4
        #[arg(value_parser = node)]
        node: NodeId,
        /// Its share, relative to the other members: 2 is twice the data of a node with 1
        capacity: u32,
    },
    /// Name what fails together with a node: the owners of a key are in different zones, if there are enough
    Zone {
        /// The node, such as 4 or node-4
        #[arg(value_parser = node)]
        node: NodeId,
        /// The zone, such as rack-2
        zone: String,
    },
}

impl From<Setting> for StagedChange {
    fn from(setting: Setting) -> Self {
        match setting {
            Setting::Capacity { node, capacity } => Self::Capacity { node, capacity },
            Setting::Zone { node, zone } => Self::Zone { node, zone },
        }
    }
}

impl From<Replace> for StagedChange {
    fn from(Replace { old, new, lost }: Replace) -> Self {
        let is_lost = lost;
        Self::Replace { old, new, is_lost }
    }
}

fn node(word: &str) -> Result<NodeId, ParseIntError> {
    word.strip_prefix("node-")
        .unwrap_or(word)
        .parse()
        .map(NodeId)
}

impl Cluster {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let action = match self.command {
            Some(Command::Init(init)) => return init.run(format),
            Some(Command::Running(action)) => action,
            None => Action::Status,
        };
        connection::block_on(async {
            let client = target.connect().await?;
            let show =
                async |cluster: ClusterDescription| show(target, &client, cluster, format).await;
            match action {
                Action::Status => show(client.cluster().await?).await,
                Action::Join(Nodes { nodes }) => {
                    show(change(&client, nodes, MemberState::Active).await?).await
                }
                Action::Leave(Nodes { nodes }) => {
                    show(change(&client, nodes, MemberState::Leaving).await?).await
                }
                Action::Remove(remove) => show(remove.run(&client).await?).await,
                Action::Replace(replace) => show(client.stage_layout(replace.into()).await?).await,
                Action::Set(setting) => show(client.stage_layout(setting.into()).await?).await,
                Action::Clear => show(client.stage_layout(StagedChange::Clear).await?).await,
                Action::History => {
                    let history = client.layout_history().await?;
                    Ok(output::show(format, &history, |history| {
                        history_as_text(history)
                    })?)
                }
                Action::Plan(Force { force }) => {
                    let plan = if force {
                        client.plan_forced_layout().await?
                    } else {
                        client.plan_layout().await?
                    };
                    Ok(output::show(format, &plan, plan_as_text)?)
                }
                Action::Commit(commit) => commit.run(&client, format).await,
                Action::Cancel => show(client.cancel_layout().await?).await,
            }
        })
    }
}

impl Commit {
    async fn run(self, client: &Client, format: Option<Format>) -> Result<(), Failure> {
        let plan = if !self.without.is_empty() {
            client.commit_layout_without(self.without).await?
        } else if self.force.force {
            client.force_layout().await?
        } else {
            client.commit_layout().await?
        };
        output::show(format, &plan, plan_as_text)?;
        if self.wait {
            settled(client, plan.epoch).await?;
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

/// Commits the changes of the members, and waits until the data has moved.
pub async fn move_data(client: &Client, format: Option<Format>) -> Result<(), Failure> {
    let plan = client.commit_layout().await?;
    output::show(format, &plan, plan_as_text)?;
    settled(client, plan.epoch).await
}

/// Changes the state of members, which counts from the next commit on.
pub async fn change(
    client: &Client,
    nodes: Vec<NodeId>,
    state: MemberState,
) -> Result<ClusterDescription, Failure> {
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
        // Before any change, so that the command does all or nothing.
        return Err(UsageError::NoMember { node: *stranger }.into());
    }
    // A node that is up can't be removed: that is refused before any other is.
    let up = cluster.members.iter().filter(|member| member.is_up);
    let up: Vec<NodeId> = up.map(|member| member.node).collect();
    nodes.sort_by_key(|node| !up.contains(node));
    for (number, &node) in nodes.iter().enumerate() {
        cluster = change(node).await.inspect_err(|_| {
            for done in &nodes[..number] {
                output::note(&format!("{done} is changed already: it is {state}"));
            }
        })?;
    }
    Ok(cluster)
}

/// Shows the members. Those are up that reply now, as for `status`: gossip notices an end some twenty seconds later.
async fn show(
    target: &Target,
    client: &Client,
    mut cluster: ClusterDescription,
    format: Option<Format>,
) -> Result<(), Failure> {
    // A change that was staged must not look failed because this request fails.
    if let Ok(ring) = client.ring().await {
        let asked = survey::ask(target, &cluster, &ring, None).await;
        for member in &mut cluster.members {
            let own = asked.iter().find(|own| own.member.node == member.node);
            member.is_up = own.is_some_and(|own| own.status.is_ok());
        }
    }
    Ok(output::show(format, &cluster, cluster_as_text)?)
}

const HEADINGS: [&str; 8] = [
    "node", "state", "up", "clients", "nodes", "zone", "capacity", "epoch",
];

fn cluster_as_text(cluster: &ClusterDescription) -> String {
    let mut table = output::table(&HEADINGS);
    for member in &cluster.members {
        table.add_row(cells(member));
    }
    format!("{}\n{table}", progress(cluster))
}

fn cells(member: &ClusterMember) -> [String; HEADINGS.len()] {
    let or_dash = |text: &str| if text.is_empty() { "-" } else { text }.to_owned();
    [
        member.node.to_string(),
        state(member),
        up(member).to_owned(),
        or_dash(&member.client),
        or_dash(&member.bridge),
        with_staged(
            or_dash(&member.zone),
            member.staged_zone.as_deref().map(or_dash),
        ),
        with_staged(member.capacity, member.staged_capacity),
        member.view.epoch.to_string(),
    ]
}

fn up(member: &ClusterMember) -> &'static str {
    if survey::is_gone(member) {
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

/// What operators have decided, and whether a node that leaves is still needed.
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
    fn a_node_that_leaves_says_whether_it_may_be_stopped() {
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
    fn a_staged_setting_is_not_shown_as_a_fact() {
        let mut member = progress::tests::member(1, true);
        member.staged_zone = Some("rack-2".to_owned());
        member.staged_capacity = Some(2);
        assert_eq!(
            cells(&member)[5..7],
            ["- (staged: rack-2)", "1 (staged: 2)"]
        );
    }
}
