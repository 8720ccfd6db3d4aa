//! The names of extensions.
//!
//! An extension's name appears in the configuration, environment variables, the store and the status, so the name may
//! use only characters that are valid in all four.

use std::collections::BTreeSet;

/// The longest name of an extension. The name becomes part of file names and headings.
pub const EXTENSION_NAME_LEN_MAX: usize = 32;

/// Checks that every name is valid and unique.
pub fn check_names<'a>(names: impl IntoIterator<Item = &'a str>) -> Result<(), NameError> {
    let mut known = BTreeSet::new();
    for name in names {
        if !is_plain(name) {
            let name = name.to_owned();
            return Err(NameError::NotPlain { name });
        }
        if !known.insert(name) {
            let name = name.to_owned();
            return Err(NameError::Repeated { name });
        }
    }
    Ok(())
}

fn is_plain(name: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
    // In the names of environment variables, a double underscore separates the section from the key.
    (1..=EXTENSION_NAME_LEN_MAX).contains(&name.len())
        && name.starts_with(|first: char| first.is_ascii_lowercase())
        && name.bytes().all(plain)
        && !name.contains("__")
        && !name.ends_with('_')
}

/// An invalid extension name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// The name has invalid characters or length.
    #[error(
        "invalid extension name {name:?}: use 1 to {EXTENSION_NAME_LEN_MAX} of a to z, 0 to 9 and single _, starting with a letter"
    )]
    NotPlain { name: String },
    /// Two extensions have the same name.
    #[error("two extensions have the name {name:?}")]
    Repeated { name: String },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_has_only_plain_characters() {
        let long = "a".repeat(EXTENSION_NAME_LEN_MAX + 1);
        for name in ["", "Feed", "change-feed", "_a", "a_", "a__b", "1a", "ä", &long] {
            let refused = NameError::NotPlain { name: name.to_owned() };
            assert_eq!(check_names([name]), Err(refused));
        }
        assert_eq!(check_names(["change_feed", "expiry2", &long[1..]]), Ok(()));
    }

    #[test]
    fn a_repeated_name_is_refused() {
        let refused = NameError::Repeated { name: "feed".to_owned() };
        assert_eq!(check_names(["feed", "expiry", "feed"]), Err(refused));
    }
}
