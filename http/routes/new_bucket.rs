//! The policy of a new bucket, with defaults.

use cartwheel::bucket::{Bucket, BucketDurability, ValueType};
use cartwheel::limits::N_DEFAULT;
use cartwheel::quorum::QuorumKind;
use cartwheel::version::ConflictRule;
use schemars::JsonSchema;
use serde::Deserialize;

/// The fields of `Bucket`. A field that is left out gets the default of `cartwheel bucket create`.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewBucket {
    name: String,
    n: Option<u8>,
    r: Option<QuorumKind>,
    w: Option<QuorumKind>,
    pr: Option<u8>,
    pw: Option<u8>,
    dw: Option<u8>,
    strict: Option<bool>,
    conflict: Option<ConflictRule>,
    durability: Option<BucketDurability>,
    key_len_max: Option<u32>,
    value_len_max: Option<u32>,
    siblings_max: Option<u32>,
    ttl_ms: Option<u64>,
    ordered: Option<bool>,
    value_type: Option<ValueType>,
    stamp_on_arrival: Option<bool>,
}

impl NewBucket {
    pub fn policy(self) -> Bucket {
        let default = Bucket::default_bucket(self.n.unwrap_or(N_DEFAULT));
        let value_type = self.value_type.unwrap_or(default.value_type);
        Bucket {
            name: self.name,
            r: self.r.unwrap_or(default.r),
            w: self.w.unwrap_or(default.w),
            pr: self.pr.unwrap_or(default.pr),
            pw: self.pw.unwrap_or(default.pw),
            dw: self.dw.unwrap_or(default.dw),
            strict: self.strict.unwrap_or(default.strict),
            conflict: self.conflict.unwrap_or(default.conflict),
            durability: self.durability.unwrap_or(default.durability),
            key_len_max: self.key_len_max.unwrap_or(default.key_len_max),
            value_len_max: self.value_len_max.unwrap_or(default.value_len_max),
            siblings_max: self.siblings_max.unwrap_or(default.siblings_max),
            ttl_ms: self.ttl_ms.unwrap_or(default.ttl_ms),
            ordered: self.ordered.unwrap_or(default.ordered),
            value_type,
            stamp_on_arrival: self.stamp_on_arrival.unwrap_or(default.stamp_on_arrival),
            ..default
        }
    }
}
