//! What workers keep of their writes until their outcomes are known, as a client does on its own
//! disk: its next incarnation sends them again under the same request ids.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use cartwheel_client::{Context, RequestId};

/// A put or a delete that is to be sent until it is answered.
#[derive(Clone, Debug)]
pub(super) struct PendingWrite {
    /// The bucket's name.
    pub(super) bucket: String,
    pub(super) key: String,
    /// Nothing: a delete.
    pub(super) value: Option<String>,
    pub(super) context: Context,
    /// Nothing if it is sent once.
    pub(super) request: Option<RequestId>,
    /// Whether it may have been sent before.
    pub(super) repeated: bool,
    /// Whether an acknowledgement must count a synced copy, in a buffered bucket.
    pub(super) synced: bool,
}

impl PendingWrite {
    /// The value's bytes.
    pub(super) fn bytes(&self) -> String {
        self.value.clone().unwrap_or_default()
    }
}

/// The drafts of a client's workers. Clones are the same one, so that it outlives its client.
#[derive(Clone, Debug, Default)]
pub struct WriteJournal(Rc<RefCell<BTreeMap<u64, Vec<PendingWrite>>>>);

impl WriteJournal {
    /// A worker notes what it is about to write, in place of what it has noted before.
    pub(super) fn note(&self, worker: u64, drafts: &[PendingWrite]) {
        self.0.borrow_mut().insert(worker, drafts.to_vec());
    }

    /// What an earlier incarnation of a worker has left, and may have sent.
    pub(super) fn left(&self, worker: u64) -> Vec<PendingWrite> {
        let mut left = self.0.borrow().get(&worker).cloned().unwrap_or_default();
        left.iter_mut().for_each(|draft| draft.repeated = true);
        left
    }
}
