//! The table of commands. `ports/redis/commands/table.rs` has the commands on one key, and `ports/redis/commands/several.rs` those on several.

use std::ops::RangeInclusive;

use bytes::Bytes;
use cartwheel_redis::{Failure, Flag, KEY_COMMANDS, KEYS_COMMANDS, KeyCommand, KeysCommand, is, printable};

use crate::notifications::Matching::{self, Channel, Pattern};
use Allowed::{BeforeLogin, InTransaction, WhileSubscribed};
use Handling::{Control, Discard, Exec, Key, Keys, Local, Memory, Multi, Script, Subscribe, Unsubscribe};

/// How a session executes a command.
#[derive(Clone, Copy)]
pub enum Handling {
    /// One call on one key.
    Key(&'static KeyCommand),
    Keys(&'static KeysCommand),
    Script(ScriptForm),
    /// `MEMORY USAGE`, whose key is its second argument.
    Memory,
    /// The session replies when the command arrives, also after `MULTI`.
    Local,
    Multi,
    Discard,
    Exec,
    /// The command runs alone, after all earlier commands of its connection.
    Control,
    Subscribe(Matching),
    Unsubscribe(Matching),
}

#[derive(Clone, Copy)]
pub struct ScriptForm {
    pub is_by_sha: bool,
    pub is_read_only: bool,
}

/// A restricted state of a connection. In such a state, a command may run only if its row lists the state.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Allowed {
    BeforeLogin,
    /// After `MULTI`.
    InTransaction,
    /// While a RESP2 connection has subscriptions.
    WhileSubscribed,
}

/// A row of the table.
#[derive(Clone)]
pub struct Command {
    /// In lower case.
    pub name: &'static str,
    /// The number of words after the name.
    pub arguments: RangeInclusive<usize>,
    pub allowed: &'static [Allowed],
    pub handling: Handling,
    /// A small number that no other command has.
    pub index: usize,
}

const fn row(
    name: &'static str,
    arguments: RangeInclusive<usize>,
    allowed: &'static [Allowed],
    handling: Handling,
) -> Command {
    Command { name, arguments, allowed, handling, index: 0 }
}

const MANY: usize = usize::MAX;

const COMMANDS: &[Command] = &[
    row("eval", 2..=MANY, &[InTransaction], Script(ScriptForm { is_by_sha: false, is_read_only: false })),
    row("evalsha", 2..=MANY, &[InTransaction], Script(ScriptForm { is_by_sha: true, is_read_only: false })),
    row("eval_ro", 2..=MANY, &[InTransaction], Script(ScriptForm { is_by_sha: false, is_read_only: true })),
    row("evalsha_ro", 2..=MANY, &[InTransaction], Script(ScriptForm { is_by_sha: true, is_read_only: true })),
    row("memory", 1..=MANY, &[InTransaction], Memory),
    row("command", 0..=MANY, &[InTransaction], Local),
    row("config", 1..=MANY, &[InTransaction], Local),
    row("latency", 1..=MANY, &[InTransaction], Local),
    row("slowlog", 1..=MANY, &[InTransaction], Local),
    row("readonly", 0..=0, &[InTransaction], Local),
    row("readwrite", 0..=0, &[InTransaction], Local),
    row("script", 1..=MANY, &[InTransaction], Local),
    row("ping", 0..=1, &[InTransaction, WhileSubscribed], Local),
    row("echo", 1..=1, &[InTransaction], Local),
    row("time", 0..=0, &[InTransaction], Local),
    row("info", 0..=MANY, &[InTransaction], Local),
    row("client", 1..=MANY, &[InTransaction], Local),
    row("unwatch", 0..=0, &[InTransaction], Local),
    row("multi", 0..=0, &[], Multi),
    row("discard", 0..=0, &[InTransaction], Discard),
    row("exec", 0..=0, &[InTransaction], Exec),
    row("watch", 1..=MANY, &[], Control),
    row("hello", 0..=MANY, &[BeforeLogin], Control),
    row("auth", 1..=2, &[BeforeLogin], Control),
    row("select", 1..=1, &[], Control),
    row("quit", 0..=MANY, &[BeforeLogin, InTransaction, WhileSubscribed], Control),
    row("scan", 1..=MANY, &[], Control),
    row("keys", 1..=1, &[], Control),
    row("dbsize", 0..=0, &[], Control),
    row("flushdb", 0..=MANY, &[], Control),
    row("subscribe", 1..=MANY, &[WhileSubscribed], Subscribe(Channel)),
    row("psubscribe", 1..=MANY, &[WhileSubscribed], Subscribe(Pattern)),
    row("unsubscribe", 0..=MANY, &[WhileSubscribed], Unsubscribe(Channel)),
    row("punsubscribe", 0..=MANY, &[WhileSubscribed], Unsubscribe(Pattern)),
];

/// Looks a command up, ignoring case; `None` if it is unknown.
pub fn find(name: &[u8]) -> Option<Command> {
    if let Some(index) = KEYS_COMMANDS.iter().position(|command| is(name, command.name)) {
        let command = &KEYS_COMMANDS[index];
        return Some(Command {
            index,
            ..row(command.name, command.arguments.clone(), &[InTransaction], Keys(command))
        });
    }
    if let Some(index) = COMMANDS.iter().position(|command| is(name, command.name)) {
        return Some(Command { index: KEYS_COMMANDS.len() + index, ..COMMANDS[index].clone() });
    }
    let index = KEY_COMMANDS.iter().position(|command| is(name, command.name) && !command.has(Flag::Internal))?;
    let command = &KEY_COMMANDS[index];
    // A `KeyCommand` counts only the arguments after the key, whereas a `Command` counts the key too.
    let with_key = command.arguments.start() + 1..=command.arguments.end().saturating_add(1);
    let index = KEYS_COMMANDS.len() + COMMANDS.len() + index;
    Some(Command { index, ..row(command.name, with_key, &[InTransaction], Key(command)) })
}

/// All commands that clients can call, without duplicates.
pub fn all() -> impl Iterator<Item = Command> {
    let names = KEYS_COMMANDS.iter().map(|command| command.name).chain(COMMANDS.iter().map(|command| command.name));
    let names = names.chain(KEY_COMMANDS.iter().map(|command| command.name));
    // Names such as `del` are in two tables: keep only the row that `find` returns.
    names.enumerate().filter_map(|(index, name)| find(name.as_bytes()).filter(|command| command.index == index))
}

/// Redis's error for an unknown command, which quotes the first few arguments.
pub fn unknown(words: &[Bytes]) -> Failure {
    let arguments: String = words[1..].iter().take(8).map(|word| format!("'{}' ", printable(word))).collect();
    format!("ERR unknown command '{}', with args beginning with: {arguments}", printable(&words[0])).into()
}

#[cfg(test)]
mod tests {
    use cartwheel_redis::Effect;

    use super::*;

    fn kind_of(command: &Command) -> &'static str {
        match command.handling {
            Key(command) if command.effect == Effect::Read => "read one key",
            Key(command) if command.effect == Effect::Overwrite => "overwrite one key",
            Key(_) => "read and write one key",
            Keys(command) if command.is_joint() => "several keys, only in a transaction",
            Keys(_) => "several keys",
            Script(_) | Memory | Local | Multi | Discard | Exec => "connection, server, transactions, scripts",
            Control | Subscribe(_) | Unsubscribe(_) => "not within `MULTI`",
        }
    }

    #[test]
    fn the_document_has_the_table_of_commands() {
        let mut table = String::new();
        for example in ["get", "set", "incr", "mget", "rename", "ping", "scan"] {
            let kind = kind_of(&find(example.as_bytes()).unwrap());
            let mut names =
                Vec::from_iter(all().filter(|command| kind_of(command) == kind).map(|command| command.name));
            names.sort_unstable();
            table += &format!("| {kind} | `{}` |\n", names.join("` `").to_uppercase());
        }
        assert!(include_str!("../../docs/using/REDIS.md").contains(&table), "docs/using/REDIS.md needs:\n{table}");
    }
}
