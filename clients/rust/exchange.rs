//! Sends a request, and retries it until a reply or the deadline.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use cartwheel_wire::failpoints::{self, PlantedBug};
use cartwheel_wire::message::client::RequestError;
use cartwheel_wire::message::frame::{Flags, Frame};
use cartwheel_wire::message::{Kind, Message, decode, encode_as};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::attempt::{AttemptError, Failure};
use crate::attempts::{Attempts, Effect, Route};
use crate::connection_error::BadAnswer;
use crate::directory::Directory;
use crate::endpoints::{Link, Preferred};
use crate::error::Error;
use crate::hedging::hedger::Hedger;
use crate::hedging::safety::{class_of, has_had_no_effect};
use crate::pool::Pool;
use crate::settings::Settings;
use crate::time_limit::TimeLimit;

/// The time that a planted bug adds to a request's deadline.
const FOR_EVER: Duration = Duration::from_secs(3_600);

/// Sender of requests over the pool.
#[derive(Clone, Debug)]
pub(crate) struct Exchange {
    pool: Arc<Pool>,
    pub(crate) settings: Arc<Settings>,
    /// The owners of keys, if the client follows the layout.
    directory: Option<Arc<Directory>>,
    hedger: Option<Arc<Hedger>>,
    /// The tasks that run the connections. They end when the last clone of this `Exchange` is dropped.
    _tasks: Arc<JoinSet<()>>,
}

struct Outcome {
    endpoint: usize,
    duration: Duration,
    reply: Result<Frame, Failure>,
}

impl Exchange {
    /// Opens the connections and waits until the first is established.
    pub(crate) async fn open(settings: Settings) -> Result<Self, Error> {
        let exchange = Self::start(settings);
        exchange.first_contact().await?;
        Ok(exchange)
    }

    pub(crate) fn start(settings: Settings) -> Self {
        let settings = Arc::new(settings);
        let pool = Pool::new(settings.clone());
        let tasks = Arc::new(pool.start());
        let hedger = Hedger::start(&pool, &settings).map(Arc::new);
        Self { pool, settings, directory: None, hedger, _tasks: tasks }
    }

    pub(crate) async fn first_contact(&self) -> Result<(), Error> {
        self.pool.first_contact().await.map(drop).map_err(Error::of)
    }

    pub(crate) fn is_connected(&self) -> bool {
        self.pool.endpoints.is_connected()
    }

    /// Adds a routing table to these connections, so that requests go to the owners of their keys.
    pub(crate) fn directed_by(self, directory: Directory) -> Self {
        let directory = Some(Arc::new(directory));
        Self { directory, ..self }
    }

    /// Waits until the routing table is missing or outdated.
    pub(crate) async fn outdated(&self) {
        if let Some(directory) = &self.directory {
            directory.outdated().await;
        }
    }

    /// The endpoints of a key's owners, as far as they are known.
    pub(crate) fn owners(&self, bucket: &str, key: &[u8]) -> &[usize] {
        let directory = self.directory.as_ref();
        directory.map_or(&[], |directory| directory.owners(bucket, key))
    }

    /// Sends a message, with retries, and returns the reply. All attempts have the same body, and so the
    /// same request id.
    pub(crate) async fn ask<M: Message>(&self, message: &M, time: TimeLimit) -> Result<M::Reply, Error> {
        let asked = self.ask_with_route(message, &[], false, time);
        let (reply, _) = asked.await?;
        Ok(reply)
    }

    /// Like [`ask`](Self::ask), but also returns the history of attempts. Set `repeated` if the caller may have sent
    /// the message before. The endpoints in `owners` are preferred.
    pub(crate) async fn ask_with_route<M: Message>(
        &self,
        message: &M,

        owners: &[usize],
        repeated: bool,
        time: TimeLimit,
    ) -> Result<(M::Reply, Route), Error> {
        let effect = Effect::of(M::KIND);
        let attempts = Attempts::new(&self.settings, effect, repeated, time);
        let (frame, route) = self.send(M::KIND, encode_as(M::KIND, message), owners, attempts).await?;
        match decode(M::KIND, &frame.body) {
            Ok(reply) => Ok((reply, route)),
            Err(cause) => Err(route.bad_answer(cause.into(), effect)),
        }
    }

    /// Sends attempts of a request, hedging the late ones, until one gets a reply or `attempts` allows no more.
    async fn send(
        &self,
        kind: Kind,
        body: Bytes,
        owners: &[usize],
        mut attempts: Attempts,
    ) -> Result<(Frame, Route), Error> {
        let directory = self.directory.as_ref();
        let near = directory.map_or(&[][..], |directory| directory.near());
        loop {
            let avoided = match &self.hedger {
                Some(hedger) => hedger.probe_avoided(near),
                None => Vec::new(),
            };
            let preferred = Preferred { near, owners, avoided: &avoided };
            let (failed, deadline) = (attempts.failed(), attempts.deadline());
            let link = self.pool.connection(failed, preferred, deadline).await;
            let link = link.map_err(|last| attempts.unconnected(last))?;
            link.connection.check_len(&body)?;
            let deadline = if failpoints::is_planted(PlantedBug::IgnoreClientTimeout) {
                attempts.deadline() + FOR_EVER
            } else {
                attempts.attempt_deadline()
            };
            self.settings.counters.requests.fetch_add(1, Ordering::Relaxed);
            let began = Instant::now();
            let mut first = pin!(self.attempt(&link, kind, attempts.flags(), &body, deadline));
            let Outcome { endpoint, duration, reply } = match (&self.hedger, class_of(kind, body.len())) {
                (Some(hedger), Some(class)) if attempts.has_retries() => tokio::select! {
                    biased;
                    outcome = first.as_mut() => outcome,
                    other = hedger.until_due(&link, kind, &body, class, preferred) => {
                        // Few requests are hedged, so the box keeps the futures of all others small.
                        Box::pin(self.hedge(first.as_mut(), &other, kind, &body, attempts.attempt_deadline())).await
                    }
                },
                _ => first.as_mut().await,
            };
            // The outcome is that of the hedge, so record the first attempt as unanswered.
            if endpoint != link.endpoint {
                attempts.supersede(self.settings.endpoints[link.endpoint].clone(), began.elapsed());
            }
            let endpoint = self.settings.endpoints[endpoint].clone();
            if let (Some(directory), Ok(frame)) = (directory, &reply) {
                directory.observe(frame.epoch());
            }
            match reply {
                Ok(frame) => return Ok((frame, attempts.into_route(endpoint, duration))),
                Err(failure) => attempts.next(endpoint, duration, failure).await?,
            }
        }
    }

    async fn attempt(&self, link: &Link, kind: Kind, flags: Flags, body: &Bytes, deadline: Instant) -> Outcome {
        let began = Instant::now();
        let reply = link.connection.call(kind, flags, body.clone(), deadline).await;
        let reply = reply.and_then(|frame| check_reply(kind, frame));
        self.pool.endpoints.replied(link.endpoint, kind, began, &reply);
        let duration = began.elapsed();
        if let (Some(hedger), Some(class)) = (&self.hedger, class_of(kind, body.len())) {
            hedger.replied(link, class, duration, &reply);
        }
        Outcome { endpoint: link.endpoint, duration, reply }
    }

    /// Sends a second attempt on `link` while the first attempt is in flight, and returns the outcome that counts.
    async fn hedge(
        &self,
        mut first: Pin<&mut impl Future<Output = Outcome>>,
        link: &Link,
        kind: Kind,
        body: &Bytes,
        deadline: Instant,
    ) -> Outcome {
        if Effect::of(kind) == Effect::Write {
            // The hedge's outcome counts unless it had no effect: the first reply's context may not cover the hedge.
            let hedge = self.attempt(link, kind, Flags::REPEATED, body, deadline).await;
            let is_void = hedge.reply.as_ref().is_err_and(has_had_no_effect);
            return if is_void { first.await } else { hedge };
        }
        let mut hedge = pin!(self.attempt(link, kind, Flags::REQUEST, body, deadline));
        tokio::select! {
            biased;
            outcome = first.as_mut() => if outcome.reply.is_ok() { outcome } else { hedge.await },
            outcome = hedge.as_mut() => if outcome.reply.is_ok() { outcome } else { first.await },
        }
    }
}

fn check_reply(kind: Kind, frame: Frame) -> Result<Frame, Failure> {
    let bad = |cause| Failure { cause: AttemptError::BadAnswer(cause), sent: true };
    if frame.kind != kind {
        let (asked, answered) = (kind, frame.kind);
        return Err(bad(BadAnswer::WrongKind { asked, answered }));
    }
    if !frame.flags.is_error() {
        return Ok(frame);
    }
    let refusal: RequestError = decode(kind, &frame.body).map_err(|cause| bad(cause.into()))?;
    Err(Failure { sent: refusal.is_ambiguous(), cause: AttemptError::Refused(refusal) })
}
