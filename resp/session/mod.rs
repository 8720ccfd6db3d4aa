//! The state of one connection: its login, database, transaction and subscriptions, and its open batch.
//!
//! Most commands don't run on arrival. A command adds two things to the *batch*: one *call* for each key, and a
//! *shape*, which says how to combine the replies of the calls. [`Session::flush`] then runs the whole batch.
//! The *words* of a command are its name and its arguments.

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
use cartwheel::redis::{Call, Code, Effect, Failure, Reply, Watched, is};
use cartwheel_actors::Caller;
use cartwheel_actors::runtime::Reservation;
use cartwheel_actors::runtime::tls::Security;
use tokio::time::Instant;

use crate::batch::{Batch, Shape, write_several_keys};
use crate::database::Database;
use crate::errors;
use crate::notifications::Subscriptions;
use crate::output::Output;
use crate::shared::Shared;
use crate::table::{self, Allowed, Command, Handling};
use crate::unsupported;

/// The time limit of a batch. It is below the five seconds after which client libraries send a command again.
const TIMEOUT: Duration = Duration::from_secs(4);

/// The maximum number of commands in a batch while the client is near its memory limit.
const SHORT_BATCH: usize = 4;

/// A batch takes no further command once it exceeds this many words or bytes.
const BATCH_WORDS_MAX: usize = 4096;
const BATCH_BYTES_MAX: usize = 1024 * 1024;

/// The estimated bytes that a queued word takes besides its text.
const WORD_OVERHEAD: usize = 64;

const NO_LOGIN: &str = "NOAUTH Authentication required.";
const SEVERAL_KEYS: &str =
    "CROSSSLOT a write to several keys is not atomic, and the setting redis.multi_key_writes refuses it";

pub struct Session<'a> {
    shared: &'a Shared,
    address: IpAddr,
    security: Security,
    id: u64,
    name: Option<Bytes>,
    /// The authenticated client; `None` before the login.
    caller: Option<Caller>,
    /// The memory that is charged to the client for this connection; `None` before the login.
    memory: Option<Reservation>,
    /// The selected database; `None` after a failed `SELECT`. Some clients ignore that error, and would otherwise go on
    /// writing to the previous database.
    database: Option<u8>,
    batch: Batch,
    deadline: Instant,
    transaction: Option<Transaction>,
    watched: Option<Watched>,
    /// Whether a `WATCH` has failed, or was cancelled by a `SELECT`. The next `EXEC` then aborts, since it can't check
    /// that the watched key is unchanged.
    lacks_a_watch: bool,
    subscriptions: Subscriptions<'a>,
    pub output: Output,
    pub is_closing: bool,
}

#[derive(Default)]
struct Transaction {
    queued: Batch,
    /// Whether a command was rejected after `MULTI`, so that `EXEC` must abort.
    has_failed: bool,
}

impl Transaction {
    /// Keeps the shape of a command's reply for `EXEC`, and returns `QUEUED`. Fails if the transaction is too large.
    fn queue(&mut self, shape: Shape) -> Result<Shape, Failure> {
        let queued = &mut self.queued;
        if let Shape::Ready(reply) = &shape {
            queued.bytes += reply.size();
        }
        if queued.words > REDIS_ARGUMENTS_MAX || queued.bytes > CLIENT_FRAME_LEN_MAX as usize {
            return Err(format!("ERR a transaction has at most {REDIS_ARGUMENTS_MAX} words and {CLIENT_FRAME_LEN_MAX} bytes: use a pipeline without MULTI").into());
        }
        queued.shapes.push(shape);
        Ok(Shape::Ready(Reply::Status("QUEUED".into())))
    }
}

impl<'a> Session<'a> {
    /// Begins a session in database 0. The client needs no `AUTH` if it has a certificate, or if the cluster has no
    /// users. A plaintext connection is closed if the node requires TLS.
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

    /// Charges the client for `bytes` of buffers, the queued transaction and the pending notifications. Returns whether
    /// the client is within its share of memory.
    pub fn count_memory(&mut self, mut bytes: usize) -> bool {
        let Some(caller) = &self.caller else {
            return true;
        };
        if let Some(Transaction { queued, .. }) = &self.transaction {
            bytes += queued.bytes + WORD_OVERHEAD * queued.words;
        }
        bytes += self.subscriptions.held();
        match &mut self.memory {
            Some(memory) if Arc::ptr_eq(memory.account(), caller.account()) => memory.set(bytes),
            // Nothing was charged yet, or a new login has given the connection another memory account to charge.
            memory => *memory = Some(caller.account().hold(bytes)),
        }
        // A connection under `MEMORY_UNIT` bytes always passes, even if the client's other connections fill its share.
        let extra_bytes = 0;
        bytes < MEMORY_UNIT || caller.account().has_room(extra_bytes)
    }

    pub fn begin_batch(&mut self) {
        self.deadline = Instant::now() + TIMEOUT;
    }

    /// Whether the batch must run before it takes another command. This bounds the memory for the commands, and for the
    /// large values that they will read.
    pub fn is_batch_full(&self) -> bool {
        // Check the client's memory once, when the batch reaches `SHORT_BATCH` commands (each has one shape), and end
        // the batch there if little is left. Between batches the connection can wait for the client to take its
        // replies, which frees memory. Within a batch it can't wait, so commands would fail with `OOM`.
        if self.batch.shapes.len() == SHORT_BATCH
            && self.caller.as_ref().is_some_and(|caller| !caller.account().has_room(SESSION_READ_BYTES_MAX))
        {
            return true;
        }
        self.batch.words > BATCH_WORDS_MAX
            || self.batch.bytes > BATCH_BYTES_MAX
            || self.batch.large_bytes >= SESSION_READ_BYTES_MAX / 2
    }

    /// Takes the next command of the connection.
    ///
    /// Most commands are only queued: in the transaction after `MULTI`, and otherwise in the batch. `EXEC`, control
    /// commands such as `SELECT`, and changes of subscriptions first flush the batch, and then run at once.
    pub async fn accept(&mut self, words: Vec<Bytes>) {
        let command = match self.admit(&words) {
            Ok(command) => command,
            Err(failure) => return self.reject(failure),
        };
        let shape = match command.handling {
            Handling::Exec => return Box::pin(self.exec()).await,
            Handling::Control => return Box::pin(self.control(command.name, &words[1..])).await,
            Handling::Subscribe(matching) => return Box::pin(self.subscribe(&words[1..], matching)).await,
            Handling::Unsubscribe(matching) => return Box::pin(self.unsubscribe(&words[1..], matching)).await,
            Handling::Multi => {
                self.transaction = Some(Transaction::default());
                Ok(Shape::Ready(Reply::Ok))
            }
            Handling::Discard => self.discard(),
            Handling::Key(_) | Handling::Keys(_) | Handling::Eval | Handling::EvalSha | Handling::Local => {
                self.plan(&command, words)
            }
        };
        match shape {
            Ok(shape) => self.batch.shapes.push(shape),
            Err(failure) => self.reject(failure),
        }
    }

    /// Answers a command with an error, which also aborts an open transaction.
    fn reject(&mut self, failure: Failure) {
        if let Some(transaction) = &mut self.transaction {
            *transaction = Transaction { queued: Batch::default(), has_failed: true };
        }
        self.batch.shapes.push(Shape::Ready(Reply::Error(failure)));
    }

    /// Looks a command up, and checks its number of arguments and that the connection's state allows it.
    fn admit(&mut self, words: &[Bytes]) -> Result<Command, Failure> {
        let Some(command) = table::find(&words[0]) else {
            // Close on HTTP: a web page can make a browser post to this port, and the body would run as commands.
            if is(&words[0], "post") || is(&words[0], "host:") {
                self.is_closing = true;
            }
            self.count_refusal(unsupported::label_of(&words[0]));
            return Err(table::unknown(words));
        };
        let Command { name, allowed, .. } = command;
        if !command.arguments.contains(&(words.len() - 1)) {
            return Err(Failure::arity(name));
        }
        if !self.is_logged_in() && !allowed.contains(&Allowed::BeforeLogin) {
            return Err(NO_LOGIN.into());
        }
        if self.is_subscribed() && !self.output.is_resp3 && !allowed.contains(&Allowed::WhileSubscribed) {
            return Err(format!("ERR Can't execute '{name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context").into());
        }
        if self.transaction.is_some() && !allowed.contains(&Allowed::InTransaction) {
            return Err(format!("ERR Command '{name}' not allowed inside a transaction").into());
        }
        Ok(command)
    }

    /// Counts a refused command for the operator, since some client libraries swallow errors.
    fn count_refusal(&self, command: &str) {
        if self.is_logged_in() {
            self.shared.gateway.count_refused_command(command);
        }
    }

    /// Adds the calls of a command to the open batch, and returns how to build the command's reply. After `MULTI`, the
    /// calls go to the transaction, and the reply is `QUEUED`.
    fn plan(&mut self, command: &Command, mut words: Vec<Bytes>) -> Result<Shape, Failure> {
        if self.transaction.is_some() {
            // Copy the words: each points into a read buffer, which would otherwise stay allocated until `EXEC`.
            for word in &mut words {
                *word = Bytes::copy_from_slice(word);
            }
        }
        let batch = self.open_batch();
        batch.words += words.len();
        batch.bytes += words.iter().map(Bytes::len).sum::<usize>();
        // `add_calls` borrows all of `self`, so take the calls out of the batch, and put them back below.
        let mut calls = std::mem::take(&mut batch.calls);
        let first_new_call = calls.len();
        let mut shape = self.add_calls(command, words, &mut calls);
        if !self.shared.config.multi_key_writes && write_several_keys(&calls[first_new_call..]) {
            shape = Err(SEVERAL_KEYS.into());
        }
        if let Err(failure) = &shape {
            // No part of a rejected command may run.
            calls.truncate(first_new_call);
            if failure.code() == Code::CrossSlot {
                self.count_refusal(command.name);
            }
        }
        // Count the large values that the calls will read, so that `is_batch_full` can bound their memory.
        if let Some(database) = self.database {
            for (key, _) in calls[first_new_call..].iter().filter(|(_, call)| call.holds_value()) {
                self.open_batch().large_bytes += self.shared.gateway.large_len(database, key);
            }
        }
        self.open_batch().calls = calls;
        match &mut self.transaction {
            Some(transaction) => transaction.queue(shape?),
            None => shape,
        }
    }

    /// The batch that takes new calls: the transaction's after `MULTI`, and otherwise the pipeline's.
    fn open_batch(&mut self) -> &mut Batch {
        match &mut self.transaction {
            Some(transaction) => &mut transaction.queued,
            None => &mut self.batch,
        }
    }

    /// Appends a command's calls to `calls`, and returns the shape of its reply. A local command, such as `PING`, has
    /// no calls, and is evaluated here.
    fn add_calls(
        &mut self,
        command: &Command,
        mut words: Vec<Bytes>,
        calls: &mut Vec<(Bytes, Call)>,
    ) -> Result<Shape, Failure> {
        let call = match command.handling {
            Handling::Key(key_command) => {
                // The words are `NAME key argument…`, and the call takes only the arguments after the key.
                let key = std::mem::take(&mut words[1]);
                words.drain(..2);
                (key, key_command.call(words).ok_or_else(|| Failure::arity(command.name))?)
            }
            Handling::Eval => table::script_call(self.load_script(&words[1])?.command, &words[2..])?,
            Handling::EvalSha => table::script_call(self.shared.scripts.find(&words[1])?, &words[2..])?,
            Handling::Keys(add_calls) => return add_calls(&words[1..], calls),
            _ => return self.local(command.name, &words[1..]).map(Shape::Ready),
        };
        calls.push(call);
        Ok(Shape::One)
    }

    fn discard(&mut self) -> Result<Shape, Failure> {
        if self.transaction.take().is_none() {
            return Err("ERR DISCARD without MULTI".into());
        }
        self.unwatch();
        Ok(Shape::Ready(Reply::Ok))
    }

    fn unwatch(&mut self) {
        self.watched = None;
        self.lacks_a_watch = false;
    }

    /// `EXEC`: runs the transaction as a batch of its own, in which the calls on each key are atomic.
    async fn exec(&mut self) {
        self.flush().await;
        let Some(transaction) = self.transaction.take() else {
            return self.output.push(Reply::Error("ERR EXEC without MULTI".into()));
        };
        let reply = self.run_transaction(transaction).await;
        self.unwatch();
        self.output.push(reply);
    }

    /// Runs the commands that were queued since `MULTI`, and returns the reply to `EXEC`:
    ///
    /// - `EXECABORT` if a command was rejected while queuing, if `WATCH` has failed, or if the transaction uses keys
    ///   that it may not combine;
    /// - a nil array if the key of a `WATCH` may have changed;
    /// - otherwise an array with the reply of each command.
    async fn run_transaction(&mut self, transaction: Transaction) -> Reply {
        if transaction.has_failed {
            return Reply::Error("EXECABORT Transaction discarded because of previous errors.".into());
        }
        let Batch { mut calls, shapes, .. } = transaction.queued;
        if let Some(reason) = self.refusal_of(&calls) {
            self.count_refusal("exec");
            return Reply::Error(format!("EXECABORT Transaction discarded because of: {reason}").into());
        }
        if let Some(watched) = &mut self.watched {
            if watched.is_touched {
                return Reply::NilArray;
            }
            // This makes the writes conditional on the version that `WATCH` has read.
            watched.is_executing = true;
            // Even a transaction without calls must find out whether the key has changed.
            if calls.is_empty()
                && let Ok(read) = table::call("exists", Vec::new())
            {
                calls.push((watched.key.clone(), read));
            }
        }
        let is_transaction = true;
        let replies = self.run(calls, is_transaction).await;
        // The run itself may have found that the watched key has another version.
        if self.watched.as_ref().is_some_and(|watched| watched.is_touched) {
            return Reply::NilArray;
        }
        Shape::Transaction(shapes).reply(&mut replies.into_iter())
    }

    /// The reason why a transaction with these calls must not run, if there is one.
    fn refusal_of(&self, calls: &[(Bytes, Call)]) -> Option<&'static str> {
        if self.lacks_a_watch {
            Some("its WATCH has failed")
        } else if self.watched.as_ref().is_some_and(|watched| calls.iter().any(|(key, _)| *key != watched.key)) {
            Some("CROSSSLOT a transaction after WATCH may use only the watched key")
        } else if !self.shared.config.multi_key_writes && write_several_keys(calls) {
            Some(SEVERAL_KEYS)
        } else {
            None
        }
    }

    async fn database(&self, access: Access) -> Result<Database<'_>, Failure> {
        let number = self.database.ok_or("ERR no database is selected, since the last SELECT has failed")?;
        Database::open(&self.shared.gateway, self.caller.as_ref().ok_or(NO_LOGIN)?, number, access, self.deadline).await
    }

    /// Runs calls on the selected database, and returns one reply for each. If a call uses the key of a `WATCH`, also
    /// records in `self.watched` the key's version, or that the key may have changed.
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
        let is_transaction = false;
        let mut replies = self.run(calls, is_transaction).await.into_iter();
        for shape in shapes {
            self.output.push(shape.reply(&mut replies));
        }
    }

    /// Answers the commands so far, queues `failure` as the last reply, and marks the connection for closing.
    pub async fn close_with(&mut self, failure: Failure) {
        Box::pin(self.flush()).await;
        self.output.push(Reply::Error(failure));
        self.is_closing = true;
    }

    /// Queues the next notifications. If a feed fails, the connection closes, since it could miss an event.
    pub fn poll_notifications(&mut self, task: &mut Context<'_>) -> Poll<()> {
        match ready!(self.subscriptions.poll(task)) {
            Ok(messages) => {
                for message in messages {
                    self.output.push(message);
                }
            }
            Err(failure) => {
                self.output.push(Reply::Error(failure));
                self.is_closing = true;
            }
        }
        Poll::Ready(())
    }
}
