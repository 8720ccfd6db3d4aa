//! The commands that a node answers by itself.

use bytes::Bytes;
use cartwheel::limits::CLIENT_NAME_LEN_MAX;
use cartwheel::redis::{Call, Failure, Reply, integer, is, printable};

use super::Session;
use crate::table;

/// Clients choose their commands by this version, which Valkey reports too.
pub(super) const REDIS_VERSION: &str = "7.2.4";

impl Session<'_> {
    pub(super) fn local(&mut self, name: &str, arguments: &[Bytes]) -> Result<Reply, Failure> {
        Ok(match (name, arguments) {
            ("ping", _) if self.is_subscribed() && !self.output.is_resp3 => {
                Reply::Array(vec![Reply::text("pong"), Reply::Bulk(arguments.first().cloned().unwrap_or_default())])
            }
            ("ping", []) => Reply::Status("PONG".into()),
            ("ping" | "echo", [text]) => Reply::Bulk(text.clone()),
            ("time", _) => {
                let ms = self.shared.gateway.time().0;
                Reply::Array([ms / 1000, ms % 1000 * 1000].map(|part| Reply::text(part.to_string())).into())
            }
            ("info", sections) => self.info(sections),
            (_, [subcommand, arguments @ ..]) => self.subcommand(name, &printable(subcommand), arguments)?,
            _ => {
                // Within a transaction, UNWATCH comes too late.
                self.transaction.is_none().then(|| self.unwatch());
                Reply::Ok
            }
        })
    }

    fn subcommand(&mut self, name: &str, subcommand: &str, arguments: &[Bytes]) -> Result<Reply, Failure> {
        let scripts = &self.shared.scripts;
        Ok(match (name, &*subcommand.to_lowercase(), arguments) {
            ("client", "id", []) => Reply::Integer(self.id.cast_signed()),
            ("client", "getname", []) => self.name.clone().into(),
            ("client", "setname", [name]) => self.set_name(name).map(|()| Reply::Ok)?,
            ("client", "setinfo", [_, _]) => Reply::Ok,
            ("script", "load", [text]) => {
                Reply::text(scripts.load(text).inspect_err(|_| self.count_refusal("eval"))?.0)
            }
            ("script", "exists", [_, ..]) => {
                Reply::Array(arguments.iter().map(|sha| scripts.find(sha).is_ok().into()).collect())
            }
            (_, lower, _) => {
                // Most clients ask for these notifications when they connect, and expect a refusal.
                (lower != "maint_notifications").then(|| self.count_refusal(name));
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
        self.name = (!name.is_empty()).then(|| Bytes::copy_from_slice(name));
        Ok(())
    }

    pub(super) fn script_call(&self, name: &str, arguments: &[Bytes]) -> Result<(Bytes, Call), Failure> {
        let scripts = &self.shared.scripts;
        let command = match name {
            "eval" => scripts.load(&arguments[0]).inspect_err(|_| self.count_refusal(name))?.1,
            _ => scripts.find(&arguments[0])?,
        };
        match (integer(&arguments[1])?, &arguments[2..]) {
            (1, [key, rest @ ..]) => Ok((key.clone(), table::call(command, rest.to_vec())?)),
            _ => Err("CROSSSLOT a script takes exactly one key".into()),
        }
    }

    fn info(&self, wanted: &[Bytes]) -> Reply {
        let (version, node) = (env!("CARGO_PKG_VERSION"), self.shared.gateway.node());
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
        let is_wanted = |name| {
            wanted.is_empty()
                || wanted.iter().any(|own| [name, "all", "default", "everything"].iter().any(|name| is(own, name)))
        };
        let sections = sections.into_iter().filter(|(name, _)| is_wanted(*name));
        Reply::text(
            Vec::from_iter(sections.map(|(name, fields)| format!("# {name}\r\n{}\r\n", fields.replace(' ', "\r\n"))))
                .join("\r\n"),
        )
    }
}
