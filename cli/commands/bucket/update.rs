//! The arguments of `cartwheel bucket update`.

use cartwheel::limits::N_MAX;
use cartwheel::quorum::QuorumKind;
use cartwheel_client::BucketUpdate;
use cartwheel_http::Ttl;
use clap::Args;

use crate::whole_number;

/// Changes of a policy; omitted options keep their values
#[derive(Debug, Args)]
pub struct Update {
    /// Bucket name
    pub name: String,
    /// Read consistency level: replicas that must reply, as a number, one, quorum, all, local or each
    #[arg(short, long, value_name = "OWNERS")]
    r: Option<QuorumKind>,
    /// Write consistency level: replicas that must acknowledge, as a number, one, quorum, all, local or each
    #[arg(short, long, value_name = "OWNERS")]
    w: Option<QuorumKind>,
    /// Number of replies to a read that must come from owners
    #[arg(long, value_name = "NUMBER", value_parser = whole_number::between::<u8>(0, i64::from(N_MAX)))]
    pr: Option<u8>,
    /// Number of acknowledgements of a write that must come from owners
    #[arg(long, value_name = "NUMBER", value_parser = whole_number::between::<u8>(0, i64::from(N_MAX)))]
    pw: Option<u8>,
    /// Number of acknowledgements of a write that must be synced to disk
    #[arg(long, value_name = "NUMBER", value_parser = whole_number::between::<u8>(0, i64::from(N_MAX)))]
    dw: Option<u8>,
    /// Strict quorum: count only owners, not fallbacks; --strict=false returns to a sloppy quorum
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    strict: Option<bool>,
    /// Maximum length of a key, in bytes
    #[arg(long, value_name = "BYTES")]
    key_len_max: Option<u32>,
    /// Maximum length of a value, in bytes
    #[arg(long, value_name = "BYTES")]
    value_len_max: Option<u32>,
    /// Maximum number of siblings after a put, or of elements of a set
    #[arg(long, value_name = "NUMBER")]
    siblings_max: Option<u32>,
    /// Time to live of later writes that set none, such as 30m, or `never`; stored values keep their expiry
    #[arg(long, value_name = "DURATION")]
    ttl: Option<Ttl>,
    /// Under last-writer-wins, take HTTP writes without the header Cartwheel-Time; a delayed write may replace a later one
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    stamp_on_arrival: Option<bool>,
}

impl Update {
    pub fn changes(&self) -> BucketUpdate {
        BucketUpdate {
            r: self.r,
            w: self.w,
            pr: self.pr,
            pw: self.pw,
            dw: self.dw,
            strict: self.strict,
            key_len_max: self.key_len_max,
            value_len_max: self.value_len_max,
            siblings_max: self.siblings_max,
            ttl_ms: self.ttl.map(|ttl| ttl.0),
            stamp_on_arrival: self.stamp_on_arrival,
        }
    }
}
