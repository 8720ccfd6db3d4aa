//! `cartwheel hints`.

use std::time::Duration;

use cartwheel::message::client::{HintsDescription, HintsForOwner};
use cartwheel::node::NodeId;
use clap::Args;
use indicatif::{HumanBytes, HumanDuration};

use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::members::{self, NodeReply};
use crate::output::{self, Format};

const WATCH_PAUSE: Duration = Duration::from_secs(1);

/// Show hinted handoff: the writes that owners have missed, and the delivery rate
///
/// Each member lists the owners for which it keeps hints. The exit code is 0 if any node replies and 4 if
/// none does.
#[derive(Debug, Args)]
pub struct Hints {
    /// Repeat the report once a second until interrupted
    #[arg(long)]
    watch: bool,
}

type Member = NodeReply<HintsDescription>;

impl Hints {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        connection::block_on(async {
            loop {
                let request = async |client: cartwheel_client::Client| client.hints().await;
                let members = members::ask_each_and_joining(target, request).await?;
                if self.watch {
                    output::clear(format)?;
                }
                output::show(format, &members, |members| as_text(members))?;
                if !self.watch {
                    return Ok(());
                }
                tokio::time::sleep(WATCH_PAUSE).await;
            }
        })
    }
}

const HEADINGS: [&str; 8] = ["node", "for owner", "hints", "bytes", "oldest", "delivered", "per second", "time left"];

fn as_text(members: &[Member]) -> String {
    let mut table = output::table(&HEADINGS);
    let owners = members
        .iter()
        .flat_map(|member| member.reply.iter().flat_map(|hints| &hints.owners).map(|owner| (member.node, owner)));
    for (node, owner) in owners.clone() {
        table.add_row(cells(node, owner));
    }
    let first = if table.is_empty() { "no hints".to_owned() } else { table.to_string() };
    let overflows = owners.filter_map(|(node, owner)| overflow(node, owner));
    let notes = members.iter().filter_map(note);
    let lines: Vec<String> = [first].into_iter().chain(overflows).chain(notes).collect();
    lines.join("\n")
}

fn cells(node: NodeId, hints: &HintsForOwner) -> [String; HEADINGS.len()] {
    let duration = |millis: Option<u64>| match millis {
        Some(millis) => HumanDuration(Duration::from_millis(millis)).to_string(),
        None => "-".to_owned(),
    };
    [
        node.to_string(),
        hints.owner.to_string(),
        hints.hints.to_string(),
        HumanBytes(hints.bytes).to_string(),
        duration(hints.oldest_ms),
        hints.delivered.to_string(),
        hints.per_second.to_string(),
        duration(hints.eta_ms),
    ]
}

fn overflow(node: NodeId, hints: &HintsForOwner) -> Option<String> {
    let (owner, slices) = (hints.owner, hints.dirty_slices);
    (slices > 0).then(|| {
        format!("{node}: overflow: {slices} slices of owner {owner} wait for anti-entropy, see `cartwheel repair`")
    })
}

/// A note for a member that lists no hints but may have some.
fn note(member: &Member) -> Option<String> {
    let Member { node, error, .. } = member;
    if let Some(error) = error {
        return Some(format!("{node}: {error}"));
    }
    let counted = member.reply.as_ref()?.counted_ms;
    let counting = format!("{node}: the hints are still being counted");
    counted.is_none().then_some(counting)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(counted_ms: Option<u64>, owners: Vec<HintsForOwner>) -> Member {
        let node = NodeId(1);
        let hints = HintsDescription { node, counted_ms, owners };
        Member { node, client: "127.0.0.1:7400".to_owned(), reply: Some(hints), error: None }
    }

    #[test]
    fn the_hints_report_shows_the_eta_and_the_quota_overflow() {
        let owner = HintsForOwner {
            owner: NodeId(3),
            hints: 600,
            bytes: 30_000,
            oldest_ms: Some(120_000),
            delivered: 400,
            per_second: 200,
            eta_ms: Some(3000),
            dirty_slices: 12,
        };
        let text = as_text(&[member(Some(10), vec![owner])]);
        let expected = ["600", "2 minutes", "200", "3 seconds", "overflow: 12 slices of owner node-3"];
        for part in expected {
            assert!(text.contains(part), "{part} in {text}");
        }
    }

    #[test]
    fn the_hints_report_says_when_a_node_is_still_counting() {
        assert_eq!(as_text(&[member(Some(10), vec![])]), "no hints");
        let text = as_text(&[member(None, vec![])]);
        assert!(text.ends_with("1: the hints are still being counted"), "{text}");
    }
}
