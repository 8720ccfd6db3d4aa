//! The state of one connection: its login, database, transaction and subscriptions, and its open batch.
//!
//! Most commands don't run on arrival. A command adds two things to the *batch*: one *call* for each key, and a
//! *shape*, which says how to combine the replies of the calls. [`Session::run_batch`] then runs the whole batch.
//! The *words* of a command are its name and its arguments.

mod control;
mod info;
mod local;
mod order;
mod scripting;
mod transaction;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use cartwheel::limits::{MEMORY_UNIT, SESSION_READ_BYTES_MAX};
use cartwheel::message::Access;
use cartwheel::message::client::RequestError;
use cartwheel_actors::Caller;
use cartwheel_actors::runtime::Reservation;
use cartwheel_actors::runtime::tls::Security;
use cartwheel_redis::{Batch, Call, Calls, Effect, Failure, Neighbours, Reply, Shape, Watched, is, printable};
use tokio::time::Instant;

use crate::clients::Client;
use crate::database::Database;
use crate::notifications::Subscriptions;
use crate::output::Output;
use crate::shared::Shared;
use crate::table::{self, Allowed, Command, Handling};
use crate::unsupported;
use cartwheel_redis::errors;
use order::Leftover;
use transaction::Transaction;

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

pub struct Session<'a> {
    shared: &'a Shared,
    /// The connection as other connections see it.
    pub client: Arc<Client>,
    security: Security,
    /// The authenticated client; `None` before the login.
    caller: Option<Caller>,
    /// The memory that is charged to the client for this connection; `None` before the login.
    memory: Option<Reservation>,
    /// The selected database; `None` after a failed `SELECT`. Some clients ignore that error, and would otherwise go on
    /// writing to the previous database.
    database: Option<u8>,
    /// The commands that are left of an earlier batch. They run before all others.
    leftover: Leftover,
    /// The atomic commands that precede the open batch.
    neighbours: Neighbours,
    batch: Batch,
    deadline: Instant,
    transaction: Option<Transaction>,
    watched: Option<Watched>,
    /// Why a `WATCH` has failed, or was cancelled by a `SELECT`. The next `EXEC` then aborts, since it can't check
    /// that the watched keys are unchanged.
    watch_failure: Option<Failure>,
    subscriptions: Subscriptions<'a>,
    /// The indexes of the commands, and the bytes read and written, since the last [`Self::publish`].
    commands: Vec<usize>,
    pub input_bytes: u64,
    pub output_bytes: u64,
    last_command: &'static str,
    pub output: Output,
    pub is_closing: bool,
}

impl Drop for Session<'_> {
    fn drop(&mut self) {
        self.publish();
        self.shared.clients.lock().remove(&self.client.id);
    }
}

impl<'a> Session<'a> {
    /// Begins a session in database 0. The client needs no `AUTH` if it has a certificate, or if the cluster has no
    /// users. A plaintext connection is closed if the node requires TLS.
    pub async fn open(shared: &'a Shared, address: SocketAddr, security: Security) -> Self {
        let login = shared.gateway.login(address.ip(), &security, None).await;
        let id = shared.next_id.fetch_add(1, Relaxed);
        let client =
            Client { id, address, opened: Instant::now(), state: Default::default(), killed: Default::default() };
        let client = Arc::new(client);
        shared.clients.lock().insert(id, Arc::clone(&client));
        let mut session = Self {
            shared,
            client,
            security,
            caller: login.clone().ok(),
            memory: None,
            database: Some(0),
            leftover: Leftover::default(),
            neighbours: Neighbours::default(),
            batch: Batch::default(),
            deadline: Instant::now(),
            transaction: None,
            watched: None,
            watch_failure: None,
            subscriptions: Subscriptions::default(),
            commands: Vec::new(),
            input_bytes: 0,
            output_bytes: 0,
            last_command: "NULL",
            output: Output::default(),
            is_closing: false,
        };
        session.note_login();
        if let Err(error @ RequestError::TlsRequired) = login {
            session.close_with(errors::of_read(error)).await;
        }
        session
    }

    fn note_login(&self) {
        self.client.state.lock().user = self.caller.as_ref().and_then(|caller| self.shared.gateway.identify(caller).0);
    }

    /// Adds the last batch to the counters of `INFO`, and shows the connection's state to `CLIENT LIST`.
    pub fn publish(&mut self) {
        let now = Instant::now();
        {
            let mut stats = self.shared.stats.lock();
            stats.count_commands(&self.commands, (now + TIMEOUT - self.deadline).as_micros() as u64);
            stats.input_bytes += std::mem::take(&mut self.input_bytes);
            stats.output_bytes += std::mem::take(&mut self.output_bytes);
            stats.error_replies += std::mem::take(&mut self.output.errors);
        }
        self.commands.clear();
        let mut state = self.client.state.lock();
        state.database = self.database.unwrap_or(0);
        state.subscriptions = self.subscriptions.len();
        state.queued = self.transaction.as_ref().map(|transaction| transaction.queued.shapes.len());
        state.is_resp3 = self.output.is_resp3;
        state.command = self.last_command;
        state.active = Some(now);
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
        if self.has_leftover() {
            bytes += self.leftover.bytes + self.batch.bytes + WORD_OVERHEAD * (self.leftover.words + self.batch.words);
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
        if let Some(caller) = &mut self.caller {
            self.shared.gateway.begin_trace(caller);
        }
    }

    /// The commands of a batch run together, so the slow log has the batch, by the name of its last command.
    pub fn end_batch(&mut self) {
        if let Some(caller) = &self.caller {
            self.shared.gateway.end_trace(caller, "redis", || match self.commands.len() {
                0 | 1 => self.last_command.to_ascii_uppercase(),
                count => format!("{} (last of {count} commands)", self.last_command.to_ascii_uppercase()),
            });
        }
        self.publish();
    }

    /// Whether the batch must run before it takes another command. This bounds the memory for the commands, and for the
    /// large values that they will read.
    pub fn is_batch_full(&self) -> bool {
        // Check the client's memory once, when the batch reaches `SHORT_BATCH` commands (each has one shape), and end
        // the batch there if little is left. Between batches the connection can wait for the client to take its
        // replies, which frees memory. Within a batch it can't wait, so commands would fail with `OOM`.
        if self.neighbours.len() + self.batch.shapes.len() == SHORT_BATCH
            && self.caller.as_ref().is_some_and(|caller| !caller.account().has_room(SESSION_READ_BYTES_MAX))
        {
            return true;
        }
        // A command that has waited for the store of scripts may have taken much of the batch's time.
        self.deadline < Instant::now() + TIMEOUT * 7 / 8
            || self.has_leftover()
            || self.batch.words > BATCH_WORDS_MAX
            || self.batch.bytes > BATCH_BYTES_MAX
            || self.batch.large_bytes >= SESSION_READ_BYTES_MAX / 2
    }

    /// Whether the client's share of memory can take the largest snapshot, which is read twice.
    pub fn has_room_to_read(&self) -> bool {
        self.caller.as_ref().is_none_or(|caller| caller.account().has_room(2 * SESSION_READ_BYTES_MAX))
    }

    /// Whether the next input belongs into a later batch: it would [flush](Self::flush) all neighbours at once.
    pub async fn must_postpone(&self, parsed: &Result<Vec<Bytes>, Failure>) -> bool {
        if self.neighbours.is_empty() {
            return false;
        }
        let Some(command) = parsed.as_ref().ok().and_then(|words| table::find(&words[0])) else {
            return true;
        };
        match command.handling {
            Handling::Key(_) | Handling::Keys(_) | Handling::Memory | Handling::Multi | Handling::Discard => false,
            Handling::Local => command.name == "info",
            Handling::Script(_) => self.transaction.is_none(),
            Handling::Exec => !Box::pin(self.is_exec_a_neighbour()).await,
            Handling::Control | Handling::Subscribe(_) | Handling::Unsubscribe(_) => true,
        }
    }

    /// Takes the next command of the connection.
    ///
    /// Most commands are only queued: in the transaction after `MULTI`, and otherwise in the batch. `EXEC` after `WATCH`,
    /// control commands such as `SELECT`, and changes of subscriptions first flush the batch, and then run at once.
    pub async fn accept(&mut self, words: Vec<Bytes>) {
        let command = match self.admit(&words) {
            Ok(command) => command,
            Err(failure) => return self.reject(failure),
        };
        self.commands.push(command.index);
        self.last_command = command.name;
        match command.handling {
            Handling::Exec => Box::pin(self.exec()).await,
            Handling::Control => Box::pin(self.control(command.name, &words[1..])).await,
            Handling::Subscribe(matching) => Box::pin(self.subscribe(&words[1..], matching)).await,
            Handling::Unsubscribe(matching) => Box::pin(self.unsubscribe(&words[1..], matching)).await,
            Handling::Multi => {
                self.transaction = Some(Transaction::default());
                self.batch.shapes.push(Shape::Ready(Reply::Ok));
            }
            Handling::Discard => {
                let shape = self.discard();
                self.add(shape);
            }
            Handling::Local => {
                let words = self.count_words(words);
                let reply = Box::pin(self.local(command.name, &words[1..])).await.unwrap_or_else(Reply::Error);
                self.add(Ok(Shape::Ready(reply)));
            }
            Handling::Script(form) => Box::pin(self.accept_script(form, words)).await,
            Handling::Key(_) | Handling::Keys(_) | Handling::Memory => {
                if let Some(batch) = self.plan(&command, words) {
                    Box::pin(self.accept_atomic(command.name, batch)).await;
                }
            }
        }
    }

    /// Adds a command whose calls are in the open batch. After `MULTI`, its reply is `QUEUED`.
    fn add(&mut self, mut shape: Result<Shape, Failure>) {
        if let Some(transaction) = &mut self.transaction {
            shape = shape.and_then(|shape| transaction.queue(shape));
        }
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

    /// Counts the words of a command for the open batch, and returns them.
    fn count_words(&mut self, mut words: Vec<Bytes>) -> Vec<Bytes> {
        if self.transaction.is_some() {
            // Copy the words: each points into a read buffer, which would otherwise stay allocated until `EXEC`.
            for word in &mut words {
                *word = Bytes::copy_from_slice(word);
            }
        }
        let batch = self.open_batch();
        batch.words += words.len();
        batch.bytes += words.iter().map(Bytes::len).sum::<usize>();
        words
    }

    /// Adds a command on keys to the open batch. Outside `MULTI`, a command that must be atomic across keys is returned as
    /// a batch of its own instead.
    fn plan(&mut self, command: &Command, words: Vec<Bytes>) -> Option<Batch> {
        let words = self.count_words(words);
        // `add_calls` borrows all of `self`, so take the calls out of the batch, and put them back below.
        let mut calls = std::mem::take(&mut self.open_batch().calls);
        let first_new_call = calls.len();
        let shape = self.add_calls(command, words, &mut calls);
        if shape.is_err() {
            // No part of a rejected command may run.
            calls.truncate(first_new_call);
        }
        let added = &calls[first_new_call..];
        // Count the large values that the calls will read, so that `is_batch_full` can bound their memory.
        if let Some(database) = self.database {
            for (key, _) in added.iter().filter(|(_, call)| call.holds_value()) {
                self.open_batch().large_bytes += self.shared.gateway.large_len(database, key);
            }
        }
        let is_atomic = added.len() > 1 && (added[0].1.effect() != Effect::Read || command.name == "mget");
        let mut atomic = None;
        match shape {
            Ok(shape) if self.transaction.is_none() && (is_atomic || shape.needs_transaction()) => {
                atomic =
                    Some(Batch { calls: calls.split_off(first_new_call), shapes: vec![shape], ..Batch::default() });
                self.batch.calls = calls;
            }
            shape => {
                self.open_batch().calls = calls;
                self.add(shape);
            }
        }
        atomic
    }

    /// The batch that takes new calls: the transaction's after `MULTI`, and otherwise the pipeline's.
    fn open_batch(&mut self) -> &mut Batch {
        match &mut self.transaction {
            Some(transaction) => &mut transaction.queued,
            None => &mut self.batch,
        }
    }

    /// Appends a command's calls to `calls`, and returns the shape of its reply.
    fn add_calls(&self, command: &Command, mut words: Vec<Bytes>, calls: &mut Calls) -> Result<Shape, Failure> {
        let call = match (command.handling, &words[1..]) {
            (Handling::Key(key_command), _) => {
                // The words are `NAME key argument…`, and the call takes only the arguments after the key.
                let key = std::mem::take(&mut words[1]);
                words.drain(..2);
                (key, key_command.call(words).ok_or_else(|| Failure::arity(command.name))?)
            }
            (Handling::Keys(keys_command), arguments) => {
                // As in Redis, the error of a queued command is an element of the reply to `EXEC`.
                return Ok(keys_command
                    .plan(arguments, calls)
                    .unwrap_or_else(|failure| Shape::Ready(Reply::Error(failure))));
            }
            (Handling::Memory, [usage, key] | [usage, key, _, _]) if is(usage, "usage") => {
                (key.clone(), Call::new("memory:usage", Vec::new())?)
            }
            (Handling::Memory, [subcommand, ..]) => {
                return Err(self.unknown_subcommand("memory", &printable(subcommand)));
            }
            _ => return Err(Failure::arity(command.name)),
        };
        calls.push(call);
        Ok(Shape::One)
    }

    async fn database(&self, access: Access) -> Result<Database<'_>, Failure> {
        let number = self.database.ok_or("ERR no database is selected, since the last SELECT has failed")?;
        Database::open(self.shared, self.caller.as_ref().ok_or(NO_LOGIN)?, number, access, self.deadline).await
    }

    /// Runs calls on the selected database, and returns one reply for each. If a call uses the key of a `WATCH`, also
    /// records in `self.watched` the key's version, or that the key may have changed.
    async fn run(&mut self, calls: Calls, is_transaction: bool) -> Vec<Reply> {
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

    /// Answers the commands so far, queues `failure` as the last reply, and marks the connection for closing.
    /// The commands that an earlier batch has left over never run, like those in the unparsed input.
    pub async fn close_with(&mut self, failure: Failure) {
        if !self.has_leftover() {
            Box::pin(self.flush()).await;
        }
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
