//! Writes that were sent again under a request id that their client has given them: one write
//! each, however often it was asked.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::Duration;

use cartwheel::version::RequestId;

use crate::history::{BucketKey, History, Outcome, Write};

/// The writes, each one once: asked when its first attempt was, and acknowledged when the first
/// that was acknowledged. Two attempts may have two dots.
pub(super) fn writes(history: &History) -> Cow<'_, [Write]> {
    let mut attempts: BTreeMap<(RequestId, &BucketKey, _, _), Vec<&Write>> = BTreeMap::new();
    for write in &history.writes {
        let same = (write.request, &write.key, &write.value, write.context_in);
        attempts.entry(same).or_default().push(write);
    }
    if attempts.len() == history.writes.len() {
        return Cow::Borrowed(&history.writes);
    }
    let mut writes: Vec<Write> = attempts.values().map(|attempts| one(attempts)).collect();
    writes.sort_by_key(|write| write.asked.number);
    Cow::Owned(writes)
}

fn one(attempts: &[&Write]) -> Write {
    let telling = attempts.iter().min_by_key(|write| rank(write));
    let first = attempts[0];
    let covers = attempts.iter().flat_map(|write| write.covers.clone());
    Write {
        asked: first.asked,
        covers: covers.collect(),
        once: first.once && attempts.len() == 1,
        ..telling.copied().unwrap_or(first).clone()
    }
}

/// The attempt that says most of its write comes first.
fn rank(write: &Write) -> (u8, Duration) {
    let ended = write.ended.map_or(Duration::MAX, |ended| ended.at);
    match (write.promise(), write.outcome()) {
        (Outcome::Acknowledged, _) => (0, ended),
        (_, Outcome::Acknowledged) => (1, ended),
        (_, Outcome::Unknown) => (2, ended),
        (_, Outcome::Refused) => (3, ended),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use cartwheel::version::Stamp;

    use super::*;
    use crate::checker::{Violation, check};
    use crate::history::{Asked, Ended, Read};

    fn asked(secs: u64) -> Asked {
        Asked { number: secs, at: Duration::from_secs(secs), patience: Duration::from_secs(1) }
    }

    fn put(request: u128, secs: u64, outcome: Outcome) -> Write {
        let asked = asked(secs);
        Write {
            client: "alice".to_owned(),
            request: RequestId::new(request),
            key: BucketKey::of_default("cart"),
            value: Some("milk".to_owned()),
            text: None,
            covers: BTreeSet::new(),
            handed: Stamp::ZERO,
            context_in: None,
            context_out: None,
            asked,
            ended: Some(Ended { at: asked.at, with: outcome }),
            dot: None,
            stamp: None,
            synced: true,
            once: true,
            strict: true,
        }
    }

    fn history(writes: Vec<Write>) -> History {
        let mut history = History::default();
        history.opens(&std::sync::Arc::new(cartwheel::bucket::Bucket::default_bucket(3)));
        history.writes = writes;
        history
    }

    fn milk(secs: u64) -> Read {
        let asked = asked(secs);
        Read {
            client: "bob".to_owned(),
            key: BucketKey::of_default("cart"),
            seen: BTreeSet::new(),
            handed: Stamp::ZERO,
            context_in: None,
            context_out: None,
            asked,
            ended: Some(Ended { at: asked.at, with: Some(vec!["milk".to_owned()]) }),
            stamp: Stamp::ZERO,
            strict: true,
        }
    }

    #[test]
    fn a_refused_retry_leaves_the_outcome_of_the_earlier_attempt_unknown() {
        let unknown = put(1, 1, Outcome::Unknown);
        let mut history = history(vec![unknown, put(1, 3, Outcome::Refused)]);
        history.reads = vec![milk(2), milk(4)];
        assert_eq!(check(&history), []);
        history.writes[1].request = RequestId::new(2);
        history.writes[0].ended = history.writes[1].ended;
        history.writes[0].ended.as_mut().unwrap().at = Duration::from_secs(1);
        std::assert_matches!(check(&history)[0], Violation::Invented { .. });
    }

    #[test]
    fn a_write_counts_as_acknowledged_from_the_first_ack_of_any_attempt() {
        let attempts = vec![put(1, 1, Outcome::Acknowledged), put(1, 3, Outcome::Unknown)];
        let history = history(attempts);
        let writes = writes(&history);
        assert_eq!(writes.len(), 1);
        assert_eq!(writes[0].acknowledged_at(), Some(Duration::from_secs(1)));
        assert!(!writes[0].once);
    }
}
