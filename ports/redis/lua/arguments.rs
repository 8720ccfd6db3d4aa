//! The arguments of a library function, with the checks and the errors of Lua's own functions.

use cartwheel_redis::printable;
use mlua::{Error, Function, IntoLuaMulti, Lua, LuaString, MultiValue, Result, Table, Value};

use crate::run::failure;

pub struct Arguments<'a> {
    pub lua: &'a Lua,
    pub values: MultiValue,
}

pub fn function<R: IntoLuaMulti + 'static>(lua: &Lua, run: fn(Arguments<'_>) -> Result<R>) -> Result<Function> {
    lua.create_function(move |lua, values| run(Arguments { lua, values }))
}

/// The name that `type` gives.
pub fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Integer(_) => "number",
        Value::LightUserData(_) => "userdata",
        _ => value.type_name(),
    }
}

pub fn number_of(value: &Value) -> Option<f64> {
    match *value {
        Value::Integer(number) => Some(number as f64),
        Value::Number(number) => Some(number),
        _ => None,
    }
}

impl Arguments<'_> {
    pub fn get(&self, index: usize) -> Value {
        self.values.get(index).cloned().unwrap_or(Value::Nil)
    }

    pub fn string(&self, index: usize) -> Result<LuaString> {
        self.lua.coerce_string(self.get(index))?.ok_or_else(|| self.wrong_type(index, "string"))
    }

    pub fn integer(&self, index: usize) -> Result<i64> {
        let number = self.lua.coerce_number(self.get(index))?.ok_or_else(|| self.wrong_type(index, "number"))?;
        Ok(number as i64)
    }

    pub fn integer_or(&self, index: usize, default: i64) -> Result<i64> {
        if self.get(index).is_nil() { Ok(default) } else { self.integer(index) }
    }

    pub fn table(&self, index: usize) -> Result<Table> {
        match self.get(index) {
            Value::Table(table) => Ok(table),
            _ => Err(self.wrong_type(index, "table")),
        }
    }

    fn wrong_type(&self, index: usize, wanted: &str) -> Error {
        self.bad(index, &format!("{wanted} expected, got {}", self.values.get(index).map_or("no value", type_name)))
    }

    /// Lua's "bad argument" error. `index` counts from 0; the message counts from 1, without a method's `self`.
    pub fn bad(&self, index: usize, cause: &str) -> Error {
        let called = self.lua.inspect_stack(0, |frame| {
            let names = frame.names();
            (printable(names.name.unwrap_or("?".into()).as_bytes()), names.name_what == Some("method"))
        });
        let (name, is_method) = called.unwrap_or_default();
        failure(self.lua, format!("bad argument #{} to '{name}' ({cause})", index + usize::from(!is_method)))
    }
}
