//! The state of one connection: its login, database, transaction and subscriptions, and its open batch.

mod control;
mod local;

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use cartwheel::limits::{CLIENT_FRAME_LEN_MAX, MEMORY_UNIT, REDIS_ARGUMENTS_MAX, SESSION_READ_BYTES_MAX};
use cartwheel::message::Access;
use cartwheel::message::client::RequestError;
use cartwheel::redis::{Call, Effect, Failure, Reply, is};
use cartwheel_actors::Caller;
use cartwheel_actors::runtime::Reservation;
use cartwheel_actors::runtime::tls::Security;
use tokio::time::Instant;

use crate::batch::{Batch, Shape, holds_value, write_several_keys};
use crate::database::{Database, Watched};
use crate::errors;
use crate::notifications::Subscriptions;
use crate::output::Output;
use crate::shared::Shared;
use crate::table::{self, Handling};
use crate::unsupported;

/// Client libraries send a command again after five seconds of silence.
const TIMEOUT: Duration = Duration::from_secs(4);

/// The commands of a batch while the client is short of memory.
const SHORT_BATCH: usize = 4;

const NO_LOGIN: &str = "NOAUTH Authentication required.";
const SEVERAL_KEYS: &str =
    "CROSSSLOT a write to several keys is not atomic, and the setting redis.multi_key_writes refuses it";

pub struct Session<'a> {
    shared: &'a Shared,
    address: IpAddr,
    security: Security,
    id: u64,
    name: Option<Bytes>,
    caller: Option<Caller>,
    /// The buffers of the connection, once it has logged in.
    memory: Option<Reservation>,
    /// `None` after a failed `SELECT`, whose error some clients ignore.
    database: Option<u8>,
    batch: Batch,
    deadline: Instant,
    transaction: Option<Transaction>,
    watched: Option<Watched>,
    /// Whether a `WATCH` was refused, so that the next `EXEC` would run unguarded.
    lacks_a_watch: bool,
    subscriptions: Subscriptions<'a>,
    pub output: Output,
    pub is_closing: bool,
}

#[derive(Default)]
struct Transaction {
    queued: Batch,
    has_failed: bool,
}

impl<'a> Session<'a> {
    /// Logs the client in if it has a certificate, or the cluster has no users.
    pub async fn open(shared: &'a Shared, address: IpAddr, security: Security) -> Self {
        let login = shared.gateway.login(address, &security, None).await;
        let mut session = Self {
            shared,
            address,
            security,
            id: shared.next_id.fetch_add(1, Relaxed),
            name: None,
            caller: login.clone().ok(),
            memory: None,
            database: Some(0),
            batch: Batch::default(),
            deadline: Instant::now(),
            transaction: None,
            watched: None,
            lacks_a_watch: false,
            subscriptions: Subscriptions::default(),
            output: Output::default(),
            is_closing: false,
        };
        if let Err(error @ RequestError::TlsRequired) = login {
            session.close_with(errors::of_read(error)).await;
        }
        session
    }

    pub fn is_logged_in(&self) -> bool {
        self.caller.is_some()
    }

    pub fn is_subscribed(&self) -> bool {
        self.subscriptions.len() > 0
    }

    pub fn has_notifications(&self) -> bool {
        self.subscriptions.has_pending()
    }

    /// Counts these bytes with the queued transaction and notifications. Returns whether the client is within its share.
    pub fn count_memory(&mut self, mut bytes: usize) -> bool {
        let Some(caller) = &self.caller else {
            return true;
        };
        if let Some(Transaction { queued, .. }) = &self.transaction {
            bytes += queued.bytes + 64 * queued.words;
        }
        bytes += self.subscriptions.held();
        match &mut self.memory {
            Some(memory) if Arc::ptr_eq(memory.account(), caller.account()) => memory.set(bytes),
            // Each login opens another account.
            memory => *memory = Some(caller.account().hold(bytes)),
        }
        bytes < MEMORY_UNIT || caller.account().has_room(0)
    }

    pub fn begin_batch(&mut self) {
        self.deadline = Instant::now() + TIMEOUT;
    }

    pub fn is_batch_full(&self) -> bool {
        // A client that is short of memory gets backpressure after a few commands, instead of errors for many.
        if self.batch.shapes.len() == SHORT_BATCH
            && self.caller.as_ref().is_some_and(|caller| !caller.account().has_room(SESSION_READ_BYTES_MAX))
        {
            return true;
        }
        self.batch.words > 4096
            || self.batch.bytes > 1024 * 1024
            || self.batch.large_bytes >= SESSION_READ_BYTES_MAX / 2
    }

    /// Adds a command to the batch or to the transaction, or runs it after the batch.
    pub async fn accept(&mut self, words: Vec<Bytes>) {
        let shape = match self.admit(&words) {
            Ok(("exec", _)) => return Box::pin(self.exec()).await,
            Ok((name @ ("multi" | "discard"), _)) => self.begin_or_discard(name),
            Ok((name, Handling::Control)) => return Box::pin(self.control(name, &words[1..])).await,
            Ok((name, handling)) => self.plan(name, handling, words),
            Err(failure) => Err(failure),
        };
        if let (Err(_), Some(transaction)) = (&shape, &mut self.transaction) {
            *transaction = Transaction { queued: Batch::default(), has_failed: true };
        }
        self.batch.shapes.push(shape.unwrap_or_else(|failure| Shape::Ready(Reply::Error(failure))));
    }

    fn admit(&mut self, words: &[Bytes]) -> Result<(&'static str, Handling), Failure> {
        let (name, handling) = table::find(words).ok_or_else(|| {
            // A web page can make a browser send a request to this port, whose body would be inline commands.
            self.is_closing |= is(&words[0], "post") || is(&words[0], "host:");
            self.count_refusal(unsupported::label_of(&words[0]));
            table::unknown(words)
        })??;
        if !self.is_logged_in() && !matches!(name, "auth" | "hello" | "quit") {
            return Err(NO_LOGIN.into());
        }
        if self.is_subscribed()
            && !self.output.is_resp3
            && !name.ends_with("subscribe")
            && !matches!(name, "ping" | "quit")
        {
            return Err(format!("ERR Can't execute '{name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context").into());
        }
        if self.transaction.is_some() && (matches!(handling, Handling::Control) && name != "quit" || name == "multi") {
            return Err(format!("ERR Command '{name}' not allowed inside a transaction").into());
        }
        Ok((name, handling))
    }

    /// Some libraries swallow errors, so only the node can tell the operator.
    fn count_refusal(&self, command: &str) {
        if self.is_logged_in() {
            self.shared.gateway.count_refused_command(command);
        }
    }

    fn plan(&mut self, name: &'static str, handling: Handling, mut words: Vec<Bytes>) -> Result<Shape, Failure> {
        if self.transaction.is_some() {
            // A queued word would keep its whole read buffer.
            words.iter_mut().for_each(|word| *word = Bytes::copy_from_slice(word));
        }
        let batch = self.open_batch();
        batch.words += words.len();
        batch.bytes += words.iter().map(Bytes::len).sum::<usize>();
        let mut calls = std::mem::take(&mut batch.calls);
        let first = calls.len();
        let mut shape = self.calls_of(name, handling, words, &mut calls);
        if !self.shared.config.multi_key_writes && write_several_keys(&calls[first..]) {
            shape = Err(SEVERAL_KEYS.into());
        }
        if let Err(Failure(text)) = &shape {
            calls.truncate(first);
            text.starts_with("CROSSSLOT").then(|| self.count_refusal(name));
        }
        if let Some(database) = self.database {
            for (key, _) in calls[first..].iter().filter(|(_, call)| holds_value(call)) {
                self.open_batch().large_bytes += self.shared.gateway.large_len(database, key);
            }
        }
        self.open_batch().calls = calls;
        let Some(Transaction { queued, .. }) = &mut self.transaction else {
            return shape;
        };
        let shape = shape?;
        queued.bytes += if let Shape::Ready(reply) = &shape { reply.size() } else { 0 };
        if queued.words > REDIS_ARGUMENTS_MAX || queued.bytes > CLIENT_FRAME_LEN_MAX as usize {
            return Err(format!("ERR a transaction has at most {REDIS_ARGUMENTS_MAX} words and {CLIENT_FRAME_LEN_MAX} bytes: use a pipeline without MULTI").into());
        }
        queued.shapes.push(shape);
        Ok(Shape::Ready(Reply::Status("QUEUED".into())))
    }

    fn open_batch(&mut self) -> &mut Batch {
        self.transaction.as_mut().map_or(&mut self.batch, |transaction| &mut transaction.queued)
    }

    fn calls_of(
        &mut self,
        name: &str,
        handling: Handling,
        mut words: Vec<Bytes>,
        calls: &mut Vec<(Bytes, Call)>,
    ) -> Result<Shape, Failure> {
        calls.push(match (handling, name) {
            (Handling::Key(command), _) => {
                let key = words.drain(..2).next_back().unwrap_or_default();
                (key, command.call(words).ok_or_else(|| Failure::arity(name))?)
            }
            (Handling::Keys(plan), _) => return plan(&words[1..], calls),
            (_, "eval" | "evalsha") => self.script_call(name, &words[1..])?,
            _ => return self.local(name, &words[1..]).map(Shape::Ready),
        });
        Ok(Shape::One)
    }

    fn begin_or_discard(&mut self, name: &str) -> Result<Shape, Failure> {
        if name == "multi" {
            self.transaction = Some(Transaction::default());
        } else {
            self.transaction.take().ok_or("ERR DISCARD without MULTI")?;
            self.unwatch();
        }
        Ok(Shape::Ready(Reply::Ok))
    }

    fn unwatch(&mut self) {
        self.watched = None;
        self.lacks_a_watch = false;
    }

    /// A transaction is a batch of its own. Its calls on one key are one operation, like those of any batch.
    async fn exec(&mut self) {
        self.flush().await;
        let Some(Transaction { queued: Batch { mut calls, shapes, .. }, has_failed }) = self.transaction.take() else {
            return self.output.push(Reply::Error("ERR EXEC without MULTI".into()));
        };
        let is_touched = |session: &Self| session.watched.as_ref().is_some_and(|watched| watched.is_touched);
        let reply = if has_failed {
            Reply::Error("EXECABORT Transaction discarded because of previous errors.".into())
        } else if let Some(reason) = self.refusal_of(&calls) {
            self.count_refusal("exec");
            Reply::Error(format!("EXECABORT Transaction discarded because of: {reason}").into())
        } else if is_touched(self) {
            Reply::NilArray
        } else {
            if let Some(watched) = &mut self.watched {
                watched.guards = true;
                let check = table::call("exists", Vec::new()).ok().filter(|_| calls.is_empty());
                calls.extend(check.map(|call| (watched.key.clone(), call)));
            }
            let mut replies = self.run(calls, true).await.into_iter();
            if is_touched(self) { Reply::NilArray } else { Shape::Transaction(shapes).reply(&mut replies) }
        };
        self.unwatch();
        self.output.push(reply);
    }

    fn refusal_of(&self, calls: &[(Bytes, Call)]) -> Option<&'static str> {
        if self.lacks_a_watch {
            Some("its WATCH has failed")
        } else if self.watched.as_ref().is_some_and(|watched| calls.iter().any(|(key, _)| *key != watched.key)) {
            Some("CROSSSLOT a transaction after WATCH may use only the watched key")
        } else {
            (!self.shared.config.multi_key_writes && write_several_keys(calls)).then_some(SEVERAL_KEYS)
        }
    }

    async fn database(&self, access: Access) -> Result<Database<'_>, Failure> {
        let number = self.database.ok_or("ERR no database is selected, since the last SELECT has failed")?;
        Database::open(&self.shared.gateway, self.caller.as_ref().ok_or(NO_LOGIN)?, number, access, self.deadline).await
    }

    async fn run(&mut self, calls: Vec<(Bytes, Call)>, is_transaction: bool) -> Vec<Reply> {
        if calls.is_empty() {
            return Vec::new();
        }
        let mut watched = self.watched.take();
        let writes = calls.iter().any(|(_, call)| call.effect() != Effect::Read);
        let replies = match self.database(if writes { Access::Write } else { Access::Read }).await {
            Ok(database) => Database { is_transaction, ..database }.run(calls, watched.as_mut()).await,
            Err(failure) => vec![Reply::Error(failure); calls.len()],
        };
        self.watched = watched;
        replies
    }

    /// Runs the batch, and queues its replies.
    pub async fn flush(&mut self) {
        let Batch { calls, shapes, .. } = std::mem::take(&mut self.batch);
        let mut replies = self.run(calls, false).await.into_iter();
        shapes.into_iter().for_each(|shape| self.output.push(shape.reply(&mut replies)));
    }

    pub async fn close_with(&mut self, failure: Failure) {
        Box::pin(self.flush()).await;
        self.output.push(Reply::Error(failure));
        self.is_closing = true;
    }

    /// A subscription that could miss an event ends its connection.
    pub fn poll_notifications(&mut self, task: &mut Context<'_>) -> Poll<()> {
        let messages = ready!(self.subscriptions.poll(task));
        self.is_closing |= messages.is_err();
        messages
            .unwrap_or_else(|failure| vec![Reply::Error(failure)])
            .into_iter()
            .for_each(|one| self.output.push(one));
        Poll::Ready(())
    }
}
