//! Supervision of a running local cluster: nodes that exit, and roster changes by `dev add` and `dev remove`.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use cartwheel::gossip::membership::MemberState;
use cartwheel::message::client::ClusterMember;
use cartwheel_client::{Client, Error};
use futures::future::select_all;
use tokio::time::{sleep, timeout};

use super::START_POLL;
use crate::error::failure::Failure;
use crate::local_cluster::{NodeProcess, Plan, ProcessError};
use crate::node::sources::Setting;
use crate::output;

/// Interval and timeout of the check whether exited nodes are still cluster members.
const ASK_EVERY: Duration = Duration::from_secs(1);

/// Reports nodes that exit, and starts or stops nodes when the roster changes. Returns when all nodes have exited.
pub async fn watch(plan: &Plan, settings: &[Setting], nodes: &mut Vec<NodeProcess>) -> Failure {
    let mut known = plan.nodes.iter().map(|node| node.id).collect();
    let (mut ended, mut asked) = (BTreeSet::new(), Instant::now());
    while !nodes.is_empty() {
        tokio::select! {
            biased;
            (id, error) = next_end(nodes) => {
                nodes.retain(|process| process.node.id != id);
                let config = plan.node(id).config_file();
                output::note(&format!(
                    "{error}\nThe other nodes keep running. To restart this one, unless it has left the cluster: {}",
                    restart(&config, settings)
                ));
                ended.insert(id);
            }
            () = sleep(START_POLL) => {
                follow(plan, settings, &mut known, nodes).await;
                if !ended.is_empty() && asked.elapsed() >= ASK_EVERY {
                    drop_given_up(plan, &mut ended, nodes).await;
                    asked = Instant::now();
                }
            }
        }
    }
    Failure::AllEnded
}

/// The shell command that restarts a node with the same settings.
fn restart(config: &Path, settings: &[Setting]) -> String {
    let config = quoted(&config.display().to_string());
    let settings: String = settings.iter().map(|setting| format!(" --set {}", quoted(&setting.to_string()))).collect();
    format!("cartwheel serve --config {config}{settings}")
}

fn quoted(word: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_./=:,%+@".contains(letter);
    if word.chars().all(is_plain) { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}

/// Takes exited nodes off the roster once they are decommissioned or force-removed: they can't start again, so the next
/// start of the cluster would fail.
async fn drop_given_up(plan: &Plan, ended: &mut BTreeSet<u8>, nodes: &[NodeProcess]) {
    let Ok(Ok(members)) = timeout(ASK_EVERY, members(plan, nodes)).await else {
        return;
    };
    let given_up = members.iter();
    let given_up = given_up.filter(|member| match member.state {
        MemberState::Removed => true,
        MemberState::Leaving => !member.has_data,
        MemberState::Joining | MemberState::Active => false,
    });
    for id in given_up.filter_map(|member| u8::try_from(member.node.0).ok()) {
        let Ok(mut running) = plan.roster().read() else {
            return;
        };
        if ended.remove(&id) && running.remove(&id) && plan.roster().write(&running).is_ok() {
            let node = plan.node(id);
            output::note(&format!(
                "{} is no longer a member and will not be restarted; {} may be deleted",
                node.name(),
                node.folder.display()
            ));
        }
    }
}

async fn members(plan: &Plan, nodes: &[NodeProcess]) -> Result<Vec<ClusterMember>, Error> {
    let endpoints = nodes.iter().map(|process| &process.node.client);
    let client = Client::builder().endpoints(endpoints);
    let client = client.cluster(plan.cluster()).build().await?;
    Ok(client.cluster().await?.members)
}

async fn next_end(nodes: &mut [NodeProcess]) -> (u8, ProcessError) {
    let ends = nodes.iter_mut().map(|process| Box::pin(async { (process.node.id, process.ended().await) }));
    select_all(ends).await.0
}

/// Starts and stops nodes to match the roster.
async fn follow(plan: &Plan, settings: &[Setting], known: &mut BTreeSet<u8>, nodes: &mut Vec<NodeProcess>) {
    // A damaged roster is reported by the next command that reads it.
    let Ok(wanted) = plan.roster().read() else {
        return;
    };
    // A new node needs a running node as its seed.
    let plan = plan.with(&wanted);
    for id in wanted.difference(known) {
        let node = plan.node(*id);
        match NodeProcess::start(&node, &plan.config_of(&node), settings) {
            Ok(process) => nodes.push(process),
            Err(error) => output::note(&error.to_string()),
        }
    }
    for id in known.difference(&wanted) {
        if let Some(at) = nodes.iter().position(|process| process.node.id == *id) {
            nodes.remove(at).stop().await;
        }
    }
    *known = wanted;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_restart_command_of_a_node_includes_its_settings() {
        let setting = |text: &str| text.parse::<Setting>().unwrap();
        let settings = ["gossip.round_ms=100", "node.zone=it's here"].map(setting);
        assert_eq!(
            restart(Path::new("data/dev/node-1/config.toml"), &settings),
            r"cartwheel serve --config data/dev/node-1/config.toml --set gossip.round_ms=100 --set 'node.zone=it'\''s here'"
        );
    }
}
