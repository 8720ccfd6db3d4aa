//! The history of attempts of a request that got a reply.

use std::sync::Arc;
use std::time::Duration;

use crate::attempt::{Attempt, AttemptError};
use crate::attempts::Effect;
use crate::connection_error::BadAnswer;
use crate::error::Error;

/// The attempts of a request that got a reply.
pub(crate) struct Route {
    /// The attempts that failed before the reply.
    pub(crate) failed: Vec<Attempt>,
    /// The endpoint that replied.
    pub(crate) endpoint: Arc<str>,
    /// How long the last attempt took.
    pub(crate) duration: Duration,
}

impl Route {
    /// Whether an earlier, failed attempt of the write may have been applied too.
    pub(crate) fn is_in_doubt(&self) -> bool {
        Attempt::any_in_doubt(&self.failed)
    }

    /// Describes the request's last attempt as failed, when its reply turns out to be an error.
    pub(crate) fn last(&self, cause: AttemptError, in_doubt: bool) -> Attempt {
        Attempt { endpoint: self.endpoint.clone(), cause, duration: self.duration, in_doubt }
    }

    /// The error of a request with an invalid reply.
    pub(crate) fn bad_answer(mut self, cause: BadAnswer, effect: Effect) -> Error {
        let last = self.last(AttemptError::BadAnswer(cause), effect == Effect::Write);
        self.failed.push(last);
        Error::of(self.failed)
    }
}
