//! The actions that a replica refuses as its disk fills. Actions that only remove values are never refused.

use bytes::Bytes;

use super::command::Action;
use super::found::Found;
use crate::store::{DiskPressure, DiskUsage};
use crate::version::Record;

/// The disk usage, if the disk is too full for this action on this record.
pub(super) fn refuses(disk: Option<DiskUsage>, action: &Action, found: &Found) -> Option<DiskUsage> {
    let full = DiskUsage::reaches(disk, DiskPressure::Full)?;
    let incoming = match action {
        Action::Write(write) => return write.value.is_some().then_some(full),
        Action::Merge(record) => record,
        Action::Exchange(exchanged) => &exchanged.record,
        _ => return None,
    };
    DiskUsage::reaches(disk, DiskPressure::Exhausted).filter(|_| adds_a_value(incoming, found))
}

fn adds_a_value(incoming: &Bytes, found: &Found) -> bool {
    let local = match found {
        Found::Record(local) => Record::decode_unchecked(local).unwrap_or_default(),
        Found::Nothing | Found::Corrupt => Record::new(),
    };
    let incoming = Record::decode(incoming).unwrap_or_default();
    let mut values = incoming.live();
    values.any(|value| !local.history().contains(value.dot))
}
