//! The table of buckets.

use bytesize::ByteSize;
use cartwheel::bucket::Bucket as Policy;
use cartwheel_client::BucketSize;
use serde::Serialize;

use crate::output;
use crate::policy::{default_policy, settings};

/// A bucket, with its estimated size if that is known.
#[derive(Serialize)]
pub struct Row {
    #[serde(flatten)]
    policy: Policy,
    #[serde(skip_serializing_if = "Option::is_none")]
    keys: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    bytes: Option<u64>,
}

impl Row {
    pub fn new(policy: Policy, sizes: &[BucketSize]) -> Self {
        let size = sizes.iter().find(|size| size.name == policy.name);
        Self { keys: size.map(|size| size.keys), bytes: size.map(|size| size.bytes), policy }
    }
}

const HEADINGS: [&str; 8] = ["bucket", "type", "n", "r", "w", "~keys", "~bytes", "options"];

pub fn as_text(rows: &[Row]) -> String {
    let mut table = output::table(&HEADINGS);
    let unknown = || "-".to_owned();
    for Row { policy, keys, bytes } in rows {
        table.add_row([
            policy.name.clone(),
            policy.value_type.to_string(),
            policy.n.to_string(),
            policy.r.to_string(),
            policy.w.to_string(),
            keys.map_or_else(unknown, |keys| keys.to_string()),
            bytes.map_or_else(unknown, |bytes| ByteSize(bytes).display().si().to_string()),
            options(policy),
        ]);
    }
    table.to_string()
}

/// The settings that have no column and differ from their defaults.
fn options(policy: &Policy) -> String {
    let pairs = settings(policy).into_iter().zip(settings(&default_policy(&policy.name)));
    let own = pairs.filter(|(own, default)| own != default && !HEADINGS.contains(&own.0));
    let words = own.map(|((name, value), _)| match value.as_str() {
        "true" => name.to_owned(),
        _ => format!("{name}={value}"),
    });
    words.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_options_are_the_settings_that_differ_from_their_defaults() {
        assert_eq!(options(&Policy::default_bucket(5)), "");
        let policy = Policy { ttl_ms: 1_800_000, ordered: true, ..default_policy("sessions") };
        assert_eq!(options(&policy), "ttl=30m ordered");
    }
}
