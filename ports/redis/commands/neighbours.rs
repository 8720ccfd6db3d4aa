//! The atomic commands that follow each other in one connection's pipeline, and share a commit (REDIS.md, "Atomicity").

use crate::batch::Batch;
use crate::reply::Reply;

/// A transaction takes three syncs in series and a read, so fewer commands on one key each are faster alone.
pub(crate) const SINGLE_KEY_COMMANDS_MIN: usize = 4;

/// The most keys of reads that share a snapshot. One busy key makes a snapshot take a synced intent on each of its keys.
const READ_KEYS_MAX: usize = 32;

/// One command that is atomic across keys, or the commands of an `EXEC`.
#[derive(Debug)]
pub struct Neighbour {
    /// The plain commands since the previous neighbour.
    pub before: Batch,
    /// The command's name, in lower case.
    pub name: &'static str,
    pub batch: Batch,
}

impl Neighbour {
    pub fn is_exec(&self) -> bool {
        self.name == "exec"
    }
}

/// Neighbours that all write, or all only read. A read that shared a commit would take intents, and could end in doubt.
#[derive(Debug, Default)]
pub struct Neighbours {
    all: Vec<Neighbour>,
    /// An upper bound on their keys.
    keys: usize,
}

impl Neighbours {
    pub fn len(&self) -> usize {
        self.all.len()
    }

    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Whether `batch` can follow the neighbours, with the plain commands `before` in between. If not, the caller runs
    /// all earlier commands first.
    pub fn have_room_for(&self, before: &Batch, batch: &Batch, keys_max: usize) -> bool {
        let Some(first) = self.all.first() else {
            return before.calls.is_empty();
        };
        let joins_in_between = before.calls.is_empty() || !before.writes() && !batch.writes();
        let keys_max = if batch.writes() { keys_max } else { keys_max.min(READ_KEYS_MAX) };
        let fits =
            batch.keys_at_most().is_some_and(|keys| self.keys.saturating_add(before.calls.len() + keys) <= keys_max);
        first.batch.writes() == batch.writes() && joins_in_between && fits
    }

    pub fn push(&mut self, neighbour: Neighbour) {
        // A script has its own limits and its own random numbers, and so no neighbour.
        let keys = neighbour.batch.keys_at_most().map_or(usize::MAX, |keys| keys + neighbour.before.calls.len());
        self.keys = self.keys.saturating_add(keys);
        self.all.push(neighbour);
    }

    /// All commands as one batch; `None` if the neighbours are cheaper one after the other.
    pub fn merged(&self) -> Option<Batch> {
        let has_transaction = self.all.iter().any(|neighbour| !neighbour.batch.is_on_one_key(None));
        if self.all.len() < if has_transaction { 2 } else { SINGLE_KEY_COMMANDS_MIN } {
            return None;
        }
        let mut merged = Batch::default();
        for neighbour in &self.all {
            merged.append(&neighbour.before);
            merged.append(&neighbour.batch);
        }
        // The proposer of a hot key runs its commands without a conflict.
        (!merged.is_on_one_key(None)).then_some(merged)
    }

    /// The replies for the connection, from one reply for each command of the [merged](Self::merged) batch.
    pub fn replies(&self, merged: Vec<Reply>) -> Vec<Reply> {
        let (mut merged, mut replies) = (merged.into_iter(), Vec::new());
        for neighbour in &self.all {
            replies.extend(merged.by_ref().take(neighbour.before.shapes.len()));
            let own = merged.by_ref().take(neighbour.batch.shapes.len());
            if neighbour.is_exec() {
                replies.push(Reply::Array(own.collect()));
            } else {
                replies.extend(own);
            }
        }
        replies
    }
}

impl IntoIterator for Neighbours {
    type Item = Neighbour;
    type IntoIter = std::vec::IntoIter<Neighbour>;

    fn into_iter(self) -> Self::IntoIter {
        self.all.into_iter()
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::{Call, KeysCommand, Shape};

    /// Commands such as `"mset a 1 b 2"` or `"get a"`.
    fn batch(commands: &[&'static str]) -> Batch {
        let mut batch = Batch::default();
        for command in commands {
            let words = Vec::from_iter(command.split(' ').map(Bytes::from));
            let shape = match KeysCommand::named(&words[0]) {
                Some(several) => several.plan(&words[1..], &mut batch.calls).unwrap(),
                None => {
                    let name = command.split(' ').next().unwrap();
                    batch.calls.push((words[1].clone(), Call::new(name, words[2..].to_vec()).unwrap()));
                    Shape::One
                }
            };
            batch.shapes.push(shape);
        }
        batch
    }

    fn execs(commands: &[&'static str]) -> Neighbours {
        let mut neighbours = Neighbours::default();
        for command in commands {
            neighbours.push(Neighbour { before: Batch::default(), name: "exec", batch: batch(&[command]) });
        }
        neighbours
    }

    #[test]
    fn writes_join_only_writes_and_reads_also_take_the_reads_between_them() {
        let joins = |first, before: &[_], next| execs(&[first]).have_room_for(&batch(before), &batch(&[next]), 5);
        assert!(joins("mset a 1 b 1", &[], "del a c"));
        assert!(joins("mget a b", &["get c"], "mget a d"));
        assert!(!joins("mset a 1 b 1", &["get c"], "del a c"));
        assert!(!joins("mset a 1 b 1", &[], "mget a b"));
        assert!(!joins("mget a b", &["set c 1"], "mget a d"));
        assert!(!joins("mget a b", &["get c"], "mget a d e"));
    }

    #[test]
    fn only_writes_join_beyond_a_few_keys() {
        let joins =
            |command, earlier| execs(&vec![command; earlier]).have_room_for(&batch(&[]), &batch(&[command]), 1000);
        assert!(joins("mget a b", READ_KEYS_MAX / 2 - 1));
        assert!(!joins("mget a b", READ_KEYS_MAX / 2));
        assert!(joins("del a b", 499));
    }

    #[test]
    fn commands_on_one_key_each_share_a_commit_only_if_they_are_many_and_have_several_keys() {
        assert!(execs(&["del a b"]).merged().is_none());
        assert!(execs(&["del a b", "incr a"]).merged().is_some());
        assert!(execs(&["incr a", "incr b", "incr c"]).merged().is_none());
        assert!(execs(&["incr a", "incr b", "incr c", "incr d"]).merged().is_some());
        assert!(execs(&["incr a"; 9]).merged().is_none());
    }

    #[test]
    fn the_replies_of_an_exec_become_an_array_in_their_place() {
        let mut neighbours = execs(&["mget a b"]);
        neighbours.push(Neighbour { before: batch(&["get c"]), name: "mget", batch: batch(&["mget d e"]) });
        let [first, second, third] = ["1", "2", "3"].map(Reply::text);
        let replies = neighbours.replies(vec![first.clone(), second.clone(), third.clone()]);
        assert_eq!(replies, [Reply::Array(vec![first]), second, third]);
    }
}
