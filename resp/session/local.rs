//! The commands that a node answers by itself.

use bytes::Bytes;
use cartwheel::limits::CLIENT_NAME_LEN_MAX;
use cartwheel::redis::{Failure, Reply, is, printable};

use super::Session;
use crate::scripts::Loaded;

/// The Redis version that this port reports, as Valkey does. Client libraries decide by it which commands to use.
pub(super) const REDIS_VERSION: &str = "7.2.4";

impl Session<'_> {
    /// Answers a command that reads and writes no key. `name` is in lower case.
    pub(super) fn local(&mut self, name: &str, arguments: &[Bytes]) -> Result<Reply, Failure> {
        Ok(match (name, arguments) {
            // As in Redis, a RESP2 subscriber gets `pong` in an array, the form of all its other messages.
            ("ping", _) if self.is_subscribed() && !self.output.is_resp3 => {
                Reply::Array(vec![Reply::text("pong"), Reply::Bulk(arguments.first().cloned().unwrap_or_default())])
            }
            ("ping", []) => Reply::Status("PONG".into()),
            ("ping" | "echo", [text]) => Reply::Bulk(text.clone()),
            ("time", _) => {
                let ms = self.shared.gateway.time().0;
                let seconds = ms / 1000;
                let micros = ms % 1000 * 1000;
                Reply::Array(vec![Reply::text(seconds.to_string()), Reply::text(micros.to_string())])
            }
            ("info", sections) => self.info(sections),
            ("unwatch", _) => {
                // In Redis, a queued UNWATCH runs only after EXEC has checked the key, and so has no effect.
                if self.transaction.is_none() {
                    self.unwatch();
                }
                Reply::Ok
            }
            (_, [subcommand, arguments @ ..]) => self.subcommand(name, &printable(subcommand), arguments)?,
            _ => return Err(Failure::arity(name)),
        })
    }

    /// Answers a subcommand of `CLIENT` or `SCRIPT`.
    fn subcommand(&mut self, name: &str, subcommand: &str, arguments: &[Bytes]) -> Result<Reply, Failure> {
        let scripts = &self.shared.scripts;
        Ok(match (name, &*subcommand.to_lowercase(), arguments) {
            ("client", "id", []) => Reply::Integer(self.id.cast_signed()),
            ("client", "getname", []) => self.name.clone().into(),
            ("client", "setname", [name]) => {
                self.set_name(name)?;
                Reply::Ok
            }
            ("client", "setinfo", [_, _]) => Reply::Ok,
            ("script", "load", [text]) => Reply::text(self.load_script(text)?.sha),
            ("script", "exists", [_, ..]) => {
                Reply::Array(arguments.iter().map(|sha| scripts.find(sha).is_ok().into()).collect())
            }
            (_, lower, _) => {
                // Most clients try `CLIENT MAINT_NOTIFICATIONS` when they connect, and tolerate the error, so keep that
                // subcommand out of the metric of refused commands.
                if lower != "maint_notifications" {
                    self.count_refusal(name);
                }
                return Err(format!("ERR unknown subcommand or wrong number of arguments for '{subcommand}'").into());
            }
        })
    }

    pub(super) fn set_name(&mut self, name: &[u8]) -> Result<(), Failure> {
        if !name.iter().all(u8::is_ascii_graphic) {
            return Err("ERR Client names cannot contain spaces, newlines or special characters.".into());
        }
        if name.len() > CLIENT_NAME_LEN_MAX {
            return Err(format!("ERR a client name has at most {CLIENT_NAME_LEN_MAX} bytes").into());
        }
        self.name = if name.is_empty() { None } else { Some(Bytes::copy_from_slice(name)) };
        Ok(())
    }

    pub(super) fn load_script(&self, text: &[u8]) -> Result<Loaded, Failure> {
        self.shared.scripts.load(text).inspect_err(|_| self.count_refusal("eval"))
    }

    /// `INFO`: the `wanted` sections, or all if none is named. The node presents itself as a standalone primary.
    fn info(&self, wanted: &[Bytes]) -> Reply {
        let version = env!("CARGO_PKG_VERSION");
        let node = self.shared.gateway.node();
        let server = format!(
            "redis_version:{REDIS_VERSION} server_name:cartwheel cartwheel_version:{version} cartwheel_node:{node} redis_mode:standalone arch_bits:64"
        );
        let sections = [
            ("Server", &*server),
            ("Memory", "maxmemory_policy:noeviction"),
            ("Persistence", "loading:0"),
            ("Replication", "role:master"),
            ("Cluster", "cluster_enabled:0"),
        ];
        let asks_for = |name| wanted.iter().any(|argument| is(argument, name));
        let wants_all = wanted.is_empty() || asks_for("all") || asks_for("default") || asks_for("everything");
        let mut texts = Vec::new();
        for (name, fields) in sections {
            if wants_all || asks_for(name) {
                texts.push(format!("# {name}\r\n{}\r\n", fields.replace(' ', "\r\n")));
            }
        }
        Reply::text(texts.join("\r\n"))
    }
}
