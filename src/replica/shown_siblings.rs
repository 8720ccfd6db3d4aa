//! The part of a large record that fits into one reply.

use std::collections::BTreeMap;

use crate::message::client::Sibling;
use crate::time::WallTime;
use crate::version::{Context, History, Origin, Record, Value, Version};

/// As many live values of a record as fit into one reply. Their context covers no omitted value, so a put with
/// that context replaces only the values that the client has seen.
#[derive(Debug)]
pub(crate) struct ShownSiblings {
    pub(crate) values: Vec<Sibling>,
    pub(crate) context: Context,
}

impl ShownSiblings {
    /// Takes the first values of a record, up to `bytes_max` in total, but at least one value.
    pub(crate) fn of(record: &Record, bytes_max: usize) -> Self {
        let versions = record.versions();
        let mut bytes = 0;
        let fits = |version: &&Version| {
            let first = bytes == 0;
            bytes += version.len();
            first || bytes <= bytes_max
        };
        let shown = versions.iter().take_while(fits).count();
        let (shown, omitted) = versions.split_at(shown);
        let mut history = obsolete_of(record.history(), omitted);
        shown.iter().flat_map(Version::dots).for_each(|dot| history.insert(dot));
        Self {
            values: shown.iter().filter_map(sibling).collect(),
            context: Context { history, stamp: record.stamp(), dedup_ids: record.dedup_ids_for(shown), observed: None },
        }
    }
}

/// The values of a record that have not expired, as sent to clients.
pub(crate) fn siblings_of(record: &Record, now: WallTime) -> Vec<Sibling> {
    record.visible(now).filter_map(sibling).collect()
}

fn sibling(version: &Version) -> Option<Sibling> {
    match &version.value {
        Value::Live { bytes, attributes } => Some(Sibling {
            value: bytes.clone(),
            attributes: attributes.clone(),
            expires_ms: version.expiry().map(|expiry| expiry.0),
        }),
        Value::Tombstone | Value::Reset(_) => None,
    }
}

/// For each origin, the part of a history before the first dot of these versions.
pub(super) fn obsolete_of(history: &History, versions: &[Version]) -> History {
    let mut first: BTreeMap<Origin, u64> = BTreeMap::new();
    for dot in versions.iter().flat_map(Version::dots) {
        let known = first.entry(dot.origin).or_insert(dot.counter);
        *known = dot.counter.min(*known);
    }
    let before = |origin| first.get(&origin).map_or(u64::MAX, |first| first.saturating_sub(1));
    let mut seen = History::new();
    for (origin, up_to) in history.covered() {
        seen.cover(origin, up_to.min(before(origin)));
    }
    let single = history.dots();
    single.filter(|dot| dot.counter <= before(dot.origin)).for_each(|dot| seen.insert(dot));
    seen
}

#[cfg(test)]
mod tests {
    use crate::version::Extras;
    use bytes::Bytes;

    use super::*;
    use crate::version::{ConflictRule, Dot, RequestId, Stamp};

    fn dot(origin: u64, counter: u64) -> Dot {
        let origin = Origin(origin);
        Dot { origin, counter }
    }

    /// A record of values of ten bytes; some of its dots are obsolete.
    fn record() -> Record {
        let mut record = Record::new();
        let mut obsolete = History::new();
        obsolete.cover(Origin(1), 4);
        obsolete.insert(dot(2, 8));
        obsolete.cover(Origin(3), 7);
        record.cover(&obsolete);
        for dot in [dot(1, 5), dot(1, 9), dot(2, 5), dot(2, 6), dot(4, 1)] {
            let version = Version {
                aliases: Vec::new(),
                extras: Extras::default(),
                repeated: false,
                dot,
                request: RequestId::new(u128::from(dot.origin.0 * 100 + dot.counter)),
                stamp: Stamp::ZERO,
                value: Value::Live { bytes: Bytes::from(vec![dot.counter as u8; 10]), attributes: None },
            };
            record.write(version, ConflictRule::Siblings);
        }
        record
    }

    #[test]
    fn the_context_of_a_partial_reply_covers_only_the_siblings_shown() {
        let record = record();
        for (bytes_max, shown) in [(0, 1), (10, 1), (19, 1), (20, 2), (30, 3), (49, 4), (50, 5)] {
            let reply = ShownSiblings::of(&record, bytes_max);
            assert_eq!(reply.values.len(), shown, "of {bytes_max} bytes");
            let seen = &reply.context.history;
            for (at, dot) in record.dots().enumerate() {
                assert_eq!(seen.contains(dot), at < shown, "{dot:?} of {bytes_max} bytes");
            }
            assert!(record.history().includes(seen));
            assert!(seen.contains(dot(3, 7)), "obsolete dots are covered");
        }
    }

    #[test]
    fn a_reply_with_all_siblings_has_the_context_of_the_record() {
        let record = record();
        assert_eq!(ShownSiblings::of(&record, 50).context, record.context());
        let empty = ShownSiblings::of(&Record::new(), 0);
        assert_eq!((empty.values.len(), empty.context), (0, Context::default()));
    }

    /// No origin mints it, but a faulty peer could send it.
    #[test]
    fn a_partial_reply_does_not_cover_an_omitted_sibling_with_counter_zero() {
        let mut record = record();
        let mut obsolete = History::new();
        obsolete.cover(Origin(9), 3);
        record.cover(&obsolete);
        let mut version = record.versions()[0].clone();
        (version.dot, version.request) = (dot(9, 0), RequestId::new(9));
        record.write(version, ConflictRule::Siblings);
        let reply = ShownSiblings::of(&record, 50);
        assert_eq!(reply.values.len(), 5);
        assert_eq!(reply.context.history.up_to(Origin(9)), 0);
    }

    #[test]
    fn resolving_siblings_reply_by_reply_terminates() {
        let mut record = record();
        let mut rounds = 0;
        while record.siblings() > 0 {
            let reply = ShownSiblings::of(&record, 20);
            let (before, shown) = (record.siblings(), reply.values.len());
            record.cover(&reply.context.history);
            assert_eq!(record.siblings(), before - shown);
            rounds += 1;
        }
        assert_eq!(rounds, 3);
    }
}
