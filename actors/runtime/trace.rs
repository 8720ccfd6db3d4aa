//! What one request of a client has asked of the cluster, for the slow log.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::message::client::RequestCosts;
use cartwheel::time::Moment;

use super::Locked;

/// Shared by all that is done for the request. The default belongs to no request, and ignores every call.
#[derive(Clone, Debug, Default)]
pub struct Trace(Option<Arc<Locked<Traced>>>);

#[derive(Debug, Default)]
pub(crate) struct Traced {
    pub(crate) began: Moment,
    /// The first bucket and key; `None` unless the request has used data.
    pub(crate) subject: Option<(String, Option<Bytes>)>,
    pub(crate) costs: RequestCosts,
}

impl Trace {
    pub(crate) fn begin(now: Moment) -> Self {
        Self(Some(Arc::new(Locked::new(Traced { began: now, ..Traced::default() }))))
    }

    /// Names the request's bucket and key, unless they are known. A bucket of the nodes gives way to one of a user.
    pub fn name(&self, bucket: &str, key: Option<&Bytes>) {
        let Some(traced) = &self.0 else { return };
        let subject = &mut traced.lock().subject;
        if subject.as_ref().is_none_or(|(known, _)| known.starts_with('@') && !bucket.starts_with('@')) {
            *subject = Some((bucket.to_owned(), key.cloned()));
        }
    }

    pub(crate) fn count(&self, add: impl FnOnce(&mut RequestCosts)) {
        if let Some(traced) = &self.0 {
            add(&mut traced.lock().costs);
        }
    }

    /// Takes what was traced; `None` for the default.
    pub(crate) fn end(&self) -> Option<Traced> {
        Some(std::mem::take(&mut *self.0.as_ref()?.lock()))
    }
}

pub(crate) fn micros(duration: Duration) -> u64 {
    duration.as_micros() as u64
}
