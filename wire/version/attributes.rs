//! Client-defined attributes of a value.

use serde::{Deserialize, Serialize};

/// Content type and user metadata of a value.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Attributes {
    /// Media type, or empty.
    pub content_type: String,
    /// Names and values chosen by the client.
    pub metadata: Vec<(String, String)>,
}

/// The encoding overhead of a metadata pair: one marker byte for each of its two strings.
const PAIR_OVERHEAD: usize = 2;

impl Attributes {
    /// The size in bytes that counts against the limit of attributes. Even an empty metadata pair has a size.
    pub fn len(&self) -> usize {
        let metadata = self.metadata.iter();
        let metadata = metadata.map(|(name, value)| PAIR_OVERHEAD + name.len() + value.len());
        self.content_type.len() + metadata.sum::<usize>()
    }

    /// Whether content type and metadata are both empty.
    pub fn is_empty(&self) -> bool {
        self.content_type.is_empty() && self.metadata.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_pairs_are_counted_too() {
        let content_type = "text".to_owned();
        let pair = ("name".to_owned(), "value".to_owned());
        let metadata = vec![pair, Default::default()];
        let attributes = Attributes { content_type, metadata };
        assert_eq!(attributes.len(), 4 + 2 + 9 + 2);
    }
}
