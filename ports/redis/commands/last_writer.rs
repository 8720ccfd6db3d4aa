//! Redis commands in a last-writer-wins bucket, which has no atomic read-modify-write.
//!
//! The node of the connection reads the key if a reply needs it, runs the calls, and writes the result. It refuses a call
//! whose write would depend on the value that was read.

use crate::group::Group;
use crate::key::Key;
use crate::reply::{Failure, Reply};
use crate::table::{Call, Effect, Flag};
use cartwheel::message::client::Sibling;

/// The result of a group's calls. The replies may be sent once the write has succeeded.
#[derive(Debug)]
pub struct LastWriterRun {
    pub replies: Vec<Reply>,
    pub write: LastWriterWrite,
}

#[derive(Debug, PartialEq, Eq)]
pub enum LastWriterWrite {
    Nothing,
    Put(Sibling),
    Delete,
}

impl LastWriterRun {
    /// Whether a reply depends on the key's old value.
    pub fn needs_read(group: &Group) -> bool {
        group.calls().any(|call| matches!(call.effect(), Effect::Read | Effect::Delete))
    }

    /// Runs the calls on `key`, and derives the write. `refuse` gives the error for calls that need linearizability.
    pub fn of(group: &Group, mut key: Key, is_transaction: bool, refuse: impl Fn(&Call) -> Failure) -> Self {
        let mut replies = Vec::with_capacity(group.calls.len());
        let mut has_written = false;
        for call in group.calls() {
            // Unlike a transaction, a pipeline may be split between the overwrite and its expiry.
            let expires_new_value = is_transaction && has_written && call.has(Flag::SetsExpiry);
            if call.effect() == Effect::Update && !expires_new_value {
                replies.push(Reply::Error(refuse(call)));
                continue;
            }
            let reply = call.run(&mut key);
            if call.effect() != Effect::Read && !matches!(reply, Reply::Error(_)) {
                has_written = true;
            }
            replies.push(reply);
        }
        if !has_written {
            return Self { replies, write: LastWriterWrite::Nothing };
        }
        if key.charge(0).is_err() || is_transaction && replies.iter().any(Reply::is_over_a_limit) {
            replies.fill(Reply::Error(Failure::TOO_MUCH_WORK));
            return Self { replies, write: LastWriterWrite::Nothing };
        }
        let write = match key.into_value() {
            Some(value) => LastWriterWrite::Put(value),
            // The read may have missed a value, so even the delete of a missing key is written.
            None => LastWriterWrite::Delete,
        };
        Self { replies, write }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Environment;
    use cartwheel::time::WallTime;

    fn run(commands: &[&'static str], is_transaction: bool) -> LastWriterRun {
        let key = Key::new(None, Environment { now: WallTime(1000), value_len_max: 100, ..Environment::default() });
        LastWriterRun::of(&Group::example(commands), key, is_transaction, |_| "ERR refused".into())
    }

    #[test]
    fn a_read_modify_write_is_refused_and_writes_nothing() {
        let refused = run(&["incr", "set a nx", "expire 5"], true);
        assert_eq!(refused.replies, vec![Reply::Error("ERR refused".into()); 3]);
        assert_eq!(refused.write, LastWriterWrite::Nothing);
    }

    #[test]
    fn an_expiry_may_follow_a_set_only_in_a_transaction() {
        let put = |expires_ms| LastWriterWrite::Put(Sibling { value: "a".into(), attributes: None, expires_ms });
        assert_eq!(run(&["set a", "expire 5"], true).write, put(Some(6000)));
        assert_eq!(run(&["set a", "expire 5"], false).write, put(None));
    }

    #[test]
    fn the_delete_of_a_missing_key_is_written() {
        assert_eq!(run(&["del"], false).write, LastWriterWrite::Delete);
    }

    #[test]
    fn an_overwrite_needs_no_read() {
        let reads = ["set a", "get", "del"].map(|command| LastWriterRun::needs_read(&Group::example(&[command])));
        assert_eq!(reads, [false, true, true]);
    }
}
