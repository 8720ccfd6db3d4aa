//! The table of commands, and how multi-key commands become calls. `src/redis/table.rs` has the commands on one key.
//!
//! A *call* is the part of a command that concerns one key: `MGET a b` has two calls. A command's *shape* says how to
//! combine the replies of its calls.

use std::ops::RangeInclusive;

use bytes::Bytes;
use cartwheel::redis::{Call, Failure, Flag, KeyCommand, integer, is, printable};

use crate::batch::Shape;
use crate::notifications::Matching::{self, Channel, Pattern};
use Allowed::{BeforeLogin, InTransaction, WhileSubscribed};
use Handling::{Control, Discard, Eval, EvalSha, Exec, Keys, Local, Multi, Subscribe, Unsubscribe};

type Calls = Vec<(Bytes, Call)>;

/// How a session executes a command.
#[derive(Clone, Copy)]
pub enum Handling {
    /// One call on one key.
    Key(&'static KeyCommand),
    /// Calls on several keys, which the function adds to the batch.
    Keys(fn(&[Bytes], &mut Calls) -> Result<Shape, Failure>),
    /// `EVAL`: recognizes a Lua script by its text, and runs the equivalent single-key command.
    Eval,
    /// `EVALSHA`: like `Eval`, but recognizes the script by its SHA-1.
    EvalSha,
    /// The session replies without asking another node.
    Local,
    Multi,
    Discard,
    Exec,
    /// The command runs alone, after all earlier commands of its connection.
    Control,
    Subscribe(Matching),
    Unsubscribe(Matching),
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
}

const fn row(
    name: &'static str,
    arguments: RangeInclusive<usize>,
    allowed: &'static [Allowed],
    handling: Handling,
) -> Command {
    Command { name, arguments, allowed, handling }
}

const MANY: usize = usize::MAX;

const COMMANDS: &[Command] = &[
    row("del", 1..=MANY, &[InTransaction], Keys(|keys, calls| each("del", keys, calls).map(Shape::Sum))),
    row("unlink", 1..=MANY, &[InTransaction], Keys(|keys, calls| each("del", keys, calls).map(Shape::Sum))),
    row("exists", 1..=MANY, &[InTransaction], Keys(|keys, calls| each("exists", keys, calls).map(Shape::Sum))),
    row("touch", 1..=MANY, &[InTransaction], Keys(|keys, calls| each("exists", keys, calls).map(Shape::Sum))),
    row("mget", 1..=MANY, &[InTransaction], Keys(|keys, calls| each("mget", keys, calls).map(Shape::Array))),
    row("mset", 2..=MANY, &[InTransaction], Keys(mset)),
    row("msetnx", 2..=MANY, &[InTransaction], Keys(msetnx)),
    row("msetex", 3..=MANY, &[InTransaction], Keys(msetex)),
    row("eval", 2..=MANY, &[InTransaction], Eval),
    row("evalsha", 2..=MANY, &[InTransaction], EvalSha),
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

/// Looks a command up here and among the single-key commands, ignoring case; `None` if it is unknown.
pub fn find(name: &[u8]) -> Option<Command> {
    if let Some(command) = COMMANDS.iter().find(|command| is(name, command.name)) {
        return Some(command.clone());
    }
    let command = KeyCommand::named(name)?;
    // Cartwheel runs no Lua: `EVAL` and `EVALSHA` map each known script to an internal command, such as `script:renew`.
    // Clients can't call these commands by name.
    if command.has(Flag::Script) {
        return None;
    }
    // A `KeyCommand` counts only the arguments after the key, whereas a `Command` counts the key too.
    let with_key = command.arguments.start() + 1..=command.arguments.end().saturating_add(1);
    Some(row(command.name, with_key, &[InTransaction], Handling::Key(command)))
}

/// Redis's error for an unknown command, which quotes the first few arguments.
pub fn unknown(words: &[Bytes]) -> Failure {
    let arguments: String = words[1..].iter().take(8).map(|word| format!("'{}' ", printable(word))).collect();
    format!("ERR unknown command '{}', with args beginning with: {arguments}", printable(&words[0])).into()
}

/// A call of the single-key command `name`, with the arguments after the key.
pub fn call(name: &str, arguments: Vec<Bytes>) -> Result<Call, Failure> {
    KeyCommand::named(name.as_bytes()).and_then(|command| command.call(arguments)).ok_or_else(|| Failure::arity(name))
}

/// Translates `EVAL` or `EVALSHA` of a known Lua script into a key and a call of the equivalent command `name`.
/// `arguments` are the words after the script: `numkeys key [argument …]`.
pub fn script_call(name: &str, arguments: &[Bytes]) -> Result<(Bytes, Call), Failure> {
    let key_count = integer(&arguments[0])?;
    match &arguments[1..] {
        [key, rest @ ..] if key_count == 1 => Ok((key.clone(), call(name, rest.to_vec())?)),
        _ => Err("CROSSSLOT a script takes exactly one key".into()),
    }
}

/// Adds one call of the command `name` for each key. Returns the number of calls.
fn each(name: &str, keys: &[Bytes], calls: &mut Calls) -> Result<usize, Failure> {
    let call = call(name, Vec::new())?;
    calls.extend(keys.iter().map(|key| (key.clone(), call.clone())));
    Ok(keys.len())
}

/// Splits a multi-key `command` into one call of `setter` per key: `MSET a 1 b 2` becomes `SET a 1` and `SET b 2`.
/// Keys and values alternate in `pairs`, and every call gets the `options`. Returns the number of calls.
///
/// Fails for `NX` or `XX` with different keys, since a condition can be checked atomically on only one key.
fn set_each(
    command: &str,
    setter: &str,
    pairs: &[Bytes],
    options: &[Bytes],
    calls: &mut Calls,
) -> Result<usize, Failure> {
    let (mut pairs, []) = pairs.as_chunks::<2>() else {
        return Err(Failure::arity(command));
    };
    if options.iter().any(|option| is(option, "nx") || is(option, "xx")) {
        if pairs.iter().any(|[key, _]| *key != pairs[0][0]) {
            return Err(format!(
                "CROSSSLOT '{command}' can't check a condition on several keys: atomicity is for one key"
            )
            .into());
        }
        // All pairs have the same key, and the last value wins.
        pairs = &pairs[pairs.len() - 1..];
    }
    for [key, value] in pairs {
        let arguments = std::iter::once(value).chain(options).cloned().collect();
        calls.push((key.clone(), call(setter, arguments)?));
    }
    Ok(pairs.len())
}

fn mset(pairs: &[Bytes], calls: &mut Calls) -> Result<Shape, Failure> {
    set_each("mset", "set", pairs, &[], calls).map(Shape::Ok)
}

fn msetnx(pairs: &[Bytes], calls: &mut Calls) -> Result<Shape, Failure> {
    set_each("msetnx", "set", pairs, &["nx".into()], calls).map(Shape::AllSet)
}

/// `MSETEX numkeys key value [key value …] [option …]`
fn msetex(arguments: &[Bytes], calls: &mut Calls) -> Result<Shape, Failure> {
    let count = match integer(&arguments[0]) {
        Ok(count) if (1..=i32::MAX.into()).contains(&count) => count as usize,
        _ => return Err("ERR invalid numkeys value or out of range".into()),
    };
    let (pairs, options) = arguments[1..].split_at_checked(2 * count).ok_or(Failure::SYNTAX)?;
    let is_only_for_set =
        |option: &Bytes| ["get", "ifeq", "ifne", "ifdeq", "ifdne"].iter().any(|name| is(option, name));
    // The options are copied into the call for each key, so unbounded options could multiply the command's size.
    let options_max = 6;
    let option_len_max = 32;
    let is_invalid = |option: &Bytes| option.len() > option_len_max || is_only_for_set(option);
    if options.len() > options_max || options.iter().any(is_invalid) {
        return Err(Failure::SYNTAX);
    }
    set_each("msetex", "msetex", pairs, options, calls).map(Shape::AllSet)
}

#[cfg(test)]
mod tests {
    use cartwheel::redis::{Effect, KEY_COMMANDS};

    use super::*;

    #[test]
    fn the_document_has_the_table_of_commands() {
        let of_keys = KEY_COMMANDS
            .iter()
            .filter(|command| !command.has(Flag::Script) && COMMANDS.iter().all(|other| other.name != command.name));
        let with = |effect| {
            of_keys.clone().filter(|command| command.effect == effect).map(|command| command.name).collect::<Vec<_>>()
        };
        let others = |is_wanted: fn(&Handling) -> bool| {
            COMMANDS.iter().filter(|command| is_wanted(&command.handling)).map(|command| command.name).collect()
        };
        let rows = [
            ("read one key", with(Effect::Read)),
            ("overwrite one key", with(Effect::Overwrite)),
            ("read and write one key", with(Effect::Update)),
            ("several keys, as a batch", others(|handling| matches!(handling, Keys(_)))),
            (
                "connection, transactions, scripts",
                others(|handling| matches!(handling, Local | Eval | EvalSha | Multi | Discard | Exec)),
            ),
            ("not within `MULTI`", others(|handling| matches!(handling, Control | Subscribe(_) | Unsubscribe(_)))),
        ];
        let table = rows.map(|(kind, mut names)| {
            names.sort_unstable();
            format!("| {kind} | `{}` |\n", names.join("` `").to_uppercase())
        });
        assert!(include_str!("../docs/REDIS.md").contains(&table.concat()), "docs/REDIS.md needs:\n{}", table.concat());
    }
}
