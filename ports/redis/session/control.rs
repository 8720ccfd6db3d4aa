//! The commands that run alone, after all earlier commands of their connection. They change the connection's state,
//! like `AUTH` and `SELECT`, or concern a whole database, like `SCAN`.

use bytes::Bytes;
use cartwheel::cluster::RedisDatabase;
use cartwheel::limits::TRANSACTION_KEYS_MAX;
use cartwheel::message::Access;
use cartwheel::message::client::{Login, Password, RequestError};
use cartwheel_actors::runtime::tls::Security;
use cartwheel_lua::REDIS_VERSION;
use cartwheel_redis::{Call, Failure, Reply, integer, is, printable};

use super::{NO_LOGIN, Session};
use crate::database::LOOKUP_TIMEOUT_MS;
use crate::notifications::Matching;
use cartwheel_redis::errors;

const NO_PASSWORD: &str = "ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?";

/// The most bytes of a user name or a password.
const CREDENTIAL_LEN_MAX: usize = 4096;

impl Session<'_> {
    /// Runs the pending batch and then the command `name`, so that their effects and replies keep their order.
    pub(super) async fn control(&mut self, name: &str, arguments: &[Bytes]) {
        self.flush().await;
        let reply = self.reply_to(name, arguments).await.unwrap_or_else(Reply::Error);
        self.output.push(reply);
    }

    /// Runs the command `name`, and returns its reply. The arms without a `return` reply `OK`.
    async fn reply_to(&mut self, name: &str, arguments: &[Bytes]) -> Result<Reply, Failure> {
        match (name, arguments) {
            ("scan", _) => return self.database(Access::Read).await?.scan(arguments).await,
            ("keys", [pattern]) => return self.database(Access::Read).await?.keys(pattern).await,
            ("dbsize", _) => return self.database(Access::Read).await?.size().await,
            // `Access::Write` would create a missing bucket only to empty it. The truncation is authorized separately.
            ("flushdb", _) => return self.database(Access::Read).await?.flush(arguments).await,
            ("hello", _) => return self.hello(arguments).await,
            ("auth", [_]) if self.security == Security::Plaintext => return Err(NO_PASSWORD.into()),
            ("auth", [password]) => self.log_in(b"default", password).await?,
            ("auth", [user, password]) => self.log_in(user, password).await?,
            ("select", [number]) => self.select(number).await?,
            ("watch", _) => {
                if let Err(failure) = self.watch(arguments).await {
                    // `EXEC` reports the failure. After an error here, a library would return the connection to its pool
                    // without `UNWATCH`, and the `EXEC` of another caller would abort.
                    self.watch_failure = Some(failure);
                }
            }
            ("quit", _) => self.is_closing = true,
            _ => return Err(Failure::arity(name)),
        }
        Ok(Reply::Ok)
    }

    async fn log_in(&mut self, user: &[u8], password: &[u8]) -> Result<(), Failure> {
        const WRONG: &str = "WRONGPASS invalid username-password pair or user is disabled.";
        let text = |bytes: &[u8]| {
            String::from_utf8(bytes.to_vec()).ok().filter(|text| text.len() <= CREDENTIAL_LEN_MAX).ok_or(WRONG)
        };
        // User accounts exist only with TLS. Refuse a named user on a plaintext connection, or the client would believe
        // that its password was checked.
        if self.security == Security::Plaintext && user != b"default" {
            return Err(WRONG.into());
        }
        let login = Login { user: text(user)?, password: Password(text(password)?) };
        match self.shared.gateway.login(self.client.address.ip(), &self.security, Some(login)).await {
            Err(RequestError::Unauthenticated { .. }) => return Err(WRONG.into()),
            caller => self.caller = Some(caller.map_err(errors::of_read)?),
        }
        self.note_login();
        Ok(())
    }

    /// `HELLO [version [AUTH user password] [SETNAME name]]`: chooses RESP2 or RESP3, and describes the server.
    async fn hello(&mut self, arguments: &[Bytes]) -> Result<Reply, Failure> {
        let version = match arguments.first() {
            Some(version) => integer(version).map_err(|_| "ERR Protocol version is not an integer or out of range")?,
            None if self.output.is_resp3 => 3,
            None => 2,
        };
        if !matches!(version, 2 | 3) {
            return Err("NOPROTO unsupported protocol version".into());
        }
        let mut options = arguments.get(1..).unwrap_or_default();
        let mut login = None;
        let mut name = None;
        loop {
            match options {
                [option, user, password, rest @ ..] if is(option, "auth") => {
                    login = Some((user, password));
                    options = rest;
                }
                [option, new_name, rest @ ..] if is(option, "setname") => {
                    name = Some(new_name);
                    options = rest;
                }
                [option, ..] => return Err(format!("ERR Syntax error in HELLO option '{}'", printable(option)).into()),
                [] => break,
            }
        }
        if let Some((user, password)) = login {
            self.log_in(user, password).await?;
        }
        if !self.is_logged_in() {
            return Err(NO_LOGIN.into());
        }
        if let Some(name) = name {
            self.set_name(name)?;
        }
        self.output.is_resp3 = version == 3;
        let fields = [
            ("server", Reply::text("cartwheel")),
            ("version", Reply::text(REDIS_VERSION)),
            ("proto", Reply::Integer(version)),
            ("id", Reply::Integer(self.client.id.cast_signed())),
            ("mode", Reply::text("standalone")),
            ("role", Reply::text("master")),
            ("modules", Reply::Array(Vec::new())),
        ];
        Ok(Reply::Map(fields.into_iter().flat_map(|(name, value)| [Reply::text(name), value]).collect()))
    }

    /// `SELECT`. After a failure, no database is selected. Leaving the database of a `WATCH` makes the next `EXEC`
    /// abort.
    async fn select(&mut self, number: &[u8]) -> Result<(), Failure> {
        let found = self.find_database(number).await;
        let selected = found.as_ref().ok().copied();
        if selected != self.database && self.watched.is_some() {
            self.watched = None;
            self.watch_failure = Some("ERR SELECT has left the database of the watched keys".into());
        }
        self.database = selected;
        if let Err(failure) = found {
            self.count_refusal("select");
            return Err(failure);
        }
        Ok(())
    }

    /// Parses a database number, and checks that the database can be selected.
    async fn find_database(&self, number: &[u8]) -> Result<u8, Failure> {
        let number = u8::try_from(integer(number)?).map_err(|_| "ERR DB index is out of range")?;
        // Every connection begins in the database 0, whether it has a bucket or not.
        if number == 0 {
            return Ok(0);
        }
        match self.shared.gateway.database(number, LOOKUP_TIMEOUT_MS).await.map_err(errors::of_read)? {
            RedisDatabase::Missing => Err(errors::no_database(number)),
            RedisDatabase::Bucket(_) | RedisDatabase::Unwritten => Ok(number),
        }
    }

    /// `WATCH`: reads the versions of keys, on which the next transaction is conditional.
    async fn watch(&mut self, keys: &[Bytes]) -> Result<(), Failure> {
        if !self.database(Access::Read).await?.bucket.is_linearizable() {
            self.count_refusal("watch");
            return Err("ERR WATCH needs a database with a linearizable bucket".into());
        }
        let mut watched = self.watched.take().unwrap_or_default();
        for key in keys {
            watched.add(key);
        }
        let keys_max = TRANSACTION_KEYS_MAX;
        if watched.keys().len() > keys_max {
            self.count_refusal("watch");
            return Err(format!("CROSSSLOT WATCH takes at most the {keys_max} keys of a transaction").into());
        }
        self.watched = Some(watched);
        // The reads are only for the versions, which `run` records in `self.watched`.
        let read = Call::new("exists", Vec::new())?;
        let is_transaction = false;
        for reply in self.run(keys.iter().map(|key| (key.clone(), read.clone())).collect(), is_transaction).await {
            if let Reply::Error(failure) = reply {
                self.watched = None;
                return Err(failure);
            }
        }
        Ok(())
    }

    /// Subscribes to each channel or pattern in turn, and stops at the first error.
    pub(super) async fn subscribe(&mut self, names: &[Bytes], matching: Matching) {
        self.flush().await;
        let Some(caller) = &self.caller else {
            return;
        };
        for name in names {
            match self.subscriptions.add(self.shared, caller, name, matching).await {
                Ok(confirmation) => self.output.push(confirmation),
                Err(failure) => {
                    self.count_refusal("subscribe");
                    self.output.push(Reply::Error(failure));
                    return;
                }
            }
        }
    }

    pub(super) async fn unsubscribe(&mut self, names: &[Bytes], matching: Matching) {
        self.flush().await;
        for confirmation in self.subscriptions.remove(names.to_vec(), matching) {
            self.output.push(confirmation);
        }
    }
}
