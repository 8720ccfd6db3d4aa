//! Redis' conversions between replies and Lua values. Scripts see replies as RESP2 has them.

use bytes::Bytes;
use cartwheel_redis::{Failure, Reply, double_text};
use mlua::{Lua, LuaString, Result, Table, Value};

use crate::arguments::{number_of, type_name};
use crate::pattern::before_nul;
use crate::run::{Run, keep, spend};

/// The most nested tables of a reply.
const DEPTH_MAX: usize = 64;

pub fn value_of(lua: &Lua, reply: Reply) -> Result<Value> {
    let field = |name, text: &str| lua.create_table_from([(name, text)]).map(Value::Table);
    match reply {
        Reply::Ok => field("ok", "OK"),
        Reply::Status(text) => field("ok", &text),
        Reply::Error(Failure(text)) => field("err", &text),
        Reply::Integer(number) => Ok(Value::Number(number as f64)),
        Reply::Bulk(bytes) => lua.create_string(bytes).map(Value::String),
        Reply::Double(text) => lua.create_string(text).map(Value::String),
        Reply::Nil | Reply::NilArray => Ok(Value::Boolean(false)),
        Reply::Array(all) | Reply::Set(all) | Reply::Map(all) | Reply::Pairs(all) | Reply::Push(all) => {
            let table = lua.create_table_with_capacity(all.len(), 0)?;
            for (index, reply) in (1..).zip(all) {
                spend(lua, 1)?;
                table.raw_seti(index, value_of(lua, reply)?)?;
            }
            Ok(Value::Table(table))
        }
    }
}

pub fn reply_of(lua: &Lua, value: Value) -> Result<Reply> {
    Converter { lua }.convert(value, 0)
}

/// The reply to a script that has ended with this error.
pub fn failure_of(lua: &Lua, error: Value) -> Result<Failure> {
    let mut text = match &error {
        Value::Table(table) => text_field(table, "err")?.unwrap_or_else(|| "ERR unknown error".to_owned()),
        Value::Boolean(is_true) => format!("ERR {is_true}"),
        _ => match lua.coerce_string(error.clone())? {
            Some(text) => format!("ERR {}", text.to_string_lossy()),
            None => format!("ERR {}", type_name(&error)),
        },
    };
    // An error raised inside `sandbox.lua` has the sandbox's line number: replace it with the script's.
    let line = Run::of(lua)?.line;
    if let Some((_, message)) = text.strip_prefix("ERR sandbox:").and_then(|rest| rest.split_once(' ')) {
        text = match line {
            Some(line) if !message.starts_with("attempt to compare") => format!("ERR user_script:{line}: {message}"),
            _ => format!("ERR {message}"),
        };
    }
    if let Some(line) = line {
        // The text of Valkey 9.1, which the differential test requires. Valkey 9.0 also names the script's SHA-1.
        text = format!("{text} script: on @user_script:{line}.");
    }
    keep(lua, text.len())?;
    Ok(text.into())
}

fn text_field(table: &Table, name: &str) -> Result<Option<String>> {
    Ok(table.raw_get::<Value>(name)?.as_string().map(line_of))
}

/// The text of a status or an error, which ends at a NUL as in Redis.
pub fn line_of(text: &LuaString) -> String {
    String::from_utf8_lossy(before_nul(&text.as_bytes())).into_owned()
}

struct Converter<'a> {
    lua: &'a Lua,
}

impl Converter<'_> {
    fn convert(&self, value: Value, depth: usize) -> Result<Reply> {
        let reply = match value {
            Value::String(text) => Reply::Bulk(Bytes::copy_from_slice(&text.as_bytes())),
            Value::Boolean(true) => Reply::Integer(1),
            Value::Integer(number) => Reply::Integer(number),
            // Redis casts as x86 does.
            Value::Number(number) if number.abs() < i64::MAX as f64 => Reply::Integer(number as i64),
            Value::Number(_) => Reply::Integer(i64::MIN),
            // A table may contain itself.
            Value::Table(_) if depth == DEPTH_MAX => Reply::Error("ERR reached lua stack limit".into()),
            Value::Table(table) => match leaf_of(&table)? {
                Some(leaf) => leaf,
                None => {
                    self.count(&Reply::Nil)?;
                    return self.collection(&table, depth + 1);
                }
            },
            _ => Reply::Nil,
        };
        self.count(&reply)?;
        Ok(reply)
    }

    /// Charges a reply to the budget: a table that occurs many times can make a reply far larger than Lua's heap.
    fn count(&self, reply: &Reply) -> Result<()> {
        keep(self.lua, reply.size())?;
        spend(self.lua, 1)
    }

    fn collection(&self, table: &Table, depth: usize) -> Result<Reply> {
        let mut all = Vec::new();
        if let Value::Table(map) = table.raw_get("map")? {
            map.for_each(|name, value| {
                all.extend([self.convert(name, depth)?, self.convert(value, depth)?]);
                Ok(())
            })?;
            return Ok(Reply::Map(all));
        }
        if let Value::Table(set) = table.raw_get("set")? {
            set.for_each(|member, _: Value| {
                all.push(self.convert(member, depth)?);
                Ok(())
            })?;
            return Ok(Reply::Set(all));
        }
        for value in table.sequence_values() {
            all.push(self.convert(value?, depth)?);
        }
        Ok(Reply::Array(all))
    }
}

/// The reply of a table that stands for an error, a status, a float or a text.
fn leaf_of(table: &Table) -> Result<Option<Reply>> {
    if let Some(text) = text_field(table, "err")? {
        return Ok(Some(Reply::Error(text.into())));
    }
    if let Some(text) = text_field(table, "ok")? {
        return Ok(Some(if text == "OK" { Reply::Ok } else { Reply::Status(text.replace(['\r', '\n'], " ").into()) }));
    }
    if let Some(number) = number_of(&table.raw_get("double")?) {
        return Ok(Some(Reply::Double(double_text(number))));
    }
    // Client libraries disagree on RESP3's big numbers, so both of these are sent as bulk strings.
    if let Value::Table(verbatim) = table.raw_get("verbatim_string")? {
        return Ok(text_field(&verbatim, "string")?.map(Reply::text));
    }
    Ok(text_field(table, "big_number")?.map(Reply::text))
}
