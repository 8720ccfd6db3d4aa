//! The table of commands, and the calls of those on keys. `src/redis/table.rs` has the commands on one key.

use std::ops::RangeInclusive;

use bytes::Bytes;
use cartwheel::redis::{Call, Failure, KeyCommand, integer, is, printable};

use crate::batch::Shape;
use Handling::{Control, Keys, Local};

type Calls = Vec<(Bytes, Call)>;

#[derive(Clone, Copy)]
pub enum Handling {
    Key(&'static KeyCommand),
    /// Adds the command's calls to a batch.
    Keys(fn(&[Bytes], &mut Calls) -> Result<Shape, Failure>),
    /// The session needs no other node for the reply, or for the call of a script.
    Local,
    /// The command waits for all earlier ones, and can't be queued in a transaction.
    Control,
}

const MANY: usize = usize::MAX;

/// Each command with the number of its arguments.
const COMMANDS: &[(&str, RangeInclusive<usize>, Handling)] = &[
    ("del", 1..=MANY, Keys(|keys, calls| each("del", keys, calls).map(Shape::Sum))),
    ("unlink", 1..=MANY, Keys(|keys, calls| each("del", keys, calls).map(Shape::Sum))),
    ("exists", 1..=MANY, Keys(|keys, calls| each("exists", keys, calls).map(Shape::Sum))),
    ("touch", 1..=MANY, Keys(|keys, calls| each("exists", keys, calls).map(Shape::Sum))),
    ("mget", 1..=MANY, Keys(|keys, calls| each("mget", keys, calls).map(Shape::Array))),
    ("mset", 2..=MANY, Keys(|pairs, calls| set_each("mset", pairs, &[], calls).map(Shape::Ok))),
    ("msetnx", 2..=MANY, Keys(|pairs, calls| set_each("msetnx", pairs, &["nx".into()], calls).map(Shape::AllSet))),
    ("msetex", 3..=MANY, Keys(msetex)),
    ("eval", 2..=MANY, Local),
    ("evalsha", 2..=MANY, Local),
    ("script", 1..=MANY, Local),
    ("ping", 0..=1, Local),
    ("echo", 1..=1, Local),
    ("time", 0..=0, Local),
    ("info", 0..=MANY, Local),
    ("client", 1..=MANY, Local),
    ("unwatch", 0..=0, Local),
    ("multi", 0..=0, Local),
    ("discard", 0..=0, Local),
    ("exec", 0..=0, Local),
    ("watch", 1..=MANY, Control),
    ("hello", 0..=MANY, Control),
    ("auth", 1..=2, Control),
    ("select", 1..=1, Control),
    ("quit", 0..=MANY, Control),
    ("scan", 1..=MANY, Control),
    ("keys", 1..=1, Control),
    ("dbsize", 0..=0, Control),
    ("flushdb", 0..=MANY, Control),
    ("subscribe", 1..=MANY, Control),
    ("psubscribe", 1..=MANY, Control),
    ("unsubscribe", 0..=MANY, Control),
    ("punsubscribe", 0..=MANY, Control),
];

/// The name and handling of a command; `None` if it is unknown.
pub fn find(words: &[Bytes]) -> Option<Result<(&'static str, Handling), Failure>> {
    let (name, fits, handling) = match COMMANDS.iter().find(|(name, ..)| is(&words[0], name)) {
        Some((name, arguments, handling)) => (*name, arguments.contains(&(words.len() - 1)), *handling),
        None => {
            let command = KeyCommand::named(&words[0]).filter(|command| !command.name.contains(':'))?;
            (command.name, words.len() > 1 && command.arguments.contains(&(words.len() - 2)), Handling::Key(command))
        }
    };
    Some(if fits { Ok((name, handling)) } else { Err(Failure::arity(name)) })
}

pub fn unknown(words: &[Bytes]) -> Failure {
    let arguments: String = words[1..].iter().take(8).map(|word| format!("'{}' ", printable(word))).collect();
    format!("ERR unknown command '{}', with args beginning with: {arguments}", printable(&words[0])).into()
}

pub fn call(name: &str, arguments: Vec<Bytes>) -> Result<Call, Failure> {
    KeyCommand::named(name.as_bytes()).and_then(|command| command.call(arguments)).ok_or_else(|| Failure::arity(name))
}

fn each(name: &str, keys: &[Bytes], calls: &mut Calls) -> Result<usize, Failure> {
    let call = call(name, Vec::new())?;
    calls.extend(keys.iter().map(|key| (key.clone(), call.clone())));
    Ok(keys.len())
}

fn set_each(command: &str, pairs: &[Bytes], options: &[Bytes], calls: &mut Calls) -> Result<usize, Failure> {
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
        pairs = &pairs[pairs.len() - 1..];
    }
    let name = if command == "msetex" { command } else { "set" };
    for [key, value] in pairs {
        calls.push((key.clone(), call(name, [value].into_iter().chain(options).cloned().collect())?));
    }
    Ok(pairs.len())
}

fn msetex(arguments: &[Bytes], calls: &mut Calls) -> Result<Shape, Failure> {
    let count = integer(&arguments[0]).ok().filter(|count| (1..=i32::MAX.into()).contains(count));
    let count = count.ok_or("ERR invalid numkeys value or out of range")? as usize;
    let (pairs, options) = arguments[1..].split_at_checked(2 * count).ok_or(Failure::SYNTAX)?;
    let is_only_for_set = |option: &Bytes| ["get", "ifeq", "ifne", "ifdeq", "ifdne"].iter().any(|own| is(option, own));
    if options.len() > 6 || options.iter().any(|option| option.len() > 32 || is_only_for_set(option)) {
        return Err(Failure::SYNTAX);
    }
    set_each("msetex", pairs, options, calls).map(Shape::AllSet)
}

#[cfg(test)]
mod tests {
    use cartwheel::redis::{Effect, KEY_COMMANDS};

    use super::*;

    #[test]
    fn the_document_has_the_table_of_commands() {
        let of_keys = KEY_COMMANDS
            .iter()
            .filter(|own| !own.name.contains(':') && COMMANDS.iter().all(|other| other.0 != own.name));
        let with = |effect| of_keys.clone().filter(|own| own.effect == effect).map(|own| own.name).collect::<Vec<_>>();
        let others = |is_wanted: fn(&Handling) -> bool| {
            COMMANDS.iter().filter(|own| is_wanted(&own.2)).map(|own| own.0).collect()
        };
        let rows = [
            ("read one key", with(Effect::Read)),
            ("overwrite one key", with(Effect::Overwrite)),
            ("read and write one key", with(Effect::Update)),
            ("several keys, as a batch", others(|own| matches!(own, Keys(_)))),
            ("connection, transactions, scripts", others(|own| matches!(own, Local))),
            ("not within `MULTI`", others(|own| matches!(own, Control))),
        ];
        let table = rows.map(|(kind, mut names)| {
            names.sort_unstable();
            format!("| {kind} | `{}` |\n", names.join("` `").to_uppercase())
        });
        assert!(include_str!("../docs/REDIS.md").contains(&table.concat()), "docs/REDIS.md needs:\n{}", table.concat());
    }
}
