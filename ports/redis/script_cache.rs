//! The scripts that a node has compiled or fetched, and the keys that they have touched at this node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use cartwheel::key::BucketId;
use cartwheel_actors::runtime::Locked;

use crate::script_keys::names_only_declared_keys;

/// At either limit the node forgets all scripts, and fetches them again.
const SCRIPTS_MAX: usize = 8192;
const BYTES_MAX: usize = 16 * 1024 * 1024;

pub struct CachedScript {
    pub text: Bytes,
    pub reach: Locked<Reach>,
    /// Whether `SCRIPT LOAD` has stored the script.
    pub is_loaded: AtomicBool,
    /// Whether a client has run the script since the node last recorded its uses. A load is recorded at once.
    pub is_used: AtomicBool,
}

impl CachedScript {
    /// The reach for a new call. `Declined` is reset to `Unknown`, so a proposer gets to try the script again.
    pub fn begin_call(&self) -> Reach {
        let mut reach = self.reach.lock();
        if *reach == Reach::Declined {
            *reach = Reach::Unknown;
        }
        *reach
    }

    /// Notes the reach of a call that has run alone, unless a proposer has declined a call meanwhile.
    pub fn note_first_run(&self, seen: Reach) {
        let mut reach = self.reach.lock();
        if *reach == Reach::Unknown {
            *reach = seen;
        }
    }

    pub fn note_declined(&self, has_other_keys: bool) {
        let mut reach = self.reach.lock();
        if *reach != Reach::SeveralKeys {
            *reach = if has_other_keys { Reach::SeveralKeys } else { Reach::Declined };
        }
    }
}

/// The keys that the runs of a script have touched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    Unknown,
    /// Only `KEYS[1]`.
    FirstKey,
    /// One key in each run.
    OneKey,
    /// The last run has had one key, but was too long for its proposer.
    Declined,
    /// Also for a script whose text names undeclared keys.
    SeveralKeys,
}

#[derive(Default)]
pub struct ScriptCache {
    /// The id of the bucket of scripts, which `SCRIPT FLUSH` changes.
    bucket: Option<BucketId>,
    by_sha: BTreeMap<String, Arc<CachedScript>>,
    bytes: usize,
}

impl ScriptCache {
    /// Forgets all scripts if their bucket was truncated or deleted.
    pub fn follow(&mut self, bucket: Option<BucketId>) {
        if self.bucket.is_some() && self.bucket != bucket {
            *self = Self::default();
        }
        self.bucket = bucket;
    }

    pub fn get(&self, sha: &str) -> Option<Arc<CachedScript>> {
        self.by_sha.get(sha).cloned()
    }

    pub fn insert(&mut self, sha: String, text: &[u8]) -> Arc<CachedScript> {
        if let Some(known) = self.get(&sha) {
            return known;
        }
        if self.by_sha.len() >= SCRIPTS_MAX || self.bytes + text.len() > BYTES_MAX {
            *self = Self { bucket: self.bucket, ..Self::default() };
        }
        self.bytes += text.len();
        let reach = Locked::new(if names_only_declared_keys(text) { Reach::Unknown } else { Reach::SeveralKeys });
        let text = Bytes::copy_from_slice(text);
        let script = Arc::new(CachedScript { text, reach, is_loaded: false.into(), is_used: false.into() });
        self.by_sha.insert(sha, Arc::clone(&script));
        script
    }

    /// The SHA-1 and the text of each loaded script that was used since the last call.
    pub fn take_used(&self) -> Vec<(String, Bytes)> {
        let mut used = Vec::new();
        for (sha, script) in &self.by_sha {
            if script.is_loaded.load(Relaxed) && script.is_used.swap(false, Relaxed) {
                used.push((sha.clone(), script.text.clone()));
            }
        }
        used
    }

    /// The number of scripts, and their bytes.
    pub fn size(&self) -> (usize, usize) {
        (self.by_sha.len(), self.bytes)
    }
}
