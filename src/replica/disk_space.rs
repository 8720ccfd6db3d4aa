//! The writes that a replica refuses for lack of space, by the rule of `admission/usage/growth.rs`.

use bytes::Bytes;

use super::command::{Action, ClientWrite, Command, ReplicaReply};
use super::found::Found;
use crate::admission::usage::{Growth, Role};
use crate::consensus::messages::register::AcceptReason;
use crate::store::ReplicaError;
use crate::store::{DiskPressure, DiskUsage};
use crate::version::Record;

/// Returns `disk` if the command brings another owner's record, and the disk is too full for the merged record.
pub(super) fn refuses_merge<A>(disk: Option<DiskUsage>, command: &Command<A>, found: &Found) -> Option<DiskUsage> {
    DiskUsage::reaches(disk, DiskPressure::Exhausted)?;
    let (incoming, role) = match &command.action {
        Action::Merge(record) | Action::Load(record) => (record, Role::Replica),
        Action::WriteBack(record) => (record, Role::WriteBack),
        Action::Acceptor(_, request) => match request.as_accept()? {
            (record, AcceptReason::Write) => (record, Role::Replica),
            (record, AcceptReason::WriteBack) => (record, Role::WriteBack),
        },
        Action::Exchange(pulled) => (&pulled.record, Role::Replica),
        _ => return None,
    };
    let local = decoded(found.record());
    let mut merged = local.clone();
    merged.merge(&Record::decode(incoming).unwrap_or_default(), command.rule);
    Growth::of_records(&local, &merged).refused_by(disk, role)
}

/// The refusal of a client's write that turns the record `before` into `after`, if space is short.
pub(super) fn refusal_of_write(
    disk: Option<DiskUsage>,
    write: &ClientWrite,
    before: Option<&Bytes>,
    after: &Record,
) -> Option<ReplicaReply> {
    let out_of_space = write.terms.as_ref().and_then(|terms| terms.out_of_space.as_ref());
    if out_of_space.is_none() && DiskUsage::reaches(disk, DiskPressure::Full).is_none() {
        return None;
    }
    let growth = Growth::of_records(&decoded(before), after);
    if let Some(out_of_space) = out_of_space
        && let Err(error) = out_of_space.check(growth)
    {
        return Some(ReplicaReply::Refused(Box::new(error)));
    }
    let disk = growth.refused_by(disk, Role::Coordinator)?;
    Some(ReplicaReply::Stored(Err(ReplicaError::DiskFull(disk))))
}

/// Returns `disk` if it is too full for the proposer's own vote for `record`, whose batch has this growth.
pub(super) fn refuses_proposal(
    disk: Option<DiskUsage>,
    growth: Growth,
    found: &Found,
    record: &Record,
) -> Option<DiskUsage> {
    DiskUsage::reaches(disk, DiskPressure::Full)?;
    if let Some(disk) = growth.refused_by(disk, Role::Coordinator) {
        return Some(disk);
    }
    // The proposer may have pulled a value that it lacks.
    Growth::of_records(&decoded(found.record()), record).refused_by(disk, Role::WriteBack)
}

fn decoded(record: Option<&Bytes>) -> Record {
    match record {
        Some(record) => Record::decode_unchecked(record).unwrap_or_default(),
        None => Record::new(),
    }
}
