//! `cjson.encode`, with the defaults and the errors of Lua CJSON 2.1.

use mlua::{Error, Lua, LuaString, MultiValue, Result, Table, Value};

use crate::arguments::{Arguments, number_of, type_name};
use crate::run::{check_len, failure, spend};

/// The most nested arrays and objects, each with frames on the thread's stack.
pub const DEPTH_MAX: usize = 100;

/// The bytes of a string between two checks of the limits.
pub const UNCHECKED_LEN: usize = 1024;

pub fn encode(lua: &Lua, values: MultiValue) -> Result<LuaString> {
    let arguments = Arguments { lua, values };
    if arguments.values.len() != 1 {
        return Err(arguments.bad(0, "expected 1 argument"));
    }
    let mut encoder = Encoder { lua, out: Vec::new() };
    encoder.value(&arguments.get(0), 0)?;
    lua.create_string(encoder.out)
}

struct Encoder<'a> {
    lua: &'a Lua,
    out: Vec<u8>,
}

impl Encoder<'_> {
    fn refusal(&self, value: &Value, cause: &str) -> Error {
        failure(self.lua, format!("Cannot serialise {}: {cause}", type_name(value)))
    }

    fn value(&mut self, value: &Value, depth: usize) -> Result<()> {
        spend(self.lua, 1)?;
        match value {
            Value::String(text) => self.string(&text.as_bytes())?,
            Value::Integer(_) | Value::Number(_) => self.number(value)?,
            Value::Boolean(is_true) => self.out.extend_from_slice(if *is_true { b"true" } else { b"false" }),
            Value::Table(_) if depth == DEPTH_MAX => {
                return Err(failure(self.lua, format!("Cannot serialise, excessive nesting ({})", depth + 1)));
            }
            Value::Table(table) => match self.array_len(table)? {
                0 => self.object(table, depth + 1)?,
                len => self.array(table, len, depth + 1)?,
            },
            _ if value.is_nil() || value.is_null() => self.out.extend_from_slice(b"null"),
            _ => return Err(self.refusal(value, "type not supported")),
        }
        check_len(self.lua, self.out.len())
    }

    fn number(&mut self, value: &Value) -> Result<()> {
        if !number_of(value).is_some_and(f64::is_finite) {
            return Err(self.refusal(value, "must not be NaN or Inf"));
        }
        if let Some(text) = self.lua.coerce_string(value.clone())? {
            self.out.extend_from_slice(&text.as_bytes());
        }
        Ok(())
    }

    fn string(&mut self, text: &[u8]) -> Result<()> {
        self.out.push(b'"');
        for (index, byte) in (1..).zip(text) {
            if index % UNCHECKED_LEN == 0 {
                spend(self.lua, 1)?;
                check_len(self.lua, self.out.len())?;
            }
            match byte {
                b'"' | b'\\' | b'/' => self.out.extend([b'\\', *byte]),
                8 | 9 | 10 | 12 | 13 => self.out.extend([b'\\', b"btn fr"[usize::from(byte - 8)]]),
                0..32 | 127 => self.out.extend_from_slice(format!("\\u{byte:04x}").as_bytes()),
                _ => self.out.push(*byte),
            }
        }
        self.out.push(b'"');
        Ok(())
    }

    /// The greatest key of a table whose keys all are positive whole numbers; otherwise 0.
    fn array_len(&self, table: &Table) -> Result<i64> {
        let (mut greatest, mut count) = (0, 0);
        for pair in table.pairs::<Value, Value>() {
            spend(self.lua, 1)?;
            let Value::Integer(index @ 1..) = pair?.0 else {
                return Ok(0);
            };
            greatest = greatest.max(index);
            count += 1;
        }
        if greatest > 10 && greatest > 2 * count {
            return Err(failure(self.lua, "Cannot serialise table: excessively sparse array"));
        }
        Ok(greatest)
    }

    fn array(&mut self, table: &Table, len: i64, depth: usize) -> Result<()> {
        for index in 1..=len {
            self.out.push(if index == 1 { b'[' } else { b',' });
            self.value(&table.raw_get(index)?, depth)?;
        }
        self.out.push(b']');
        Ok(())
    }

    fn object(&mut self, table: &Table, depth: usize) -> Result<()> {
        self.out.push(b'{');
        for (index, pair) in table.pairs::<Value, Value>().enumerate() {
            let (name, value) = pair?;
            if index > 0 {
                self.out.push(b',');
            }
            match &name {
                Value::String(name) => self.string(&name.as_bytes())?,
                Value::Integer(_) | Value::Number(_) => {
                    self.out.push(b'"');
                    self.number(&name)?;
                    self.out.push(b'"');
                }
                _ => return Err(self.refusal(&name, "table key must be a number or string")),
            }
            self.out.push(b':');
            self.value(&value, depth)?;
        }
        self.out.push(b'}');
        Ok(())
    }
}
