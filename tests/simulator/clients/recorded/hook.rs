//! The hook of a recorded bucket: it opens an entry of the history for each request, and ends it with the reply.

use std::fmt;

use cartwheel::message::client::QuorumOptions;
use cartwheel_client::Client;
use cartwheel_client::hook::{Call, Ending, Hook, Reply, Request};
use send_wrapper::SendWrapper;

use super::open_page::OpenPage;
use super::open_read::{OpenRead, names, without_names};
use super::open_write::{NewWrite, OpenWrite};
use super::places::is_enough;
use super::recorder::{Named, PATIENCE, Recorder};
use crate::history::{Asked, NAME};

/// Who uses a bucket.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::clients) enum Purpose {
    Work,
    /// The auditor, which sees the names of the values.
    Audit,
    /// Reads while hints may be left: where fallbacks count, owners alone may not have every write yet.
    Healing,
}

pub(super) struct Recording {
    pub(super) recorder: SendWrapper<Recorder>,
    pub(super) client: Client,
    pub(super) purpose: Purpose,
}

enum Open {
    Read(OpenRead),
    Write(OpenWrite),
    Page(OpenPage),
}

impl fmt::Debug for Recording {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.recorder.client)
    }
}

impl Hook for Recording {
    fn begin(&self, Call { requests, is_batch, options, timeout }: Call<'_>) -> Ending {
        let (recorder, patience) = (&*self.recorder, *timeout.get_or_insert(PATIENCE));
        let done = match requests.first() {
            Some(Request::Get { .. }) => "a batch of reads that was answered",
            Some(Request::Put { .. }) => "a batch of puts that was acknowledged",
            _ => "a batch of deletes that was acknowledged",
        };
        if !is_batch && matches!(requests[..], [Request::Get { .. }]) {
            // The checker judges a missing value by the replicas that were asked.
            options.notfound_ok = true;
            options.explain |= recorder.counts;
            options.strict |= !recorder.has_fallbacks();
        } else {
            options.explain = true;
            options.strict |= recorder.is_strict();
        }
        let open =
            Vec::from_iter(requests.into_iter().map(|request| self.open(request, options, recorder.ask(patience))));
        let (state, purpose) = (SendWrapper::new((open, recorder.clone())), self.purpose);
        Box::new(move |replies| {
            let (open, recorder) = state.take();
            let asked = open.len();
            if replies.len() != asked {
                recorder.trace.fail(format!("a batch of {asked} items has {} outcomes", replies.len()));
            }
            let mut succeeded = 0;
            for (open, reply) in open.into_iter().zip(replies) {
                succeeded += usize::from(end(open, reply, purpose));
            }
            if is_batch && succeeded > 0 {
                recorder.happened(if succeeded == asked { done } else { "a batch of which some items failed" });
            }
        })
    }
}

impl Recording {
    fn open(&self, request: Request<'_>, options: &QuorumOptions, asked: Asked) -> Open {
        let recorder = &*self.recorder;
        let (key, context, id, value) = match request {
            Request::List { cursor, limit } => return Open::Page(recorder.page(cursor, limit, asked)),
            Request::Get { key, context } => {
                let key = recorder.key(key);
                let asks_owners = !recorder.has_fallbacks() || options.strict && self.purpose != Purpose::Healing;
                // Of a read that asks fewer than its bucket does, nothing is expected but that it covers its context.
                let strict = asks_owners && is_enough(options.r, recorder.policy.r);
                return Open::Read(recorder.read(&key, recorder.seen(&key, context), asked, strict));
            }
            Request::Delete { key, context, id } => (recorder.key(key), context, id, None),
            Request::Put { key, context, id, value, attributes } => {
                let (key, text) =
                    (recorder.key(key), String::from_iter(String::from_utf8_lossy(value).chars().take(64)));
                // Two puts of the same bytes are told apart by a name in their metadata, which reads don't show.
                let name = recorder.name(&Named { key: &key, given: id, context, text: &text }, asked);
                attributes.metadata.push((NAME.to_owned(), name.clone()));
                (key, context, id, Some((name, text)))
            }
        };
        Open::Write(recorder.write(NewWrite {
            key: &key,
            request: id.unwrap_or_else(|| self.client.new_request_id()),
            value,
            seen: recorder.seen(&key, context),
            asked,
            strict: is_enough(options.w, recorder.policy.w),
            counts_synced: options.dw > 0,
        }))
    }
}

/// Returns whether the request has succeeded.
fn end(open: Open, reply: Reply<'_>, purpose: Purpose) -> bool {
    match (open, reply) {
        (Open::Read(mut read), Reply::Object(Ok(object))) => {
            read.answered(names(object), object);
            if purpose == Purpose::Work {
                without_names(object);
            }
            true
        }
        (Open::Read(mut read), Reply::Object(Err(error))) => {
            read.failed(error);
            false
        }
        (Open::Write(mut write), Reply::Written(written)) => {
            write.ended(written);
            written.is_ok()
        }
        (Open::Page(mut open), Reply::Page(page)) => {
            open.ended(page);
            page.is_ok()
        }
        _ => unreachable!("a reply is of the kind of its request"),
    }
}
