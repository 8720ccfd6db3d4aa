//! A stored hash, list, set or sorted set, decoded for the tools that show values.

use bytes::Bytes;
use cartwheel::limits::REDIS_COLLECTION_LEN_MAX;
use cartwheel::version::Attributes;

use crate::elements::Elements;
use crate::items::Items;
use crate::key::Type;
use crate::score::Score;

#[derive(Clone, Debug, PartialEq)]
pub enum Collection {
    /// The fields with their values.
    Hash(Vec<(Bytes, Bytes)>),
    List(Vec<Bytes>),
    Set(Vec<Bytes>),
    /// The members with their scores, in ascending order. A score may be infinite.
    SortedSet(Vec<(Bytes, f64)>),
}

impl Collection {
    /// `None` for a string, and for other bytes that a client has stored under the content type of a collection.
    pub fn decode(value: &[u8], attributes: Option<&Attributes>) -> Option<Self> {
        // Decoded elements take many times their bytes, and only another client can have stored a longer value.
        if value.len() > REDIS_COLLECTION_LEN_MAX {
            return None;
        }
        let items = |has_values| Items::decode(&Bytes::copy_from_slice(value), has_values);
        Some(match Type::of_attributes(attributes) {
            Type::String => return None,
            Type::Hash => Self::Hash(items(true)?.iter().collect()),
            Type::List => Self::List(Elements::decode(&Bytes::copy_from_slice(value))?.all().clone().into()),
            Type::Set => Self::Set(items(false)?.iter().map(|(member, _)| member).collect()),
            Type::SortedSet => {
                let mut sorted =
                    Vec::from_iter(items(true)?.iter().map(|(member, score)| (Score::of_stored(&score), member)));
                sorted.sort_unstable();
                Self::SortedSet(sorted.into_iter().map(|(score, member)| (member, score.0)).collect())
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sorted_set_is_decoded_in_the_order_of_its_scores() {
        let mut items = Items::new(true);
        for (member, score) in [("c", 2.0), ("b", 2.0), ("z", -1.5)] {
            items.insert(member.into(), Score(score).stored());
        }
        let attributes =
            Attributes { content_type: "application/vnd.cartwheel.redis-zset".to_owned(), metadata: Vec::new() };
        let sorted = vec![("z".into(), -1.5), ("b".into(), 2.0), ("c".into(), 2.0)];
        assert_eq!(Collection::decode(&items.encode(), Some(&attributes)), Some(Collection::SortedSet(sorted)));
        assert_eq!(Collection::decode(&items.encode(), None), None);
        assert_eq!(Collection::decode(b"other", Some(&attributes)), None);
    }
}
