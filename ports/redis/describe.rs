//! `COMMAND` and `CONFIG GET`, by which tools learn about a server.

use bytes::Bytes;
use cartwheel::cluster::DEFAULT_DATABASES;
use cartwheel_redis::{Effect, Failure, Glob, Reply};

use crate::shared::Shared;
use crate::table::{self, Command, Handling};

/// The reply to a subcommand of `COMMAND`; `None` if it is unknown.
pub fn commands(subcommand: &str, arguments: &[Bytes]) -> Option<Reply> {
    Some(match (subcommand, arguments) {
        ("count", []) => Reply::count(table::all().count()),
        ("list", []) => Reply::Array(table::all().map(|command| Reply::text(command.name)).collect()),
        ("info", []) => Reply::Array(table::all().map(description).collect()),
        // The limit bounds the size of the reply.
        ("info", names) if names.len() <= 1024 => {
            Reply::Array(names.iter().map(|name| table::find(name).map_or(Reply::Nil, description)).collect())
        }
        _ => return None,
    })
}

fn description(command: Command) -> Reply {
    let words = *command.arguments.start() as i64 + 1;
    let arity = if command.arguments.start() == command.arguments.end() { words } else { -words };
    let (writes, (first, last, step)) = match command.handling {
        Handling::Key(command) => (Some(command.effect != Effect::Read), (1, 1, 1)),
        Handling::Keys(command) => (Some(command.writes), key_positions(command.name)),
        Handling::Script(form) => (form.is_read_only.then_some(false), (0, 0, 0)),
        _ => (None, (0, 0, 0)),
    };
    let mut flags = Vec::from_iter(writes.map(|writes| if writes { "write" } else { "readonly" }));
    if matches!(command.handling, Handling::Keys(_) | Handling::Script(_)) && first == last {
        flags.push("movablekeys");
    }
    let flags = Reply::Set(flags.into_iter().map(|flag| Reply::Status(flag.into())).collect());
    let mut fields = vec![Reply::text(command.name), Reply::Integer(arity), flags];
    fields.extend([first, last, step].map(Reply::Integer));
    // The ACL categories, tips, key specifications and subcommands.
    fields.extend(std::iter::repeat_n(Reply::Set(Vec::new()), 4));
    Reply::Array(fields)
}

/// The first and the last word that is a key, and the distance between keys. Keys after a `numkeys` have no position.
fn key_positions(name: &str) -> (i64, i64, i64) {
    match name {
        "mset" | "msetnx" => (1, -1, 2),
        "rename" | "renamenx" | "copy" | "smove" | "lmove" | "rpoplpush" | "zrangestore" => (1, 2, 1),
        "zunionstore" | "zinterstore" | "zdiffstore" => (1, 1, 1),
        "msetex" | "lmpop" | "zmpop" | "sintercard" | "zunion" | "zinter" | "zdiff" | "zintercard" => (0, 0, 0),
        _ => (1, -1, 1),
    }
}

/// The settings of Redis that match one of the patterns, with the values that describe this port.
pub fn settings(shared: &Shared, patterns: &[Bytes]) -> Result<Reply, Failure> {
    let highest = shared.gateway.databases().into_keys().next_back().unwrap_or(0);
    let databases = u32::from(highest.max(DEFAULT_DATABASES - 1)) + 1;
    let settings = [
        ("appendfsync", "always".to_owned()),
        ("appendonly", "yes".to_owned()),
        ("cluster-enabled", "no".to_owned()),
        ("databases", databases.to_string()),
        ("latency-monitor-threshold", "0".to_owned()),
        ("maxclients", shared.connections_max.to_string()),
        ("maxmemory", "0".to_owned()),
        ("maxmemory-policy", "noeviction".to_owned()),
        ("save", String::new()),
        ("slowlog-log-slower-than", shared.gateway.slow_after().as_micros().to_string()),
        ("timeout", "0".to_owned()),
    ];
    let patterns: Vec<_> =
        patterns.iter().map(|pattern| Glob::new(&pattern.to_ascii_lowercase())).collect::<Result<_, _>>()?;
    let mut found = Vec::new();
    for (name, value) in settings {
        if patterns.iter().any(|pattern| pattern.matches(name.as_bytes())) {
            found.extend([Reply::text(name), Reply::text(value)]);
        }
    }
    Ok(Reply::Map(found))
}
