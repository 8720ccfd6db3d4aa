//! The table of the commands on several keys, and the commands that a script may call.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use bytes::Bytes;

use crate::arguments::{integer, is};
use crate::combinations::Operator::{Difference, Intersection, Union};
use crate::combinations::{self, Output};
use crate::keys::Keys;
use crate::lists::End::{self, Left, Right};
use crate::moves;
use crate::reply::{Failure, Outcome, Reply};
use crate::shape::{Calls, Shape};
use crate::table::{Call, Effect, Flag, KeyCommand};
use Plan::{Joint, Split};
use cartwheel::time::WallTime;

#[derive(Debug)]
pub struct KeysCommand {
    /// In lower case.
    pub name: &'static str,
    /// The number of words after the name.
    pub arguments: RangeInclusive<usize>,
    pub writes: bool,
    plan: Plan,
}

#[derive(Clone, Copy, Debug)]
enum Plan {
    /// The function adds one call for each key.
    Split(fn(&[Bytes], &mut Calls) -> Result<Shape, Failure>),
    /// The function needs its keys together, and changes nothing if it fails.
    Joint(fn(&mut Keys, &[Bytes]) -> Outcome),
}

const fn reads(name: &'static str, arguments: RangeInclusive<usize>, plan: Plan) -> KeysCommand {
    KeysCommand { name, arguments, writes: false, plan }
}

const fn writes(name: &'static str, arguments: RangeInclusive<usize>, plan: Plan) -> KeysCommand {
    KeysCommand { name, arguments, writes: true, plan }
}

const MANY: usize = usize::MAX;

pub static KEYS_COMMANDS: &[KeysCommand] = &[
    writes("del", 1..=MANY, Split(|keys, calls| each("del", keys, calls).map(Shape::Sum))),
    writes("unlink", 1..=MANY, Split(|keys, calls| each("del", keys, calls).map(Shape::Sum))),
    reads("exists", 1..=MANY, Split(|keys, calls| each("exists", keys, calls).map(Shape::Sum))),
    reads("touch", 1..=MANY, Split(|keys, calls| each("exists", keys, calls).map(Shape::Sum))),
    reads("mget", 1..=MANY, Split(|keys, calls| each("mget", keys, calls).map(Shape::Array))),
    writes("mset", 2..=MANY, Split(|pairs, calls| set_each("mset", "set", pairs, &[], calls))),
    writes("msetnx", 2..=MANY, Split(|pairs, calls| set_each("msetnx", "set", pairs, &["nx".into()], calls))),
    writes("msetex", 3..=MANY, Split(msetex)),
    writes("rename", 2..=2, Joint(|keys, with| moves::rename(keys, with).map(|()| Reply::Ok))),
    writes("renamenx", 2..=2, Joint(moves::renamenx)),
    writes("copy", 2..=MANY, Joint(moves::copy)),
    writes("smove", 3..=3, Joint(moves::smove)),
    writes("lmove", 4..=4, Joint(|keys, with| moves::lmove(keys, with, End::parse(&with[2])?, End::parse(&with[3])?))),
    writes("rpoplpush", 2..=2, Joint(|keys, with| moves::lmove(keys, with, Right, Left))),
    writes("lmpop", 3..=MANY, Joint(moves::lmpop)),
    writes("zmpop", 3..=MANY, Joint(moves::zmpop)),
    writes("zrangestore", 4..=MANY, Joint(moves::zrangestore)),
    reads("sunion", 1..=MANY, Joint(|keys, with| combinations::sets(keys, with, Union))),
    reads("sinter", 1..=MANY, Joint(|keys, with| combinations::sets(keys, with, Intersection))),
    reads("sdiff", 1..=MANY, Joint(|keys, with| combinations::sets(keys, with, Difference))),
    reads("sintercard", 2..=MANY, Joint(combinations::sintercard)),
    writes("sunionstore", 2..=MANY, Joint(|keys, with| combinations::store_sets(keys, with, Union))),
    writes("sinterstore", 2..=MANY, Joint(|keys, with| combinations::store_sets(keys, with, Intersection))),
    writes("sdiffstore", 2..=MANY, Joint(|keys, with| combinations::store_sets(keys, with, Difference))),
    reads("zunion", 2..=MANY, Joint(|keys, with| combinations::sorted_sets(keys, with, Union, Output::Members))),
    reads("zinter", 2..=MANY, Joint(|keys, with| combinations::sorted_sets(keys, with, Intersection, Output::Members))),
    reads("zdiff", 2..=MANY, Joint(|keys, with| combinations::sorted_sets(keys, with, Difference, Output::Members))),
    reads(
        "zintercard",
        2..=MANY,
        Joint(|keys, with| combinations::sorted_sets(keys, with, Intersection, Output::Count)),
    ),
    writes("zunionstore", 3..=MANY, Joint(|keys, with| combinations::store_sorted_sets(keys, with, Union))),
    writes("zinterstore", 3..=MANY, Joint(|keys, with| combinations::store_sorted_sets(keys, with, Intersection))),
    writes("zdiffstore", 3..=MANY, Joint(|keys, with| combinations::store_sorted_sets(keys, with, Difference))),
];

impl KeysCommand {
    pub fn named(name: &[u8]) -> Option<&'static Self> {
        KEYS_COMMANDS.iter().find(|command| is(name, command.name))
    }

    /// Whether the command can't run key by key.
    pub fn is_joint(&self) -> bool {
        matches!(self.plan, Joint(_))
    }

    /// Adds the calls of the command, whose number of arguments is valid. A failure adds none.
    pub fn plan(&self, arguments: &[Bytes], calls: &mut Calls) -> Result<Shape, Failure> {
        match self.plan {
            Split(split) => split(arguments, calls),
            Joint(run) => Ok(Shape::Joint { run, arguments: arguments.to_vec(), writes: self.writes }),
        }
    }
}

/// Adds one call of the command `name` for each key. Returns the number of calls.
fn each(name: &str, keys: &[Bytes], calls: &mut Calls) -> Result<usize, Failure> {
    let call = Call::new(name, Vec::new())?;
    calls.extend(keys.iter().map(|key| (key.clone(), call.clone())));
    Ok(keys.len())
}

/// Splits a `command` into one call of `setter` per key: `MSET a 1 b 2` becomes `SET a 1` and `SET b 2`. Keys and values
/// alternate in `pairs`, and every call gets the `options`.
fn set_each(
    command: &str,
    setter: &str,
    pairs: &[Bytes],
    options: &[Bytes],
    calls: &mut Calls,
) -> Result<Shape, Failure> {
    let (pairs, []) = pairs.as_chunks::<2>() else {
        return Err(Failure::arity(command));
    };
    // The last value of a key wins.
    let values = BTreeMap::from_iter(pairs.iter().map(|[key, value]| (key, value)));
    let count = values.len();
    for (key, value) in values {
        let arguments = std::iter::once(value).chain(options).cloned().collect();
        calls.push((key.clone(), Call::new(setter, arguments)?));
    }
    if count > 1 && options.iter().any(|option| is(option, "nx") || is(option, "xx")) {
        return Ok(Shape::AllOrNone(count));
    }
    Ok(if command == "mset" { Shape::Ok(count) } else { Shape::AllSet(count) })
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
    set_each("msetex", "msetex", pairs, options, calls)
}

/// The reply to `TIME`.
pub fn time_reply(WallTime(ms): WallTime) -> Reply {
    Reply::Array(vec![Reply::text((ms / 1000).to_string()), Reply::text((ms % 1000 * 1000).to_string())])
}

/// The commands that Redis does not allow in scripts either.
const NOT_IN_SCRIPTS: &str = "auth client config discard eval eval_ro evalsha evalsha_ro exec hello multi psubscribe \
    punsubscribe quit script subscribe unsubscribe unwatch watch";

/// The commands of the port that Redis allows in scripts, but that concern no key.
const NOT_FOR_OUR_SCRIPTS: &str = "dbsize flushdb info keys memory scan select";

/// Runs a command that a script has called. `words` are its name and its arguments.
pub fn run_for_script(keys: &mut Keys, mut words: Vec<Bytes>, is_read_only: bool) -> Reply {
    const WRONG_ARITY: &str = "ERR Wrong number of args calling command from script";
    const READ_ONLY: &str = "ERR Write commands are not allowed from read-only scripts.";
    let refused = |text: &'static str| Reply::Error(text.into());
    let Some((name, arguments)) = words.split_first() else {
        return refused("ERR Please specify at least one argument for this call");
    };
    if let Some(command) = KeysCommand::named(name) {
        if !command.arguments.contains(&arguments.len()) {
            return refused(WRONG_ARITY);
        }
        if is_read_only && command.writes {
            return refused(READ_ONLY);
        }
        let mut calls = Vec::new();
        return command
            .plan(arguments, &mut calls)
            .map_or_else(Reply::Error, |shape| shape.run(&mut calls.iter(), keys));
    }
    let Some(command) = KeyCommand::named(name).filter(|command| !command.has(Flag::Internal)) else {
        return match (&name.to_ascii_lowercase()[..], arguments) {
            (b"time", []) => {
                keys.has_read_time = true;
                time_reply(keys.environment.now)
            }
            (b"ping", []) => Reply::Status("PONG".into()),
            (b"ping" | b"echo", [text]) => Reply::Bulk(text.clone()),
            (b"time" | b"ping" | b"echo", _) => refused(WRONG_ARITY),
            _ if NOT_IN_SCRIPTS.split(' ').any(|other| is(name, other)) => {
                refused("ERR This Valkey command is not allowed from script")
            }
            _ => {
                keys.refused_command.get_or_insert_with(|| name.clone());
                match NOT_FOR_OUR_SCRIPTS.split(' ').find(|other| is(name, other)) {
                    Some(known) => {
                        Reply::Error(format!("ERR '{known}' can't be called from a script in Cartwheel").into())
                    }
                    None => refused("ERR Unknown command called from script"),
                }
            }
        };
    };
    let Some(key) = arguments.first().cloned() else {
        return refused(WRONG_ARITY);
    };
    words.drain(..2);
    match command.call(words) {
        None => refused(WRONG_ARITY),
        Some(_) if is_read_only && command.effect != Effect::Read => refused(READ_ONLY),
        Some(call) => keys.call(&key, &call),
    }
}
