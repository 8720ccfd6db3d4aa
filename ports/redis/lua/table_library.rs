//! The functions that write to tables without a metamethod or shift their elements, and `math.random`.

use mlua::{Lua, MultiValue, Result, Table, Value};

use crate::arguments::{Arguments, function};
use crate::run::{Raised, Run, failure, spend};

/// What `getmetatable` gives for the tables of the sandbox.
const READONLY: &str = "readonly";

pub fn add(lua: &Lua, native: &Table) -> Result<()> {
    native.raw_set("readonly", READONLY)?;
    native.raw_set("fail", lua.create_function(|lua, message: String| Err::<(), _>(failure(lua, message)))?)?;
    native.raw_set("rawset", function(lua, rawset)?)?;
    native.raw_set("insert", function(lua, insert)?)?;
    native.raw_set("remove", function(lua, remove)?)?;
    native.raw_set("random", function(lua, random)?)?;
    native.raw_set("randomseed", function(lua, randomseed)?)
}

/// The first argument, unless it is a table of the sandbox.
fn writable(arguments: &Arguments<'_>) -> Result<Table> {
    let table = arguments.table(0)?;
    if let Some(metatable) = table.metatable()
        && metatable.raw_get::<Value>("__metatable")?.as_string().is_some_and(|mark| *mark == READONLY)
    {
        return Err(Raised::Message("Attempt to modify a readonly table".to_owned()).into());
    }
    Ok(table)
}

fn rawset(arguments: Arguments<'_>) -> Result<Table> {
    let table = writable(&arguments)?;
    if arguments.values.len() < 3 {
        return Err(arguments.bad(arguments.values.len(), "value expected"));
    }
    match arguments.get(1) {
        Value::Nil => return Err(Raised::Message("table index is nil".to_owned()).into()),
        Value::Number(key) if key.is_nan() => return Err(Raised::Message("table index is NaN".to_owned()).into()),
        key => table.raw_set(key, arguments.get(2))?,
    }
    Ok(table)
}

fn copy(lua: &Lua, table: &Table, from: i64, to: i64) -> Result<()> {
    spend(lua, 1)?;
    table.raw_set(to, table.raw_get::<Value>(from)?)
}

fn insert(arguments: Arguments<'_>) -> Result<()> {
    let table = writable(&arguments)?;
    let end = table.raw_len() as i64 + 1;
    let position = match arguments.values.len() {
        2 => end,
        3 => arguments.integer(1)?,
        _ => return Err(failure(arguments.lua, "wrong number of arguments to 'insert'")),
    };
    for index in (position..end).rev() {
        copy(arguments.lua, &table, index, index + 1)?;
    }
    table.raw_set(position, arguments.get(arguments.values.len() - 1))
}

fn remove(arguments: Arguments<'_>) -> Result<MultiValue> {
    let table = writable(&arguments)?;
    let len = table.raw_len() as i64;
    let position = arguments.integer_or(1, len)?;
    if !(1..=len).contains(&position) {
        return Ok(MultiValue::new());
    }
    let removed = table.raw_get(position)?;
    for index in position..len {
        copy(arguments.lua, &table, index + 1, index)?;
    }
    table.raw_set(len, Value::Nil)?;
    Ok(MultiValue::from_vec(vec![removed]))
}

/// `math.random` by SplitMix64 (Steele et al., OOPSLA 2014). Lua's own generator is shared by the whole process.
fn random(arguments: Arguments<'_>) -> Result<f64> {
    let mut bits = {
        let mut run = Run::of(arguments.lua)?;
        run.random = run.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        run.random
    };
    bits = (bits ^ bits >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ bits >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    let fraction = ((bits ^ bits >> 31) >> 11) as f64 / (1_u64 << 53) as f64;
    let (least, most) = match arguments.values.len() {
        0 => return Ok(fraction),
        1 => (1, arguments.integer(0)?),
        2 => (arguments.integer(0)?, arguments.integer(1)?),
        _ => return Err(failure(arguments.lua, "wrong number of arguments")),
    };
    if least > most {
        return Err(arguments.bad(arguments.values.len() - 1, "interval is empty"));
    }
    Ok((fraction * (most as f64 - least as f64 + 1.0)).floor() + least as f64)
}

fn randomseed(arguments: Arguments<'_>) -> Result<()> {
    let seed = arguments.integer(0)?;
    Run::of(arguments.lua)?.random = seed.cast_unsigned();
    Ok(())
}
