//! Validation of operator commands on a member.

use super::MemberState;
use super::heartbeats::{Presence, Silence};
use super::list::MemberList;
use crate::message::client::MemberChange;
use crate::node::NodeId;

/// Why the state of a member can't change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RefusedCommand {
    /// Removal is permanent: the node's unreplicated writes are abandoned.
    #[error("{node} was removed, and its id can't be used again: start the node with a new id and an empty disk")]
    Removed { node: NodeId },
    /// The node is up, so the node can be decommissioned instead of force-removed.
    #[error(
        "{node} is up, and force-removing it would lose the writes that only it has: decommission it with `cluster leave`, or stop it and wait until it is shown as down"
    )]
    Up { node: NodeId },
    /// The node may only be slow, or partitioned from the node that got the command.
    #[error(
        "{node} does not reply, but its last heartbeat was {silent_s} s ago, so it may be up: if it is lost, try again in {left_s} s, when it counts as down"
    )]
    Silent {
        node: NodeId,
        /// The seconds since any node last received a heartbeat from the silent node.
        silent_s: u64,
        /// The seconds until the silent node counts as down.
        left_s: u64,
    },
    #[error(
        "{node} is down, and can't be decommissioned: start it first, or force-remove it and lose the writes that only it has"
    )]
    Down { node: NodeId },
}

/// Checks that a member may be replaced: force-removed if `is_lost`, or else decommissioned, for which it must run.
pub fn check_replaced(
    list: &MemberList,
    node: NodeId,
    is_lost: bool,
    presence: Presence,
) -> Result<(), RefusedCommand> {
    let state = if is_lost { MemberState::Removed } else { MemberState::Leaving };
    check_command(list, MemberChange { node, state }, presence)?;
    if is_lost || presence != Presence::Down { Ok(()) } else { Err(RefusedCommand::Down { node }) }
}

/// Checks a change of a member's state: a removed member stays removed, and only one that is down may be removed.
pub fn check_command(list: &MemberList, change: MemberChange, presence: Presence) -> Result<(), RefusedCommand> {
    let MemberChange { node, state } = change;
    match (list.is_lost(node), state) {
        (true, MemberState::Removed) => Ok(()),
        (true, _) => Err(RefusedCommand::Removed { node }),
        (false, MemberState::Removed) => check_force_removal(node, presence),
        (false, _) => Ok(()),
    }
}

/// Checks whether a member may be force-removed. A node that is up may have writes that no other node has.
pub fn check_force_removal(node: NodeId, presence: Presence) -> Result<(), RefusedCommand> {
    match presence {
        Presence::Up => Err(RefusedCommand::Up { node }),
        Presence::Silent(Silence { lasts, left }) => {
            Err(RefusedCommand::Silent { node, silent_s: lasts.as_secs(), left_s: left.as_secs() + 1 })
        }
        Presence::Down => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::Member;
    use super::*;

    #[test]
    fn force_remove_requires_a_down_node_and_is_permanent() {
        use MemberState::{Active, Leaving, Removed};
        let node = NodeId(4);
        let presence = |is_up| if is_up { Presence::Up } else { Presence::Down };
        let check = |known, state, is_up| {
            let mut list = MemberList::default();
            list.merge(Member::new(node, known));
            check_command(&list, MemberChange { node, state }, presence(is_up))
        };
        assert_eq!(check(Active, Leaving, true), Ok(()));
        let up = Err(RefusedCommand::Up { node });
        assert_eq!(check(Active, Removed, true), up);
        assert_eq!(check(Active, Removed, false), Ok(()));
        assert_eq!(check(Removed, Removed, true), Ok(()), "repeated");
        let list = MemberList::default();
        let replaced = |is_lost, is_up| check_replaced(&list, node, is_lost, presence(is_up));
        assert_eq!(replaced(false, true), Ok(()));
        assert_eq!(replaced(true, false), Ok(()));
        assert_eq!(replaced(true, true), up);
        assert_eq!(replaced(false, false), Err(RefusedCommand::Down { node }));
        let removed = Err(RefusedCommand::Removed { node });
        assert_eq!(check(Removed, Active, false), removed);
    }

    #[test]
    fn force_remove_is_refused_for_a_node_with_a_recent_heartbeat() {
        let (node, lasts, left) = (NodeId(4), Duration::from_secs(6), Duration::from_millis(200));
        let refused = check_force_removal(node, Presence::Silent(Silence { lasts, left }));
        let (silent_s, left_s) = (6, 1);
        let silent = RefusedCommand::Silent { node, silent_s, left_s };
        assert_eq!(refused, Err(silent));
    }
}
