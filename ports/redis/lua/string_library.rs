//! Replacements for those of Lua's string functions whose time the memory limit does not bound.

use mlua::{Function, IntoLua, Lua, LuaString, MultiValue, Result, Table, Value};

use crate::arguments::{Arguments, function, type_name};
use crate::pattern::{Capture, Matcher, before_nul};
use crate::run::{Raised, Run, check_len, failure};

/// The registry key of the sandbox function that gets a `gsub` replacement from a script's function or table.
pub const REPLACE: &str = "replace";

/// The most calls of `gsub` within each other's replacement functions.
const SUBSTITUTIONS_MAX: usize = 8;

pub fn add(lua: &Lua, native: &Table) -> Result<()> {
    native.raw_set("check_strings", function(lua, |arguments| Ok((arguments.string(0)?, arguments.string(1)?)))?)?;
    native.raw_set("check_lengths", function(lua, check_lengths)?)?;
    native.raw_set("find", function(lua, find)?)?;
    native.raw_set("match", function(lua, first_match)?)?;
    native.raw_set("next_match", function(lua, next_match)?)?;
    native.raw_set("gsub", function(lua, gsub)?)?;
    native.raw_set("rep", function(lua, rep)?)
}

/// Fails if the strings among the arguments are longer together than the script's memory.
fn check_lengths(arguments: Arguments<'_>) -> Result<()> {
    let strings = arguments.values.iter().filter_map(Value::as_string);
    check_len(arguments.lua, strings.map(|text| text.as_bytes().len()).sum())
}

fn rep(arguments: Arguments<'_>) -> Result<LuaString> {
    let text = arguments.string(0)?.as_bytes();
    let count = usize::try_from(arguments.integer(1)?).unwrap_or(0);
    // Before the string is built: Lua's allocator does not see Rust's heap.
    check_len(arguments.lua, text.len().saturating_mul(count))?;
    arguments.lua.create_string(text.repeat(if text.is_empty() { 0 } else { count }))
}

impl IntoLua for Capture<'_> {
    fn into_lua(self, lua: &Lua) -> Result<Value> {
        match self {
            Self::Text(text) => lua.create_string(text).map(Value::String),
            Self::Position(position) => position.into_lua(lua),
        }
    }
}

/// The captures of a match. For a pattern without captures: the whole match if `least` is 1, and nothing if it is 0.
fn captures(lua: &Lua, matcher: &Matcher<'_>, (start, end): (usize, usize), least: usize) -> Result<MultiValue> {
    (0..matcher.captures().max(least)).map(|index| matcher.capture(index, start, end)?.into_lua(lua)).collect()
}

/// The start and the end of the first match that starts from `first` to `last`.
fn search(matcher: &mut Matcher<'_>, first: usize, last: usize) -> Result<Option<(usize, usize)>> {
    for start in first..=last {
        if let Some(end) = matcher.match_at(start)? {
            return Ok(Some((start, end)));
        }
    }
    Ok(None)
}

/// The index at which `find` or `match` begins.
fn first_index(arguments: &Arguments<'_>, len: usize) -> Result<usize> {
    let given = arguments.integer_or(2, 1)?;
    Ok((if given < 0 { given + len as i64 } else { given - 1 }).clamp(0, len as i64) as usize)
}

fn no_match() -> MultiValue {
    MultiValue::from_vec(vec![Value::Nil])
}

fn find(arguments: Arguments<'_>) -> Result<MultiValue> {
    let (text, pattern) = (arguments.string(0)?.as_bytes(), arguments.string(1)?.as_bytes());
    let first = first_index(&arguments, text.len())?;
    let mut matcher = Matcher::new(arguments.lua, &text, &pattern);
    let is_plain = !matches!(arguments.get(3), Value::Nil | Value::Boolean(false))
        || !before_nul(&pattern).iter().any(|byte| b"^$*+?.([%-".contains(byte));
    let mut found = None;
    if is_plain {
        for start in first..=text.len() {
            matcher.step(1 + pattern.len() / 16)?;
            if text[start..].starts_with(&pattern) {
                found = Some((start, start + pattern.len()));
                break;
            }
        }
    } else {
        let last = if matcher.take_anchor() { first } else { text.len() };
        found = search(&mut matcher, first, last)?;
    }
    let Some((start, end)) = found else {
        return Ok(no_match());
    };
    let mut results = captures(arguments.lua, &matcher, (start, end), 0)?;
    results.push_front(Value::Integer(end as i64));
    results.push_front(Value::Integer(start as i64 + 1));
    Ok(results)
}

fn first_match(arguments: Arguments<'_>) -> Result<MultiValue> {
    let (text, pattern) = (arguments.string(0)?.as_bytes(), arguments.string(1)?.as_bytes());
    let first = first_index(&arguments, text.len())?;
    let mut matcher = Matcher::new(arguments.lua, &text, &pattern);
    let last = if matcher.take_anchor() { first } else { text.len() };
    match search(&mut matcher, first, last)? {
        Some(found) => captures(arguments.lua, &matcher, found, 1),
        None => Ok(no_match()),
    }
}

/// One step of `gmatch`: the index for the next step and the captures, or nothing at the end.
fn next_match(arguments: Arguments<'_>) -> Result<MultiValue> {
    let (text, pattern) = (arguments.string(0)?.as_bytes(), arguments.string(1)?.as_bytes());
    let mut matcher = Matcher::new(arguments.lua, &text, &pattern);
    let Some((start, end)) = search(&mut matcher, arguments.integer(2)? as usize, text.len())? else {
        return Ok(MultiValue::new());
    };
    let mut results = captures(arguments.lua, &matcher, (start, end), 1)?;
    results.push_front(Value::Integer(end.max(start + 1) as i64));
    Ok(results)
}

fn gsub(arguments: Arguments<'_>) -> Result<(LuaString, i64)> {
    let lua = arguments.lua;
    let (text, pattern) = (arguments.string(0)?.as_bytes(), arguments.string(1)?.as_bytes());
    let count_max = arguments.integer_or(3, i64::MAX)?;
    let source = arguments.get(2);
    let template = lua.coerce_string(source.clone())?.map(|template| template.as_bytes());
    if template.is_none() && !source.is_function() && !source.is_table() {
        return Err(arguments.bad(2, "string/function/table expected"));
    }
    let mut matcher = Matcher::new(lua, &text, &pattern);
    let is_anchored = matcher.take_anchor();
    let (mut out, mut at, mut count) = (Vec::new(), 0, 0);
    while count < count_max {
        let end = matcher.match_at(at)?;
        if let Some(end) = end {
            count += 1;
            match &template {
                Some(template) => expand(lua, &mut matcher, template, &text[at..end], at, &mut out)?,
                None => match replacement(lua, &source, captures(lua, &matcher, (at, end), 1)?)? {
                    Some(replacement) => out.extend_from_slice(&replacement.as_bytes()),
                    None => out.extend_from_slice(&text[at..end]),
                },
            }
            check_len(lua, out.len())?;
        }
        match (end, text.get(at)) {
            (Some(end), _) if end > at => at = end,
            (_, Some(byte)) => {
                out.push(*byte);
                at += 1;
            }
            (_, None) => break,
        }
        if is_anchored {
            break;
        }
    }
    out.extend_from_slice(&text[at..]);
    Ok((lua.create_string(out)?, count))
}

/// Appends a template, with the captures of the match `whole` at `start` in place of `%0` to `%9`.
fn expand(
    lua: &Lua,
    matcher: &mut Matcher<'_>,
    template: &[u8],
    whole: &[u8],
    start: usize,
    out: &mut Vec<u8>,
) -> Result<()> {
    matcher.step(template.len())?;
    let mut bytes = template.iter().copied();
    while let Some(byte) = bytes.next() {
        if byte != b'%' {
            out.push(byte);
            continue;
        }
        // Lua 5.1 reads the NUL after a `%` at the end.
        match bytes.next().unwrap_or(0) {
            b'0' => out.extend_from_slice(whole),
            digit @ b'1'..=b'9' => match matcher.capture(usize::from(digit - b'1'), start, start + whole.len())? {
                Capture::Text(text) => out.extend_from_slice(text),
                Capture::Position(position) => out.extend_from_slice(position.to_string().as_bytes()),
            },
            other => out.push(other),
        }
        check_len(lua, out.len())?;
    }
    Ok(())
}

/// What a script's function or table gives for these captures; `None` to keep the match.
fn replacement(lua: &Lua, source: &Value, captures: MultiValue) -> Result<Option<LuaString>> {
    if Run::of(lua)?.substitutions == SUBSTITUTIONS_MAX {
        return Err(failure(lua, "too many nested calls of 'gsub'"));
    }
    Run::of(lua)?.substitutions += 1;
    let outcome = lua.named_registry_value::<Function>(REPLACE)?.call((source, captures));
    Run::of(lua)?.substitutions -= 1;
    match outcome? {
        (false, error) => {
            Run::of(lua)?.thrown = Some(error);
            Err(Raised::Thrown.into())
        }
        (true, Value::Nil | Value::Boolean(false)) => Ok(None),
        (true, value) => match lua.coerce_string(value.clone())? {
            Some(text) => Ok(Some(text)),
            None => Err(failure(lua, format!("invalid replacement value (a {})", type_name(&value)))),
        },
    }
}
