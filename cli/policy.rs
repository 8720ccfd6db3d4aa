//! Bucket policies: lookup, defaults, comparison.

use cartwheel::bucket::Bucket as Policy;
use cartwheel::keyspace::Keyspace;
use cartwheel::limits::N_DEFAULT;
use cartwheel::message::client::RequestError;
use cartwheel_client::{Client, Error};
use cartwheel_http::Ttl;

use crate::output;

pub fn default_policy(name: &str) -> Policy {
    Policy { name: name.to_owned(), ..Policy::default_bucket(N_DEFAULT) }
}

/// The settings of a policy, each with its value as text.
pub fn settings(policy: &Policy) -> [(&'static str, String); 26] {
    let keyspace = match policy.keyspace {
        None => "that of n".to_owned(),
        Some(Keyspace::OWN) => "own".to_owned(),
        Some(keyspace) => keyspace.to_string(),
    };
    let ttl_delay_ms = policy.table.as_ref().map_or(0, |schema| schema.ttl_delay_ms);
    [
        ("n", policy.n.to_string()),
        ("keyspace", keyspace),
        ("r", policy.r.to_string()),
        ("w", policy.w.to_string()),
        ("pr", policy.pr.to_string()),
        ("pw", policy.pw.to_string()),
        ("dw", policy.dw.to_string()),
        ("strict", policy.strict.to_string()),
        ("conflict", output::conflict(policy.conflict)),
        ("durability", output::durability(policy.durability).into()),
        ("key_len_max", policy.key_len_max.to_string()),
        ("value_len_max", policy.value_len_max.to_string()),
        ("siblings_max", policy.siblings_limit().to_string()),
        ("ttl", Ttl(policy.ttl_ms).to_string()),
        ("ttl_delay", if ttl_delay_ms > 0 { Ttl(ttl_delay_ms).to_string() } else { "none".to_owned() }),
        ("ordered", policy.ordered.to_string()),
        ("partitioned", policy.partitioned.to_string()),
        ("type", policy.value_type.to_string()),
        ("stamp_on_arrival", policy.stamp_on_arrival.to_string()),
        ("feed", if policy.has_feed() { Ttl(policy.feed_retention_ms).to_string() } else { "off".to_owned() }),
        ("history", if policy.has_history() { Ttl(policy.history_ms).to_string() } else { "off".to_owned() }),
        ("kept_until", policy.kept_until().map_or("none".to_owned(), |until| crate::times::show(until.0))),
        ("quota", bytesize::ByteSize(policy.quota_bytes).display().iec().to_string().replace(' ', "")),
        ("rate_limit", policy.rate_limit.to_string()),
        ("redis_database", policy.redis_database.map_or("none".to_owned(), |number| number.to_string())),
        ("redis_atomicity", policy.redis_database.map_or("none".to_owned(), |_| policy.atomicity().to_string())),
    ]
}

/// The fields in which an existing policy differs from the requested one, as text.
pub fn differences(there: &Policy, wanted: &Policy) -> String {
    let different = settings(there).into_iter().zip(settings(wanted)).filter(|(there, wanted)| there != wanted);
    let texts = different.map(|((name, there), (_, wanted))| format!("{name} is {there}, requested {wanted}"));
    texts.collect::<Vec<_>>().join("; ")
}

/// The policy of a bucket. An unknown bucket gives the same error as a node would return.
pub async fn policy(client: &Client, name: &str) -> Result<Policy, Error> {
    let mut buckets = client.buckets().await?.into_iter();
    let found = buckets.find(|bucket| bucket.name == name);
    found.ok_or_else(|| {
        let name = name.to_owned();
        Error::Refused { refusal: RequestError::UnknownBucket { name }, attempts: Vec::new() }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn differences_name_both_values_of_each_field_that_differs() {
        let there = Policy::default_bucket(3);
        assert_eq!(differences(&there, &there), "");
        let wanted = Policy { w: 3.into(), siblings_max: 7, ..there.clone() };
        assert_eq!(differences(&there, &wanted), "w is 2, requested 3; siblings_max is 100, requested 7");
    }
}
