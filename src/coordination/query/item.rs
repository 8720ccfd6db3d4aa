//! The reply for a key whose record a quorum has.

use bytes::Bytes;

use crate::bucket::Bucket;
use crate::consensus::register::Register;
use crate::coordination::{observed_of, values_of};
use crate::message::client::Got;
use crate::time::WallTime;
use crate::version::{Context, ContextSecret, Record, Stamp};

/// What a get would return; `None` if only a get can tell, as for a register that has an intent or may have expired.
pub(in crate::coordination) fn got_of(
    bucket: &Bucket,
    key: &[u8],
    record: &Bytes,
    now: WallTime,
    secret: &ContextSecret,
) -> Option<Got> {
    let record = Record::decode(record).ok()?;
    let (values, context, version) = if bucket.is_linearizable() {
        let outcome = Register::to_read(&record)?.read(now)?;
        let context = Context { stamp: Stamp(outcome.version), ..Context::default() };
        (Vec::from_iter(outcome.value), context, Some(outcome.version))
    } else {
        record.check_time(now).ok()?;
        // The quorum may be too small to have seen every retry of a write.
        let context = Context { observed: observed_of(&record, bucket.value_type), ..record.context_with_ids() };
        (values_of(&record, bucket.value_type, now), context, None)
    };
    let context = if values.is_empty() { Bytes::new() } else { context.seal(secret, bucket.id, key) };
    Some(Got { values, context, explain: None, from_fallbacks: false, version })
}
