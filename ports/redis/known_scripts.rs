//! The scripts of cluster version 1, which has no Lua. A node recognizes the scripts of common lock and cache libraries,
//! and runs an equivalent single-key command for each.
//!
//! Delete this file and `src/redis/known_scripts.rs` in 1.2, whose clusters never have version 1.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use bytes::Bytes;
use cartwheel::redis::{Call, Failure, integer, printable};
use cartwheel_lua::sha1_hex;

pub const NO_SCRIPT: &str = "NOSCRIPT No matching script.";

/// The [`fingerprint`] of each script, and its command.
const KNOWN: &[(&str, &str)] = &[
    // The `Lock` of redis-py and valkey-py: release, extend and reacquire, the last two in two versions.
    ("3ad9a162dace07271ecd3d4fb06ce2c770f0a4f0", "delifeq"),
    ("3249a0891fa9c61c5c1ce00c19ec17571b1ae5de", "script:extend"),
    ("568f251ae144c32659f1faa8c727866b755df9e0", "script:extend"),
    ("7654ce0abdcac51944dcd47b3792592d92a89c44", "script:renew"),
    ("7bac02815679914e98a2d3abfc299e10f958a8cd", "script:compare-and-expire"),
    // The usual compare-and-delete and compare-and-expire, as in pottery and aiocache; with and without `else`.
    ("68861aa8724846c4d49fb1b44ff4aa7d57e0fe5c", "delifeq"),
    ("9a986bcc6034fd4f6b064f07ab6b02d8bd2631e2", "script:compare-and-expire"),
    ("3282598eeef4f5ca8a72be45b5abf53cb8a8d738", "delifeq"),
    ("32f422988fa05890e7a585ffaa4b1d2a68afd30e", "script:compare-and-expire"),
    ("ba8cbf0ef0d6ff0f14425c1ef69027c818650568", "script:time-left"),
    // The `Mutex` of redis-semaphore: release and refresh.
    ("af6e9c30e6590645797ac380b57c47aae48fd1d3", "delifeq"),
    ("0a922d0c81055bff477819e2a84d57cbad924bf3", "script:compare-and-expire"),
    // The increments of django-redis.
    ("33d439506fbd7eb780ee8aeafcfbd7329fa4af9a", "script:increment-existing"),
    ("4f6acf9158ab088369a532180d522a27cd382083", "incrby"),
];

/// The maximum number of SHA-1s that a node remembers for `EVALSHA`. Few scripts are known, but each reformatting of a
/// script has another SHA-1. At the limit the node forgets all SHA-1s, and clients resend a script on `NOSCRIPT`.
const LOADED_MAX: usize = 1024;

/// The longest text of a known script, with its comments.
const TEXT_LEN_MAX: usize = 16 * 1024;

/// A known script that a client has sent.
pub struct Loaded {
    /// The SHA-1 of the script's text, in hexadecimal.
    pub sha: String,
    pub command: &'static str,
}

/// The commands and the texts of the loaded scripts, by the SHA-1 of their texts.
#[derive(Default)]
pub struct KnownScripts(Mutex<BTreeMap<String, (&'static str, Bytes)>>);

impl KnownScripts {
    /// Remembers a script for `EVALSHA`. Fails if the script is not a known one.
    pub fn load(&self, text: &[u8]) -> Result<Loaded, Failure> {
        let fingerprint = fingerprint(text);
        let unknown = || {
            format!(
                "ERR Lua needs cluster version 2, and this script ({fingerprint}) is none of the lock and cache scripts that version 1 knows: run `cartwheel cluster upgrade`"
            )
        };
        let (_, command) =
            KNOWN.iter().find(|(known, _)| *known == fingerprint && text.len() <= TEXT_LEN_MAX).ok_or_else(unknown)?;
        let sha = sha1_hex(text);
        let mut loaded = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if loaded.len() >= LOADED_MAX {
            loaded.clear();
        }
        loaded.insert(sha.clone(), (command, Bytes::copy_from_slice(text)));
        Ok(Loaded { sha, command })
    }

    /// The command for the loaded script with this SHA-1. Fails with `NOSCRIPT`, on which clients send the script's
    /// text.
    pub fn find(&self, sha: &[u8]) -> Result<&'static str, Failure> {
        let loaded = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        loaded.get(&printable(sha).to_lowercase()).map(|(command, _)| *command).ok_or_else(|| NO_SCRIPT.into())
    }

    pub fn text_of(&self, sha: &str) -> Option<Bytes> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(sha).map(|(_, text)| text.clone())
    }
}

/// Identifies a script whatever its formatting. This is the SHA-1 of the text after lowering its case, making all
/// quotes single, and removing line comments, whitespace and semicolons.
fn fingerprint(text: &[u8]) -> String {
    let text = String::from_utf8_lossy(text).to_ascii_lowercase().replace('"', "'");
    let mut code = Vec::new();
    for mut line in text.split(['\n', '\r']) {
        // Strip a Lua line comment (`--`), but not a block comment (`--[[ ]]`), which code may follow on the same line.
        if let Some((before, comment)) = line.split_once("--")
            && !comment.starts_with('[')
        {
            line = before;
        }
        code.extend(line.bytes().filter(|byte| !byte.is_ascii_whitespace() && *byte != b';'));
    }
    sha1_hex(&code)
}

/// Translates `EVAL` or `EVALSHA` of a known script into a key and a call of the equivalent command `name`. `arguments`
/// are the words after the script: `numkeys key [argument …]`.
pub fn call_of(name: &str, arguments: &[Bytes]) -> Result<(Bytes, Call), Failure> {
    let key_count = integer(&arguments[0])?;
    match &arguments[1..] {
        [key, rest @ ..] if key_count == 1 => Ok((key.clone(), Call::new(name, rest.to_vec())?)),
        _ => Err("CROSSSLOT a script takes exactly one key".into()),
    }
}
