//! What the known Lua scripts of lock and cache libraries do. `ports/redis/known_scripts.rs` recognizes their texts.
//!
//! Only cluster version 1 needs them: delete this file in 1.2.

use bytes::Bytes;

use super::arguments::{integer, sum};
use super::expiry::{self, Unit};
use super::key::Key;
use super::reply::{Failure, Outcome, Reply};
use super::strings;

fn is_held(key: &Key, token: &Bytes) -> Result<bool, Failure> {
    Ok(key.string()?.as_ref() == Some(token))
}

/// Arguments: the token, and the new time to live in milliseconds.
pub(super) fn compare_and_expire(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    if is_held(key, &arguments[0])? {
        expiry::expire(key, &arguments[1..2], Unit::Px, "pexpire")
    } else {
        Ok(false.into())
    }
}

/// Like [`compare_and_expire`], except that a time of zero or less changes nothing.
pub(super) fn renew(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    if integer(&arguments[1])? > 0 {
        compare_and_expire(key, arguments)
    } else {
        Ok(is_held(key, &arguments[0])?.into())
    }
}

/// Like [`renew`], only for a lock that expires. With `0` as the third argument, the time is added to the time left.
pub(super) fn extend(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    let Some(expiry) = key.expiry() else {
        return is_held(key, &arguments[0]).map(|_| false.into());
    };
    let left = if arguments[2] == "0" { (expiry - key.now_ms()).max(0) } else { 0 };
    renew(key, &[arguments[0].clone(), sum(integer(&arguments[1])?, left)?.to_string().into()])
}

pub(super) fn time_left(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    let expiry = is_held(key, &arguments[0])?.then(|| key.expiry()).flatten();
    Ok(Reply::Integer(expiry.map_or(0, |expiry| (expiry - key.now_ms()).max(0))))
}

pub(super) fn increment_existing(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    if key.exists() { strings::increment(key, integer(&arguments[0])?) } else { Ok(Reply::Nil) }
}
