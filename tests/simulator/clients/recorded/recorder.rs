//! What a client does, noted in history and trace; also what it has begun and never ended.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cartwheel::bucket::Bucket;
use cartwheel::message::Kind;
use cartwheel::message::client::{Explain, ExplainStep, RequestError};
use cartwheel::message::{Message, hello::Hello};
use cartwheel::version::{ConflictRule, Context as Opened, RequestId, Stamp};
use cartwheel_client::AttemptError;
use cartwheel_client::{Context, Error};

use crate::cluster::secret;
use crate::history::{Asked, BucketKey, ContextDigest, SharedHistory, Write};
use crate::trace::{Trace, now};

/// What a request may take unless it says otherwise, as the client has it.
pub(super) const PATIENCE: Duration = Duration::from_secs(5);

/// Notes what one client does with one bucket.
#[derive(Clone)]
pub(crate) struct Recorder {
    pub(crate) client: String,
    /// What the bucket promises.
    pub(crate) policy: Arc<Bucket>,
    pub(crate) history: SharedHistory,
    pub(crate) trace: Trace,
    /// How often the client sends a request again.
    pub(crate) retries: u32,
    /// How many nodes it may ask; those that own no copy hand requests on, and on again.
    pub(crate) nodes: u64,
    /// Whether what it meets counts as what must happen sometimes.
    pub(crate) counts: bool,
}

impl Recorder {
    /// One for another bucket.
    pub(super) fn of(&self, policy: &Arc<Bucket>) -> Self {
        let policy = Arc::clone(policy);
        Self { policy, ..self.clone() }
    }

    /// Whether fallbacks count for its requests.
    pub(super) fn has_fallbacks(&self) -> bool {
        self.history.borrow().has_fallbacks(&self.policy)
    }

    /// Whether each request has to say that it counts owners only.
    pub(super) fn is_strict(&self) -> bool {
        self.history.borrow().strict
    }

    /// A key of the bucket.
    pub(super) fn key(&self, key: &[u8]) -> BucketKey {
        BucketKey::new(&self.policy.name, &String::from_utf8_lossy(key))
    }

    /// An operation begins now.
    pub(super) fn ask(&self, patience: Duration) -> Asked {
        let mut history = self.history.borrow_mut();
        history.begun += 1;
        Asked { number: history.begun, at: now(), patience }
    }

    /// The name of the value that an operation puts. The same value with the same context under a
    /// request id that an earlier put was given is the same put, and its value has that name already.
    pub(super) fn name(&self, put: &Named<'_>, asked: Asked) -> String {
        let history = self.history.borrow();
        let earlier = put.given.and_then(|given| {
            let context = ContextDigest::of(put.context.as_bytes());
            let mut writes = history.writes.iter();
            let same = |write: &&Write| {
                let same_bytes = write.text.as_deref() == Some(put.text);
                write.request == given && write.key == *put.key && write.context_in == context && same_bytes
            };
            writes.find(same)?.value.clone()
        });
        earlier.unwrap_or_else(|| format!("{}-{}", self.client, asked.number))
    }

    /// What a context has seen.
    pub(super) fn seen(&self, key: &BucketKey, context: &Context) -> Seen {
        Seen {
            values: self.history.borrow().covered(key, context.as_bytes()),
            stamp: self.stamp(key, context).unwrap_or_default(),
            context: ContextDigest::of(context.as_bytes()),
        }
    }

    /// The greatest stamp that a context has seen, where the last writer wins.
    pub(super) fn stamp(&self, key: &BucketKey, context: &Context) -> Option<Stamp> {
        let lww = self.policy.conflict == ConflictRule::Lww;
        let (bucket, bytes) = (self.policy.id, context.as_bytes());
        let sealed = lww.then_some(bytes)?;
        let opened = Opened::open(sealed, &secret(), bucket, key.key.as_bytes());
        opened.ok().map(|context| context.stamp)
    }

    pub(super) fn happened(&self, what: &'static str) {
        if self.counts {
            self.history.borrow_mut().happened(what);
        }
    }

    /// The time of a dying client stands still.
    pub(super) fn now(&self) -> Duration {
        self.history.borrow().dying.unwrap_or_else(now)
    }

    /// Whoever gave up an operation did so because it died, if it did.
    pub(super) fn died(&self, what: &'static str) {
        if self.history.borrow().dying.is_some() {
            self.happened(what);
        }
    }

    /// Keeps of an account what the checker wants to know.
    pub(super) fn explained(&self, key: &BucketKey, value: Option<&str>, explain: Option<&Explain>) {
        let Some(explain) = explain else { return };
        if explain.forwarded_by.is_some() {
            self.happened("a request that was handed on");
        }
        for event in &explain.events {
            // Where the last writer wins the stores alone tell the stamp of a dot.
            let value = value.filter(|_| self.policy.conflict != ConflictRule::Lww);
            let dot = |dot| {
                let value = value.into_iter();
                value.for_each(|value| self.history.borrow_mut().dot(dot, key, value));
            };
            match &event.step {
                ExplainStep::Minted(minted) => dot(*minted),
                ExplainStep::AlreadyWritten(written) => {
                    self.happened("a retry that met its first attempt");
                    dot(*written);
                }
                ExplainStep::Repaired => self.happened("a repair before the answer"),
                ExplainStep::Hedged => self.happened("a read that was hedged"),
                ExplainStep::StandsInFor(_) => {
                    self.happened("a fallback that stood in for an owner");
                }
                _ => {}
            }
        }
    }

    /// Fails the run if the protocol does not list the error for such a request.
    pub(super) fn refused(&self, kind: Kind, error: &Error) {
        let Some(refusal) = error.refusal() else {
            return;
        };
        // A node that drains refuses the connection, and not the request.
        let is_of_connection =
            matches!(error.attempts().last().map(|last| &last.cause), Some(AttemptError::Connection(_)));
        let kind = if is_of_connection { Hello::KIND } else { kind };
        // The request may have been an item of a batch.
        let too_large = matches!(refusal, RequestError::AnswerTooLarge { .. });
        if !too_large && !refusal.can_end(kind) {
            let what = format!("{kind} ended with an error that is not listed for it: {refusal:?}");
            self.trace.fail(what);
        }
    }

    pub(super) fn forwards(&self) -> bool {
        self.nodes > u64::from(self.history.borrow().least_n(&self.policy))
    }

    pub(super) fn note(&self, asked: Asked, what: &str) {
        let (client, since) = (&self.client, asked.at.as_micros());
        let what = format!("{client} since {since}: {what}");
        self.trace.note(self.now(), &what);
    }
}

/// What tells a put from others.
pub(super) struct Named<'a> {
    pub(super) key: &'a BucketKey,
    pub(super) given: Option<RequestId>,
    pub(super) context: &'a Context,
    /// The beginning of the value.
    pub(super) text: &'a str,
}

/// What a context has seen, for all that is known.
pub(super) struct Seen {
    pub(super) values: BTreeSet<String>,
    pub(super) stamp: Stamp,
    pub(super) context: Option<ContextDigest>,
}
