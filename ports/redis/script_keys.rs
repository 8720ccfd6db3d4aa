//! Whether the text of a script names keys that its caller has not declared.
//!
//! Such a script runs alone in a pipeline, also if only a rare branch touches those keys. A wrong guess never costs
//! atomicity, which goes by the keys that a run touches.

use std::collections::BTreeSet;

use cartwheel_redis::KEYS_COMMANDS;

/// A longer script is not analysed, since that would hold up its shard.
const TEXT_LEN_MAX: usize = 64 * 1024;

/// Whether the key of each `redis.call` is an element of `KEYS`, or a variable that is only ever set to one.
pub fn names_only_declared_keys(text: &[u8]) -> bool {
    if text.len() > TEXT_LEN_MAX {
        return false;
    }
    let text = String::from_utf8_lossy(text);
    let tokens = tokens_of(&text);
    let aliases = aliases_in(&tokens);
    for at in 0..tokens.len() {
        if let ["redis", ".", "call" | "pcall", rest @ ..] = &tokens[at..]
            && !has_declared_key(rest, &aliases)
        {
            return false;
        }
    }
    true
}

/// The words of a text, and each other character that is no white space.
fn tokens_of(mut text: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    while let Some(first) = text.chars().next() {
        let word_len = text.find(|next: char| !next.is_ascii_alphanumeric() && next != '_').unwrap_or(text.len());
        let (token, rest) = text.split_at(word_len.max(first.len_utf8()));
        if !first.is_whitespace() {
            tokens.push(token);
        }
        text = rest;
    }
    tokens
}

/// The variables that are only ever assigned an element of `KEYS`.
fn aliases_in<'a>(tokens: &[&'a str]) -> BTreeSet<&'a str> {
    let mut aliases = BTreeSet::new();
    let mut others = BTreeSet::new();
    for at in 0..tokens.len() {
        match tokens[at..] {
            [name, "=", "KEYS", "[", _, "]", "." | ",", ..] => others.insert(name),
            [name, "=", "KEYS", "[", _, "]", ..] | [name, "in", "ipairs" | "pairs", "(", "KEYS", ")", ..] => {
                aliases.insert(name)
            }
            [_, "=", "=", ..] => continue,
            [name, "=" | "in", ..] => others.insert(name),
            _ => continue,
        };
    }
    &aliases - &others
}

/// Whether the command, in the tokens after `redis.call`, has no key, or only one from `KEYS` or an alias.
fn has_declared_key(call: &[&str], aliases: &BTreeSet<&str>) -> bool {
    let ["(", "'" | "\"", command, "'" | "\"", arguments @ ..] = call else {
        return false;
    };
    let after_key = match arguments {
        [")", ..] => return true,
        [",", "KEYS", "[", _, "]", next, ..] => *next,
        [",", name, next, ..] if aliases.contains(name) => *next,
        _ => return false,
    };
    after_key == ")" || after_key == "," && !KEYS_COMMANDS.iter().any(|known| known.name.eq_ignore_ascii_case(command))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limiters_and_locks_name_only_their_declared_key() {
        for script in [
            "if redis.call('INCR', KEYS[1]) == 1 then redis.call(\"pexpire\", KEYS[1], ARGV[1]) end",
            "local key = KEYS[1] local now = redis.call('time') return redis.pcall('del', key)",
            "for _, key in ipairs(KEYS) do redis.call('set', key, 'é') end",
        ] {
            assert!(names_only_declared_keys(script.as_bytes()), "{script}");
        }
    }

    #[test]
    fn any_other_key_is_found_in_the_text() {
        for script in [
            "redis.call('set', KEYS[1] .. ':blocked', 1)",
            "local key = KEYS[1] .. ':blocked' redis.call('set', key, 1)",
            "local key = KEYS[1] key = redis.call('get', key) redis.call('del', key)",
            "redis.call('get', ARGV[1])",
            "redis.call('rename', KEYS[1], 'old')",
            "local call = redis.call call('get', 'other')",
            "redis.call(unpack(ARGV))",
        ] {
            assert!(!names_only_declared_keys(script.as_bytes()), "{script}");
        }
    }
}
