//! Merges the given settings over the defaults, and checks each name and value.

use cartwheel_wire::units::{self, BadUnit};
use toml::{Table, Value};

use super::rules::{MEMBER_RULES, RULES, Rule, rule_of};
use super::{ConfigError, DEFAULT_TOML};

/// Returns all settings: the given value of each setting, or else its default.
pub(super) fn over_defaults(settings: Table) -> Result<Table, ConfigError> {
    let mut whole: Table = DEFAULT_TOML.parse()?;
    for (section, value) in settings {
        let known = section_of(&mut whole, &section)?;
        let Value::Table(given) = value else {
            return Err(unknown(section, known));
        };
        for (name, value) in given {
            if section == EXTENSIONS {
                check_extension(&name, &value)?;
                known.insert(name, value);
                continue;
            }
            let key = format!("{section}.{name}");
            let value = without_unit(&key, value)?;
            check_setting(&key, &value, known)?;
            known.insert(name, value);
        }
    }
    find_missing(&whole)?;
    Ok(whole)
}

/// The section whose settings are tables, one per extension.
const EXTENSIONS: &str = "extensions";

/// Checks only that an extension's section is a table. The extension checks the settings inside.
fn check_extension(name: &str, value: &Value) -> Result<(), ConfigError> {
    match value {
        Value::Table(_) => Ok(()),
        other => Err(refused(&format!("{EXTENSIONS}.{name}"), other, Rule::SectionOfAnExtension)),
    }
}

/// Parses the value of a setting from an environment variable or a flag.
///
/// A text value needs no quotes. Values of other types use TOML syntax, as in the file.
pub fn setting_from_text(key: &str, text: &str) -> Result<Value, ConfigError> {
    let as_text = Value::String(text.to_owned());
    if key.strip_prefix(EXTENSIONS).is_some_and(|rest| rest.starts_with('.')) {
        // Only the extension knows the value's type, so keep the text until the extension reads its section.
        return Ok(as_text);
    }
    let Some(rule) = rule_of(key) else {
        let known = RULES.iter().map(|(name, _)| (*name).to_owned()).collect();
        let key = key.to_owned();
        return Err(ConfigError::UnknownSetting { key, known });
    };
    if rule.is_text() {
        return Ok(as_text);
    }
    if let Ok(value) = text.parse() {
        return Ok(value);
    }
    match without_unit(key, as_text)? {
        unchanged @ Value::String(_) => Err(refused(key, &unchanged, rule)),
        number => Ok(number),
    }
}

/// Turns a text such as `30s` or `1GiB` into the number of a setting in milliseconds or bytes. Any other value stays as
/// it is, for its rule to judge.
fn without_unit(key: &str, value: Value) -> Result<Value, ConfigError> {
    let rule = rule_of(key);
    let parsed = match value.as_str() {
        Some(text) if key.ends_with("_ms") => units::millis(text),
        Some(text) if key.ends_with("_bytes_per_second") => units::rate(text),
        Some(text) if key.contains("_bytes") || rule == Some(Rule::Memory) => units::size(text),
        _ => return Ok(value),
    };
    match parsed {
        Ok(number) if rule != Some(Rule::Memory) => Ok(i64::try_from(number).map_or(value, Value::Integer)),
        Ok(_) | Err(BadUnit::NoDuration | BadUnit::NoSize) => Ok(value),
        Err(cause) => Err(ConfigError::Ambiguous { key: key.to_owned(), cause }),
    }
}

fn section_of<'a>(whole: &'a mut Table, section: &str) -> Result<&'a mut Table, ConfigError> {
    let known = whole.keys().map(|name| format!("[{name}]")).collect();
    match whole.get_mut(section) {
        Some(Value::Table(table)) => Ok(table),
        _ => Err(ConfigError::UnknownSetting { key: format!("[{section}]"), known }),
    }
}

fn check_setting(key: &str, value: &Value, known: &Table) -> Result<(), ConfigError> {
    let rule = rule_of(key).ok_or_else(|| unknown(key.to_owned(), known))?;
    if !rule.holds(value) {
        return Err(refused(key, value, rule));
    }
    match (rule, value) {
        (Rule::Members, Value::Array(members)) => check_members(key, members),
        _ => Ok(()),
    }
}

fn check_members(key: &str, members: &[Value]) -> Result<(), ConfigError> {
    for (index, member) in members.iter().enumerate() {
        let key = format!("{key}[{index}]");
        let Value::Table(fields) = member else {
            return Err(refused(&key, member, Rule::Members));
        };
        check_member(&key, fields)?;
    }
    Ok(())
}

fn check_member(key: &str, fields: &Table) -> Result<(), ConfigError> {
    for name in fields.keys() {
        if !MEMBER_RULES.iter().any(|(known, _)| known == name) {
            let known = MEMBER_RULES.iter().map(|(known, _)| (*known).to_owned());
            return Err(ConfigError::UnknownSetting { key: format!("{key}.{name}"), known: known.collect() });
        }
    }
    for (name, rule) in MEMBER_RULES {
        let key = format!("{key}.{name}");
        match fields.get(name) {
            None => return Err(ConfigError::Missing { key, rule }),
            Some(value) if !rule.holds(value) => return Err(refused(&key, value, rule)),
            Some(_) => {}
        }
    }
    Ok(())
}

/// Fails if a setting without a default was not given. All given values were checked earlier.
fn find_missing(whole: &Table) -> Result<(), ConfigError> {
    for (key, rule) in RULES {
        let (section, name) = key.split_once('.').unwrap_or((key, ""));
        let value = whole.get(section).and_then(|section| section.get(name));
        if !value.is_some_and(|value| rule.holds(value)) {
            let key = key.to_owned();
            return Err(ConfigError::Missing { key, rule });
        }
    }
    Ok(())
}

fn refused(key: &str, value: &Value, rule: Rule) -> ConfigError {
    ConfigError::Refused { key: key.to_owned(), value: shown(value, rule), rule }
}

fn shown(value: &Value, rule: Rule) -> String {
    match value {
        _ if rule == Rule::Secret => "…".to_owned(),
        Value::String(text) => format!("{text:?}"),
        Value::Integer(number) => number.to_string(),
        Value::Float(number) => float(*number),
        Value::Boolean(flag) => flag.to_string(),
        Value::Datetime(time) => time.to_string(),
        Value::Array(items) => format!("a list of {}", items.len()),
        Value::Table(fields) => format!("a table of {}", fields.len()),
    }
}

/// Formats a float so that it can't be mistaken for a valid whole number: `1e9`, not `1000000000`.
fn float(number: f64) -> String {
    let (plain, short) = (format!("{number:?}"), format!("{number:e}"));
    if short.len() < plain.len() { short } else { plain }
}

fn unknown(key: String, known: &Table) -> ConfigError {
    let known = known.keys().cloned().collect();
    ConfigError::UnknownSetting { key, known }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_in_milliseconds_or_bytes_takes_a_unit() {
        assert_eq!(setting_from_text("listen.drain_ms", "1m").unwrap(), Value::Integer(60_000));
        assert_eq!(setting_from_text("storage.reserve_bytes", "1KiB").unwrap(), Value::Integer(1024));
        for (file, advice) in [("listen.drain_ms = '1M'", "1m or 1months"), ("memory.budget = '2G'", "2GB or 2GiB")] {
            let refusal = over_defaults(file.parse().unwrap()).unwrap_err().to_string();
            assert!(refusal.ends_with(advice), "{refusal}");
        }
    }
}
