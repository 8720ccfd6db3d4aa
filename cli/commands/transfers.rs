//! `cartwheel cluster transfers`.

use std::time::Duration;

use cartwheel::layout::{Phase, View};
use cartwheel::message::client::{TransferDescription, TransferWait, TransfersDescription};
use cartwheel::node::NodeId;
use indicatif::HumanDuration;
use serde::Serialize;

use crate::arguments::Target;
use crate::failure::Failure;
use crate::members::{self, Reply};
use crate::output::{self, Format};

/// One member with its copy.
#[derive(Serialize)]
struct Member {
    node: NodeId,
    client: String,
    /// None if it did not reply.
    transfers: Option<TransfersDescription>,
    /// Reason why there is none.
    error: Option<String>,
}

/// Prints what each member copies.
pub async fn show_transfers(target: &Target, format: Option<Format>) -> Result<(), Failure> {
    let request = async |client: cartwheel_client::Client| client.transfers().await;
    let replies = members::ask_each(target, request).await?;
    let members: Vec<_> = replies.into_iter().map(Member::from).collect();
    Ok(output::show(format, &members, |members| as_text(members))?)
}

impl From<Reply<TransfersDescription>> for Member {
    fn from(reply: Reply<TransfersDescription>) -> Self {
        let (member, transfers, error) = reply.into_parts();
        Self {
            node: member.node,
            client: member.client,
            transfers,
            error,
        }
    }
}

const HEADINGS: [&str; 8] = [
    "to",
    "from",
    "partitions",
    "records",
    "of",
    "per second",
    "time left",
    "waits for",
];

fn as_text(members: &[Member]) -> String {
    let running: Vec<_> = members.iter().filter_map(running).collect();
    let mut table = output::table(&HEADINGS);
    for (node, transfer) in &running {
        table.add_row(cells(*node, transfer));
    }
    let table = (!running.is_empty()).then(|| table.to_string());
    let silent = members.iter().filter_map(|member| {
        let error = member.error.as_ref()?;
        Some(format!("{}: {error}", member.node))
    });
    let summary = summary(newest(members), &running);
    let lines = [summary].into_iter().chain(table).chain(silent);
    lines.collect::<Vec<_>>().join("\n")
}

fn running(member: &Member) -> Option<(NodeId, &TransferDescription)> {
    let transfer = member.transfers.as_ref()?.transfer.as_ref()?;
    Some((member.node, transfer))
}

/// The newest layout that any member follows.
fn newest(members: &[Member]) -> Option<View> {
    let replies = members
        .iter()
        .filter_map(|member| member.transfers.as_ref());
    replies.map(|transfers| transfers.view).max()
}

fn summary(view: Option<View>, running: &[(NodeId, &TransferDescription)]) -> String {
    let Some(View { epoch, phase }) = view else {
        return "no member has replied".to_owned();
    };
    if phase == Phase::Settled {
        return format!("epoch {epoch}, no change under way: nothing is copied");
    }
    if running.is_empty() {
        let copied = match phase < Phase::Copying {
            true => "nothing is copied yet",
            false => "all records are copied",
        };
        return format!("change to epoch {epoch}: {phase}, {copied}");
    }
    let sum = |of: fn(&TransferDescription) -> u64| running.iter().map(|(_, own)| of(own)).sum();
    let (slices, copied): (u64, u64) = (
        sum(|own| own.slices.into()),
        sum(|own| own.copied_slices.into()),
    );
    format!(
        "change to epoch {epoch}: {phase}, {copied} of {slices} copies of partitions are complete"
    )
}

fn cells(to: NodeId, transfer: &TransferDescription) -> [String; HEADINGS.len()] {
    let left = transfer.eta_ms.map(Duration::from_millis);
    [
        to.to_string(),
        transfer
            .from
            .map_or_else(|| "-".to_owned(), |from| from.to_string()),
        format!("{} of {}", transfer.copied_slices, transfer.slices),
        transfer.records.to_string(),
        transfer.of_records.to_string(),
        transfer.per_second.to_string(),
        left.map_or_else(|| "-".to_owned(), time_left),
        waits_for(&transfer.waits_for),
    ]
}

pub(super) fn time_left(left: Duration) -> String {
    match left < Duration::from_secs(1) {
        true => "under a second".to_owned(),
        false => HumanDuration(left).to_string(),
    }
}

pub(super) fn waits_for(wait: &TransferWait) -> String {
    match wait {
        TransferWait::Phase => "the other nodes, to follow the change".to_owned(),
        TransferWait::Turn => "its next comparison".to_owned(),
        TransferWait::Paused => "`cartwheel repair resume`: comparisons are paused".to_owned(),
        TransferWait::Records { from } => format!("records of {from}"),
        TransferWait::Clients => "requests of clients, which go first".to_owned(),
        TransferWait::Retry { from, error } => format!("{from}: {error}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(phase: Phase, transfer: Option<TransferDescription>) -> Member {
        let (node, view) = (NodeId(4), View { epoch: 2, phase });
        Member {
            node,
            client: "127.0.0.1:7430".to_owned(),
            transfers: Some(TransfersDescription {
                node,
                view,
                transfer,
            }),
            error: None,
        }
    }

    #[test]
    fn a_copy_has_one_row_and_the_change_one_line() {
        let transfer = TransferDescription {
            from: Some(NodeId(2)),
            slices: 192,
            copied_slices: 48,
            records: 5000,
            of_records: 20_000,
            per_second: 1500,
            eta_ms: Some(10_000),
            waits_for: TransferWait::Clients,
        };
        let text = as_text(&[member(Phase::Copying, Some(transfer))]);
        let expected = [
            "change to epoch 2: copying, 48 of 192 copies of partitions are complete\n",
            "node-4",
            "node-2",
            "48 of 192",
            "20000",
            "10 seconds",
            "requests of clients",
        ];
        for part in expected {
            assert!(text.contains(part), "{part} in {text}");
        }
    }

    #[test]
    fn a_sentence_says_that_nothing_is_under_way() {
        let text = as_text(&[member(Phase::Settled, None)]);
        assert_eq!(text, "epoch 2, no change under way: nothing is copied");
    }

    /// The new members have not heard of the change then, and have no copy to show.
    #[test]
    fn nothing_counts_as_copied_before_the_copies_begin() {
        let text = |phase| as_text(&[member(phase, None)]);
        let announced = "change to epoch 2: announced, nothing is copied yet";
        assert_eq!(text(Phase::Announced), announced);
        let closing = "change to epoch 2: closing, all records are copied";
        assert_eq!(text(Phase::Closing), closing);
    }

    #[test]
    fn a_member_that_does_not_reply_is_named() {
        let silent = Member {
            transfers: None,
            error: Some("no reply".to_owned()),
            ..member(Phase::Settled, None)
        };
        assert_eq!(
            as_text(&[silent]),
            "no member has replied\nnode-4: no reply"
        );
    }
}
