//! The table `redis` of scripts.

use bytes::Bytes;
use cartwheel_redis::{Failure, Reply, double_text, run_for_script};
use mlua::{Lua, Result, Table, Value};
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};

use crate::arguments::{Arguments, function, number_of};
use crate::conversion::{line_of, value_of};
use crate::run::{Raised, Run, Stop, check_len, spend};

/// The Redis version that a node reports, as Valkey does. Client libraries decide by it which commands to use.
pub const REDIS_VERSION: &str = "7.2.4";

const NUMBERS: [(&str, i64); 10] = [
    ("REDIS_VERSION_NUM", 0x07_02_04),
    ("LOG_DEBUG", 0),
    ("LOG_VERBOSE", 1),
    ("LOG_NOTICE", 2),
    ("LOG_WARNING", 3),
    ("REPL_NONE", 0),
    ("REPL_AOF", 1),
    ("REPL_REPLICA", 2),
    ("REPL_SLAVE", 2),
    ("REPL_ALL", 3),
];

pub fn add(lua: &Lua, native: &Table) -> Result<()> {
    let redis = lua.create_table_from(NUMBERS)?;
    redis.raw_set("REDIS_VERSION", REDIS_VERSION)?;
    redis.raw_set("call", function(lua, call)?)?;
    redis.raw_set("pcall", function(lua, |arguments| value_of(arguments.lua, command(&arguments)?))?)?;
    redis.raw_set("sha1hex", function(lua, sha1hex)?)?;
    redis.raw_set("status_reply", function(lua, |arguments| reply_table(&arguments, "ok"))?)?;
    redis.raw_set("error_reply", function(lua, |arguments| reply_table(&arguments, "err"))?)?;
    redis.raw_set("log", function(lua, log)?)?;
    redis.raw_set("setresp", function(lua, setresp)?)?;
    // A script's effects are always replicated.
    redis.raw_set("replicate_commands", function(lua, |_| Ok(true))?)?;
    redis.raw_set("set_repl", function(lua, |_| Ok(()))?)?;
    native.raw_set("redis", redis)
}

/// The name of a script.
pub fn sha1_hex(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(40);
    for byte in digest(&SHA1_FOR_LEGACY_USE_ONLY, bytes).as_ref() {
        text.extend([byte >> 4, byte & 15].map(|digit| char::from(b"0123456789abcdef"[usize::from(digit)])));
    }
    text
}

fn refused<T>(text: &str) -> Result<T> {
    Err(Raised::Reply(format!("ERR {text}")).into())
}

fn call(arguments: Arguments<'_>) -> Result<Value> {
    match command(&arguments)? {
        Reply::Error(Failure(text)) => Err(Raised::Reply(text.into_owned()).into()),
        reply => value_of(arguments.lua, reply),
    }
}

fn command(Arguments { lua, values }: &Arguments<'_>) -> Result<Reply> {
    let mut words = Vec::with_capacity(values.len());
    let mut len = 0;
    for value in values {
        let word = match (value, number_of(value)) {
            (Value::String(text), _) => Bytes::copy_from_slice(&text.as_bytes()),
            // Adding zero turns -0 into 0.
            (_, Some(number)) => double_text(number + 0.0).into(),
            _ => return Ok(Reply::Error("ERR Command arguments must be strings or integers".into())),
        };
        len += word.len();
        // Checked for each word: one string may be passed many times, and its copies are outside Lua's heap.
        check_len(lua, len)?;
        words.push(word);
    }
    let mut run = Run::of(lua)?;
    let is_read_only = run.is_read_only;
    let reply = run_for_script(&mut run.keys, words, is_read_only);
    if run.keys.excess.is_some() {
        return Err(run.stop(Stop::ExcessKey));
    }
    // `spend` borrows the run too.
    drop(run);
    spend(lua, values.len())?;
    Ok(reply)
}

fn sha1hex(arguments: Arguments<'_>) -> Result<String> {
    if arguments.values.len() != 1 {
        return refused("wrong number of arguments");
    }
    let text = arguments.lua.coerce_string(arguments.get(0))?;
    Ok(text.map_or_else(|| sha1_hex(b""), |text| sha1_hex(&text.as_bytes())))
}

fn reply_table(arguments: &Arguments<'_>, field: &str) -> Result<Table> {
    let (Value::String(text), 1) = (arguments.get(0), arguments.values.len()) else {
        return arguments.lua.create_table_from([("err", "ERR wrong number or type of arguments")]);
    };
    let mut text = line_of(&text);
    if field == "err" {
        let plain = text.strip_prefix('-').unwrap_or(&text).trim_end_matches(['\r', '\n']);
        text = if plain.contains(' ') { plain.to_owned() } else { format!("ERR {plain}") };
    }
    arguments.lua.create_table_from([(field, text)])
}

/// Checks its arguments, and logs nothing: a script may run several times for one call.
fn log(arguments: Arguments<'_>) -> Result<()> {
    if arguments.values.len() < 2 {
        return refused("server.log() requires two arguments or more.");
    }
    match arguments.integer(0) {
        Ok(0..=3) => Ok(()),
        Ok(_) => refused("Invalid log level."),
        Err(_) => refused("First argument must be a number (log level)."),
    }
}

fn setresp(arguments: Arguments<'_>) -> Result<()> {
    match arguments.integer(0) {
        Ok(2) => Ok(()),
        Ok(3) => refused("scripts get the replies of RESP2 only."),
        _ => refused("RESP version must be 2 or 3."),
    }
}
