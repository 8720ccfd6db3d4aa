//! How a worker writes: once, or until it is answered.

use cartwheel_client::{DeleteItem, Error, PutItem, Written};

use super::journal::PendingWrite;
use super::recorded::RecordedBucket;
use super::worker::{Place, Worker};

/// Once in so many times a put to a buffered bucket asks for a synced copy.
const PUTS_PER_SYNCED: u64 = 4;

/// Once in so many times writes of which nobody knows the outcome are given up.
const WRITES_PER_GIVEN_UP: u64 = 3;

impl Worker {
    pub(super) async fn put(&mut self, place: Place) {
        let Some(mut draft) = self.draft_of_put(&place) else {
            return self.get(place).await;
        };
        let buffered = !self.buckets[place.0].policy().durability.is_synced();
        draft.synced = buffered && self.dice.one_in(PUTS_PER_SYNCED);
        self.write(place.0, vec![draft]).await;
    }

    /// Deletes what it last saw, if it saw anything.
    pub(super) async fn delete(&mut self, place: Place) {
        if let Some(draft) = self.draft_of_delete(&place) {
            self.write(place.0, vec![draft]).await;
        }
    }

    /// A put of a new value; nothing if the key has to be read first.
    pub(super) fn draft_of_put(&mut self, place: &Place) -> Option<PendingWrite> {
        let context = self.context_for(place)?;
        let value = format!("value-{}", self.dice.below(1_000));
        let draft = self.draft(place, context);
        Some(PendingWrite { value: Some(value), ..draft })
    }

    /// A delete of what was last seen; nothing if nothing was, unless the last writer wins: there it
    /// takes whatever is there.
    pub(super) fn draft_of_delete(&mut self, place: &Place) -> Option<PendingWrite> {
        let known = self.known(place);
        let blind = known.is_empty() && !self.may_delete_blindly(place.0);
        (!blind).then(|| self.draft(place, known))
    }

    /// Sends again what an earlier incarnation has not finished, before anything else.
    pub(super) async fn take_up(&mut self) {
        let left = self.journal.as_ref().map(|book| book.left(self.number));
        let Some(drafts) = left.filter(|drafts| !drafts.is_empty()) else {
            return;
        };
        let mut buckets = self.buckets.iter();
        // It may not have opened the bucket this time.
        match buckets.position(|bucket| bucket.policy().name == drafts[0].bucket) {
            Some(bucket) => {
                self.buckets[bucket].happened("a write that an earlier life had begun");
                self.write(bucket, drafts).await;
            }
            None => self.note(&[]),
        }
    }

    /// Writes to one bucket, all of them puts or all of them deletes. Who keeps a notebook sends them
    /// again until their outcomes are known or they are given up.
    pub(super) async fn write(&mut self, bucket: usize, mut drafts: Vec<PendingWrite>) {
        loop {
            self.note(&drafts);
            let answers = self.send(bucket, &drafts).await;
            let mut unknown = Vec::new();
            for (draft, answer) in drafts.into_iter().zip(answers) {
                match answer {
                    Err(error) if error.outcome_is_unknown() => unknown.push(PendingWrite { repeated: true, ..draft }),
                    answer => self.learn((bucket, draft.key), answer),
                }
            }
            let given_up = self.journal.is_none() || self.dice.one_in(WRITES_PER_GIVEN_UP);
            if unknown.is_empty() || given_up {
                return self.note(&[]);
            }
            self.buckets[bucket].happened(sent_again(&unknown));
            drafts = unknown;
        }
    }

    fn note(&self, drafts: &[PendingWrite]) {
        if let Some(journal) = &self.journal {
            journal.note(self.number, drafts);
        }
    }

    async fn send(&mut self, bucket: usize, drafts: &[PendingWrite]) -> Vec<Result<Written, Error>> {
        let (bucket, patience) = (self.buckets[bucket].clone(), self.patience());
        match drafts {
            [draft] if draft.value.is_some() => vec![put(&bucket, draft).timeout(patience).await],
            [draft] => vec![delete(&bucket, draft).timeout(patience).await],
            [PendingWrite { value: None, .. }, ..] => {
                let items = drafts.iter().map(|draft| DeleteItem {
                    request_id: draft.request,
                    ..DeleteItem::new(&draft.key, &draft.context)
                });
                bucket.delete_batch(items).timeout(patience).await
            }
            _ => {
                let items = drafts.iter().map(|draft| PutItem {
                    request_id: draft.request,
                    ..PutItem::new(&draft.key, draft.bytes()).context(&draft.context)
                });
                bucket.put_batch(items).timeout(patience).await
            }
        }
    }
}

fn put(bucket: &RecordedBucket, draft: &PendingWrite) -> cartwheel_client::Put {
    let put = bucket.put(&draft.key, draft.bytes()).context(&draft.context);
    let put = put.dw(u8::from(draft.synced));
    match draft.request {
        None => put,
        Some(request) if draft.repeated => put.request_id(request),
        Some(request) => put.request_id(request).first_attempt(),
    }
}

fn delete(bucket: &RecordedBucket, draft: &PendingWrite) -> cartwheel_client::Delete {
    let delete = bucket.delete(&draft.key, &draft.context);
    match draft.request {
        None => delete,
        Some(request) => delete.request_id(request),
    }
}

fn sent_again(drafts: &[PendingWrite]) -> &'static str {
    match drafts {
        [PendingWrite { value: None, .. }] => "a delete that was sent again under its request id",
        [_] => "a put that was sent again under its request id",
        _ => "a batch that was sent again under its request ids",
    }
}
