//! `EVAL`, `EVALSHA` and `SCRIPT`.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use cartwheel::bucket::SCRIPTS_BUCKET;
use cartwheel::message::client::{BucketChange, BucketEdit, Put};
use cartwheel::message::{Access, Message};
use cartwheel_lua::sha1_hex;
use cartwheel_redis::Admission;
use cartwheel_redis::{
    Batch, Call, Environment, Failure, Keys, Reply, Script, ScriptBudget, ScriptLimits, Shape, is, printable,
};

use super::{NO_LOGIN, Session};
use crate::script_cache::{CachedScript, Reach};
use crate::script_store::{self, Kind};
use crate::table::ScriptForm;
use cartwheel_redis::errors;

use crate::unsupported;

const NO_SCRIPT: &str = "NOSCRIPT No matching script.";

const HELP: [&str; 4] = ["EXISTS sha1 [sha1 ...]", "FLUSH [ASYNC|SYNC]", "KILL", "LOAD script"];

/// The hexadecimal digits of a SHA-1.
const SHA_LEN: usize = 40;

/// What a run without keys shows of a script.
enum Probed {
    /// The script touches no key, and has this reply.
    Ended(Reply),
    /// The first key that the script touches.
    Key(Bytes),
    TooLong,
}

impl Session<'_> {
    /// Takes a command that runs a script. As in Redis, an error does not abort an open transaction.
    pub(super) async fn accept_script(&mut self, form: ScriptForm, words: Vec<Bytes>) {
        let words = self.count_words(words);
        let (script, call) = match self.script_call(form, words).await {
            Ok(found) => found,
            Err(failure) => return self.add(Ok(Shape::Ready(Reply::Error(failure)))),
        };
        if self.transaction.is_some() {
            return self.add(Ok(Shape::Script { call, is_read_only: form.is_read_only }));
        }
        let reach = script.begin_call();
        let declared = match Script::of(&call, false) {
            Ok(Script { keys: [key], .. }) => Some(key.clone()),
            _ => None,
        };
        let probed = match &declared {
            Some(key) if reach == Reach::FirstKey => Probed::Key(key.clone()),
            _ => self.probe(&call, form.is_read_only),
        };
        match probed {
            Probed::Ended(reply) => self.batch.shapes.push(Shape::Ready(reply)),
            Probed::Key(key) if !form.is_read_only => {
                // A script that may touch other keys runs alone: the commands of a batch on its key would overtake it.
                let runs_alone = declared.is_none() || matches!(reach, Reach::Unknown | Reach::SeveralKeys);
                let seen = if declared.as_ref() == Some(&key) { Reach::FirstKey } else { Reach::OneKey };
                if runs_alone {
                    Box::pin(self.flush()).await;
                }
                self.batch.calls.push((key, call));
                self.batch.shapes.push(Shape::One);
                if runs_alone {
                    Box::pin(self.flush()).await;
                    script.note_first_run(seen);
                }
            }
            Probed::Key(_) | Probed::TooLong => {
                let shapes = vec![Shape::Script { call, is_read_only: form.is_read_only }];
                Box::pin(self.accept_atomic("eval", Batch { shapes, ..Batch::default() })).await;
            }
        }
    }

    /// Finds or compiles the script of an `EVAL` or `EVALSHA`, and returns it with an `eval` call that has its text.
    async fn script_call(&self, form: ScriptForm, mut words: Vec<Bytes>) -> Result<(Arc<CachedScript>, Call), Failure> {
        // Even a script without keys takes the node's time, and so needs a role.
        self.database(Access::Read).await?;
        words.remove(0);
        if form.is_by_sha && words[0].len() != SHA_LEN {
            return Err(NO_SCRIPT.into());
        }
        Script::split(&words)?;
        let sha = if form.is_by_sha { printable(&words[0]).to_ascii_lowercase() } else { sha1_hex(&words[0]) };
        let script = match self.shared.cached_script(&sha) {
            Some(script) => script,
            None if form.is_by_sha => Box::pin(self.fetch_script(sha)).await.ok_or(NO_SCRIPT)?,
            None => Box::pin(self.add_script(sha, &words[0], Kind::Evaluated)).await?,
        };
        script.is_used.store(true, Relaxed);
        words[0] = script.text.clone();
        Ok((script, Call::new("eval", words)?))
    }

    /// Runs a script with room for no key, so that it stops at the first key that it touches.
    fn probe(&self, call: &Call, is_read_only: bool) -> Probed {
        let gateway = &self.shared.gateway;
        let seed = u128::from_be_bytes(gateway.request_id().0) as u64;
        // No limit of a bucket may end the script before its first key.
        let mut keys = Keys::new(Environment { now: gateway.time(), ttl_ms: 0, value_len_max: u32::MAX, seed }, 0);
        let mut budget = ScriptBudget::new(ScriptLimits::ON_A_SHARD);
        let outcome = match Script::of(call, is_read_only) {
            Ok(script) => self.shared.lua.interpreter.run(&script, &mut keys, &mut budget),
            Err(failure) => Ok(Reply::Error(failure)),
        };
        match (keys.excess, outcome) {
            (Some(key), _) => Probed::Key(key),
            (None, Err(_)) => Probed::TooLong,
            (None, Ok(reply)) => {
                if let Some(command) = &keys.refused_command {
                    self.count_refusal(unsupported::label_of(command));
                }
                Probed::Ended(reply)
            }
        }
    }

    async fn fetch_script(&self, sha: String) -> Option<Arc<CachedScript>> {
        if sha.len() != SHA_LEN || !sha.bytes().all(|digit| digit.is_ascii_hexdigit()) {
            return None;
        }
        let (text, kind) = script_store::fetch(self.shared, &sha).await?;
        let script = self.shared.scripts().insert(sha, &text);
        script.is_loaded.fetch_or(kind == Kind::Loaded, Relaxed);
        Some(script)
    }

    /// Compiles and caches a script, and stores it in the cluster if the user may write the database.
    async fn add_script(&self, sha: String, text: &Bytes, kind: Kind) -> Result<Arc<CachedScript>, Failure> {
        let database = self.database(Access::Read).await?;
        let checked = text.clone();
        let user = database.caller.principal();
        let admission = &mut Admission::Waiting;
        let check = self
            .shared
            .lua
            .run(user, self.deadline, admission, move |interpreter, budget| interpreter.check(&checked, budget));
        if let Some(failure) = check.await? {
            return Err(failure);
        }
        let may_write = self.shared.gateway.authorize(database.caller, Put::KIND, Some(&database.bucket.name)).is_ok();
        if may_write
            && let Err(failure) = script_store::store(self.shared, &sha, text, kind).await
            && kind == Kind::Loaded
        {
            self.count_refusal("script");
            return Err(failure);
        }
        let script = self.shared.scripts().insert(sha, text);
        script.is_loaded.fetch_or(may_write && kind == Kind::Loaded, Relaxed);
        Ok(script)
    }

    /// `SCRIPT subcommand [argument …]`
    pub(super) async fn script(&self, subcommand: &str, arguments: &[Bytes]) -> Result<Reply, Failure> {
        match (&*subcommand.to_lowercase(), arguments) {
            ("load", [text]) => {
                let sha = sha1_hex(text);
                // The cluster may have evicted a script that this node still has.
                self.add_script(sha.clone(), text, Kind::Loaded).await?;
                Ok(Reply::text(sha))
            }
            ("exists", [_, ..]) => {
                let mut replies = Vec::with_capacity(arguments.len());
                for sha in arguments {
                    replies.push(self.has_script(sha).await?.into());
                }
                Ok(Reply::Array(replies))
            }
            ("flush", []) => self.flush_scripts().await,
            ("flush", [mode]) if is(mode, "sync") || is(mode, "async") => self.flush_scripts().await,
            ("flush", _) => Err("ERR SCRIPT FLUSH only support SYNC|ASYNC option".into()),
            ("help", []) => Ok(Reply::Array(HELP.map(|line| Reply::Status(line.into())).into())),
            // A script ends at its limits, and blocks no other command meanwhile.
            ("kill", []) => Err("NOTBUSY No scripts in execution right now.".into()),
            (known @ ("load" | "exists" | "kill"), _) => Err(Failure::arity(&format!("script|{known}"))),
            _ => {
                self.count_refusal("script");
                Err(format!("ERR unknown subcommand '{subcommand}'. Try SCRIPT HELP.").into())
            }
        }
    }

    async fn has_script(&self, sha: &[u8]) -> Result<bool, Failure> {
        if tokio::time::Instant::now() >= self.deadline {
            return Err("TRYAGAIN the time is up: ask for fewer scripts at once".into());
        }
        let sha = printable(sha).to_ascii_lowercase();
        Ok(self.shared.cached_script(&sha).is_some() || self.fetch_script(sha).await.is_some())
    }

    /// Truncates the bucket of scripts, whose new id makes every node forget its scripts.
    async fn flush_scripts(&self) -> Result<Reply, Failure> {
        let (gateway, caller) = (&self.shared.gateway, self.caller.as_ref().ok_or(NO_LOGIN)?);
        gateway.authorize(caller, BucketChange::KIND, Some(SCRIPTS_BUCKET)).map_err(errors::of_read)?;
        if gateway.bucket(SCRIPTS_BUCKET, 0).await.is_ok() {
            let name = SCRIPTS_BUCKET.to_owned();
            let truncate = BucketChange { name, id: None, change: BucketEdit::Truncate, force: false, request: 0 };
            gateway.ask(caller, &truncate, 0).await.map_err(errors::of_write)?;
        }
        *self.shared.scripts() = Default::default();
        Ok(Reply::Ok)
    }
}
