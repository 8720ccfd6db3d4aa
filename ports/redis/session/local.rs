//! The commands that a node answers when they arrive.

use std::sync::Arc;

use bytes::Bytes;
use cartwheel::limits::CLIENT_NAME_LEN_MAX;
use cartwheel::message::client::{ALL_BUCKETS, Role, SlowRequest};
use cartwheel_redis::{Failure, Reply, is, printable, time_reply};

use super::{NO_LOGIN, Session};
use crate::clients::Client;
use crate::describe;

impl Session<'_> {
    /// Answers a command that reads and writes no key. `name` is in lower case.
    pub(super) async fn local(&mut self, name: &str, arguments: &[Bytes]) -> Result<Reply, Failure> {
        Ok(match (name, arguments) {
            // As in Redis, a RESP2 subscriber gets `pong` in an array, the form of all its other messages.
            ("ping", _) if self.is_subscribed() && !self.output.is_resp3 => {
                Reply::Array(vec![Reply::text("pong"), Reply::Bulk(arguments.first().cloned().unwrap_or_default())])
            }
            ("ping", []) => Reply::Status("PONG".into()),
            ("ping" | "echo", [text]) => Reply::Bulk(text.clone()),
            ("time", _) => time_reply(self.shared.gateway.time()),
            // Every node serves reads and writes.
            ("readonly" | "readwrite", _) => Reply::Ok,
            ("info", sections) => {
                self.flush().await;
                self.count_databases(sections).await;
                self.info(sections)
            }
            ("unwatch", _) => {
                // In Redis, a queued UNWATCH runs only after EXEC has checked the keys, and so has no effect.
                if self.transaction.is_none() {
                    self.unwatch();
                }
                Reply::Ok
            }
            ("command", []) => self.subcommand(name, "info", &[])?,
            ("script", [subcommand, arguments @ ..]) => self.script(&printable(subcommand), arguments).await?,
            (_, [subcommand, arguments @ ..]) => self.subcommand(name, &printable(subcommand), arguments)?,
            _ => return Err(Failure::arity(name)),
        })
    }

    fn subcommand(&mut self, name: &str, subcommand: &str, arguments: &[Bytes]) -> Result<Reply, Failure> {
        Ok(match (name, &*subcommand.to_lowercase(), arguments) {
            ("client", "id", []) => Reply::Integer(self.client.id.cast_signed()),
            ("client", "getname", []) => match self.client.state.lock().name.clone() {
                name if name.is_empty() => Reply::Nil,
                name => Reply::text(name),
            },
            ("client", "setname", [name]) => {
                self.set_name(name)?;
                Reply::Ok
            }
            ("client", "setinfo", [field, text]) => {
                let (mut state, text) = (self.client.state.lock(), printable(text).replace(' ', "_"));
                *(if is(field, "lib-name") { &mut state.library } else { &mut state.library_version }) = text;
                Reply::Ok
            }
            ("client", "info", []) => {
                self.publish();
                Reply::text(self.client.line())
            }
            ("client", "list", filters) => {
                self.publish();
                Reply::text(String::from_iter(self.clients(filters)?.iter().map(|client| client.line())))
            }
            ("client", "kill", [address]) => match self.kill(&["addr".into(), address.clone()])? {
                0 => return Err("ERR No such client".into()),
                _ => Reply::Ok,
            },
            ("client", "kill", filters @ [_, _, ..]) => {
                let has_choice = filters.iter().step_by(2).any(|filter| is(filter, "skipme"));
                let default: &[Bytes] = if has_choice { &[] } else { &["skipme".into(), "yes".into()] };
                Reply::count(self.kill(&[filters, default].concat())?)
            }
            ("config", "get", [_, ..]) => describe::settings(self.shared, arguments)?,
            ("latency", "latest", []) => Reply::Array(Vec::new()),
            ("latency", "histogram", _) => Reply::Map(Vec::new()),
            ("slowlog", "get", [] | [_]) => {
                let count = arguments.first().map_or(Ok(10), |count| printable(count).parse::<i64>());
                let count = count.ok().filter(|count| *count >= -1);
                let count = count.ok_or("ERR count should be greater than or equal to -1")?;
                let requests = self.slow_requests()?.into_iter().take(usize::try_from(count).unwrap_or(usize::MAX));
                Reply::Array(requests.map(slow_entry).collect())
            }
            ("slowlog", "len", []) => Reply::count(self.slow_requests()?.len()),
            ("command", lower, _) => match describe::commands(lower, arguments) {
                Some(reply) => reply,
                None => return Err(self.unknown_subcommand(name, subcommand)),
            },
            _ => return Err(self.unknown_subcommand(name, subcommand)),
        })
    }

    /// Those of all ports of this node, since each slows the others.
    fn slow_requests(&self) -> Result<Vec<SlowRequest>, Failure> {
        Ok(self.shared.gateway.slow_requests(self.caller.as_ref().ok_or(NO_LOGIN)?).requests)
    }

    pub(super) fn unknown_subcommand(&self, name: &str, subcommand: &str) -> Failure {
        // Most clients try one of these when they connect, and tolerate the error, so they don't count as refused.
        if !["maint_notifications", "docs"].iter().any(|tried| subcommand.eq_ignore_ascii_case(tried)) {
            self.count_refusal(name);
        }
        format!("ERR unknown subcommand or wrong number of arguments for '{subcommand}': Cartwheel has only some subcommands of '{name}'").into()
    }

    /// The connections to this node that pass the filters: all for an admin, and otherwise those of the same user.
    fn clients(&self, filters: &[Bytes]) -> Result<Vec<Arc<Client>>, Failure> {
        if filters.len() > 16 {
            return Err(Failure::SYNTAX);
        }
        let (user, grants) = self.shared.gateway.identify(self.caller.as_ref().ok_or(NO_LOGIN)?);
        let is_admin = grants.iter().any(|grant| grant.bucket == ALL_BUCKETS && grant.role == Role::Admin);
        let all = Vec::from_iter(self.shared.clients.lock().values().cloned());
        let mut chosen = Vec::new();
        for client in all {
            let is_own = user.is_some() && client.state.lock().user == user;
            if client.passes(filters, self.client.id)? && (is_admin || is_own) {
                chosen.push(client);
            }
        }
        Ok(chosen)
    }

    /// Closes connections once they have answered the commands that they have begun. Returns their number.
    fn kill(&self, filters: &[Bytes]) -> Result<usize, Failure> {
        Ok(self.clients(filters)?.iter().filter(|client| client.killed.set(()).is_ok()).count())
    }

    pub(super) fn set_name(&mut self, name: &[u8]) -> Result<(), Failure> {
        if !name.iter().all(u8::is_ascii_graphic) {
            return Err("ERR Client names cannot contain spaces, newlines or special characters.".into());
        }
        if name.len() > CLIENT_NAME_LEN_MAX {
            return Err(format!("ERR a client name has at most {CLIENT_NAME_LEN_MAX} bytes").into());
        }
        self.client.state.lock().name = String::from_utf8_lossy(name).into_owned();
        Ok(())
    }
}

/// An entry of `SLOWLOG GET`: id, time, microseconds, the command's words, and the client's address and name.
fn slow_entry(request: SlowRequest) -> Reply {
    let SlowRequest { id, time_ms, duration_us, port, operation, bucket, key, user, address, .. } = request;
    let mut words = vec![Reply::text(operation)];
    words.extend(key.map(Reply::text));
    words.push(Reply::text(format!("({port} port, bucket {bucket})")));
    let mut entry = Vec::from([id, time_ms / 1000, duration_us].map(|number| Reply::Integer(number as i64)));
    // Clients split the address at its last colon, and the log has no TCP port.
    let address = format!("{}:0", address.unwrap_or("?".to_owned()));
    entry.extend([Reply::Array(words), Reply::text(address), Reply::text(user.unwrap_or_default())]);
    Reply::Array(entry)
}
