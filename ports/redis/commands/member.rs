//! A Redis transaction while it waits in a commit queue, or runs in a group.

use std::sync::Arc;

use bytes::Bytes;
use cartwheel::time::Moment;

use crate::{Batch, Failure, Reply, Watched};

/// `C` is the handle by which the transaction's connection learns its [`Ending`].
pub struct Member<C> {
    pub batch: Arc<Batch>,
    pub watched: Option<Watched>,
    pub deadline: Moment,
    pub seed: u64,
    pub admission: Admission,
    /// The replies and the keys of its last run.
    pub replies: Vec<Reply>,
    pub used: Vec<Bytes>,
    pub connection: C,
}

impl<C> Member<C> {
    pub(crate) fn watched_keys(&self) -> impl Iterator<Item = &Bytes> {
        self.watched.iter().flat_map(Watched::keys)
    }
}

/// Whether a script has had its turn in the script worker. A transaction runs its script again once it has read its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    Waiting,
    Admitted,
}

/// How a member leaves its group.
#[derive(Debug, PartialEq, Eq)]
pub enum Ending {
    Committed(Committed),
    NotCommitted(NotCommitted),
    /// The group has failed without an effect, perhaps because of another member.
    RunAlone,
}

#[derive(Debug, PartialEq, Eq)]
pub struct Committed {
    /// One reply for each command.
    pub replies: Vec<Reply>,
    /// The keys that the commands have used.
    pub used: Vec<Bytes>,
    /// The keys of the snapshot with their versions, also for other transactions.
    pub read: Arc<[(Bytes, u64)]>,
    /// The keys that the commit has written, also for other transactions.
    pub written: Arc<[Bytes]>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NotCommitted {
    /// A watched key has changed.
    Touched,
    /// The commands are over the limits of a transaction, for this cause.
    TooLarge(String),
    Failed(Failure),
}

impl From<Failure> for NotCommitted {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}
