//! The types of Redis as Cartwheel stores them (REDIS.md, "Databases").
//!
//! A collection is a flat list of words here, as in a reply of Redis: a field is followed by its value, and a member of
//! a sorted set by its score.

/// The start of the content types of collections, which end with the name that `TYPE` gives.
const CONTENT_TYPE: &str = "application/vnd.cartwheel.redis-";

/// The bytes that each item counts against the limit of a collection, besides its words.
pub const ITEM_OVERHEAD: u64 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Type {
    String,
    Hash,
    Set,
    List,
    SortedSet,
}

impl Type {
    pub fn name(self) -> &'static str {
        match self {
            Self::String => "string",
            Self::Hash => "hash",
            Self::Set => "set",
            Self::List => "list",
            Self::SortedSet => "zset",
        }
    }

    pub fn of_name(name: &str) -> Option<Self> {
        [Self::String, Self::Hash, Self::Set, Self::List, Self::SortedSet].into_iter().find(|own| own.name() == name)
    }

    /// `None` for a collection of a later release.
    pub fn of_content_type(content_type: &str) -> Option<Self> {
        match content_type.strip_prefix(CONTENT_TYPE) {
            Some(name) => Self::of_name(name),
            None => Some(Self::String),
        }
    }

    pub fn content_type(self) -> String {
        if self == Self::String { String::new() } else { format!("{CONTENT_TYPE}{}", self.name()) }
    }

    fn is_map(self) -> bool {
        matches!(self, Self::Hash | Self::SortedSet)
    }
}

/// Encodes a collection, and returns it with the size that counts against the limit. `None` for an invalid reply.
pub fn encode(of: Type, words: &[Vec<u8>]) -> Option<(Vec<u8>, u64)> {
    let mut stored = Vec::new();
    let items = u32::try_from(if of.is_map() { words.len() / 2 } else { words.len() }).ok()?;
    if !of.is_map() {
        rmp::encode::write_array_len(&mut stored, items).ok()?;
    } else if words.len().is_multiple_of(2) {
        rmp::encode::write_map_len(&mut stored, items).ok()?;
    } else {
        return None;
    }
    let mut size = u64::from(items) * ITEM_OVERHEAD;
    for (index, word) in words.iter().enumerate() {
        let score;
        let mut word = word.as_slice();
        if of == Type::SortedSet && index % 2 == 1 {
            score = str::from_utf8(word).ok()?.parse::<f64>().ok()?.to_be_bytes();
            word = &score;
        }
        rmp::encode::write_bin(&mut stored, word).ok()?;
        size += word.len() as u64;
    }
    Some((stored, size))
}

/// Decodes a collection into the arguments that add its items; `ZADD` takes a score before its member. `None` for bytes
/// that another client has stored under the content type of a collection.
pub fn decode(of: Type, mut stored: &[u8]) -> Option<Vec<Vec<u8>>> {
    let rest = &mut stored;
    let items = if of.is_map() { rmp::decode::read_map_len(rest) } else { rmp::decode::read_array_len(rest) };
    let mut words = Vec::new();
    for _ in 0..items.ok()? {
        let name = next_word(rest)?;
        if of == Type::SortedSet {
            let score = f64::from_be_bytes(next_word(rest)?.try_into().ok()?);
            if score.is_nan() {
                return None;
            }
            // Rust writes the shortest text that parses to the same number, and `inf` as Redis does.
            words.push(format!("{score:e}").into_bytes());
        }
        words.push(name.to_vec());
        if of == Type::Hash {
            words.push(next_word(rest)?.to_vec());
        }
    }
    if words.is_empty() { None } else { Some(words) }
}

fn next_word<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let len = rmp::decode::read_bin_len(rest).ok()?;
    rest.split_off(..len as usize)
}
