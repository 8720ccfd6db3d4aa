//! The commands and options for the expiry of a key.

use bytes::Bytes;

use crate::arguments::{integer, is, printable};
use crate::key::Key;
use crate::reply::{Failure, Outcome, Reply};

/// How an argument gives a time.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unit {
    Ex,
    Px,
    ExAt,
    PxAt,
}

impl Unit {
    pub(crate) fn of(option: &[u8]) -> Option<Self> {
        let units = [("ex", Self::Ex), ("px", Self::Px), ("exat", Self::ExAt), ("pxat", Self::PxAt)];
        units.into_iter().find(|(name, _)| is(option, name)).map(|(_, unit)| unit)
    }

    fn ms(self) -> i64 {
        if matches!(self, Self::Ex | Self::ExAt) { 1000 } else { 1 }
    }

    fn zero(self, key: &Key) -> i64 {
        if matches!(self, Self::Ex | Self::Px) { key.now_ms() } else { 0 }
    }

    /// Converts an argument to milliseconds since 1970; fails below `least`. Notes a relative time in the key.
    pub(crate) fn time(self, key: &Key, argument: &[u8], least: i64, command: &str) -> Result<i64, Failure> {
        let count = Some(integer(argument)?).filter(|count| *count >= least);
        let time = count.and_then(|count| count.checked_mul(self.ms())?.checked_add(self.zero(key)));
        if matches!(self, Self::Ex | Self::Px) {
            key.relative_expiry.set(time);
        }
        time.ok_or_else(|| format!("ERR invalid expire time in '{command}' command").into())
    }
}

pub(crate) fn expire(key: &mut Key, arguments: &[Bytes], unit: Unit, command: &str) -> Outcome {
    const OPTIONS: [&str; 4] = ["nx", "xx", "gt", "lt"];
    let options = &arguments[1..];
    if let Some(unknown) = options.iter().find(|option| !OPTIONS.iter().any(|known| is(option, known))) {
        return Err(format!("ERR Unsupported option {}", printable(unknown)).into());
    }
    let [nx, xx, gt, lt] = OPTIONS.map(|known| options.iter().any(|option| is(option, known)));
    if nx && (xx || gt || lt) {
        return Err("ERR NX and XX, GT or LT options at the same time are not compatible".into());
    }
    if gt && lt {
        return Err("ERR GT and LT options at the same time are not compatible".into());
    }
    let time = unit.time(key, &arguments[0], i64::MIN, command)?;
    // No expiry counts as an infinite one.
    let fails = key.expiry().map_or(xx || gt, |old| nx || gt && time <= old || lt && time >= old);
    let applies = key.exists() && !fails;
    if applies {
        key.set_expiry(Some(time));
    }
    Ok(applies.into())
}

/// The `TTL` and `EXPIRETIME` commands: -1 without an expiry, and -2 for a missing key. Seconds are rounded half up.
pub(crate) fn ttl(key: &Key, unit: Unit) -> Outcome {
    let rounded = |ms: i64| ms / unit.ms() + i64::from(2 * (ms % unit.ms()) >= unit.ms());
    let left = key.expiry().map(|time| rounded((time - unit.zero(key)).max(0)));
    Ok(Reply::Integer(left.unwrap_or(if key.exists() { -1 } else { -2 })))
}

pub(crate) fn persist(key: &mut Key, _: &[Bytes]) -> Outcome {
    let had_expiry = key.expiry().is_some();
    key.set_expiry(None);
    Ok(had_expiry.into())
}
