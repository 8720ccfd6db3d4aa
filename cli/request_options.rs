//! Options of a request: context and consistency level.

use cartwheel::limits::N_MAX;
use cartwheel::ring::quorum::QuorumKind;
use cartwheel_client::Remove;
use cartwheel_client::{Add, Expire, Replace};
use cartwheel_client::{Context, Delete, DeleteBatch, Get, GetBatch, Increment, Put};
use cartwheel_http::Ttl;
use clap::Args;

use crate::tokens::ContextToken;
use crate::whole_number::{self, OutOfBounds};

/// Options of a read.
#[derive(Clone, Debug, Default, Args)]
pub struct ReadOptions {
    #[command(flatten)]
    seen: Seen,
    #[command(flatten)]
    numbers: ReadNumbers,
    #[command(flatten)]
    counted: Counted,
    /// Ignored: a write option, accepted so that scripts can pass every command the same options
    #[arg(short, long, hide = true)]
    w: Option<QuorumKind>,
}

/// Options of a write.
#[derive(Clone, Debug, Default, Args)]
pub struct WriteOptions {
    #[command(flatten)]
    seen: Seen,
    #[command(flatten)]
    numbers: WriteNumbers,
    #[command(flatten)]
    counted: Counted,
    /// Ignored: a read option, accepted so that scripts can pass every command the same options
    #[arg(short, long, hide = true)]
    r: Option<QuorumKind>,
}

/// Options of a command that reads and writes.
#[derive(Clone, Debug, Default, Args)]
pub struct RequestOptions {
    #[command(flatten)]
    seen: Seen,
    #[command(flatten)]
    of_reads: ReadNumbers,
    #[command(flatten)]
    of_writes: WriteNumbers,
    #[command(flatten)]
    counted: Counted,
}

/// Options of an operation on a set or a counter, which has no context.
#[derive(Clone, Debug, Default, Args)]
pub struct UpdateOptions {
    #[command(flatten)]
    numbers: WriteNumbers,
    #[command(flatten)]
    counted: Counted,
}

/// Time to live of a write.
#[derive(Clone, Copy, Debug, Default, Args)]
pub struct Expiry {
    /// Time to live, such as 90s, 30m or 7d, or `never` [default: that of the bucket]
    #[arg(long, value_name = "DURATION")]
    pub ttl: Option<Ttl>,
}

/// The conditions of a write to a linearizable bucket.
#[derive(Debug, Args)]
#[group(multiple = false, conflicts_with = "context")]
pub struct Expected {
    /// Only if the key has this version, from `get -o json`; else the exit code is 3. Needs a linearizable bucket
    #[arg(long, value_name = "VERSION")]
    pub if_version: Option<u64>,
    /// Only if the key has this value; else the exit code is 3. Needs a linearizable bucket
    #[arg(long, value_name = "VALUE", allow_negative_numbers = true)]
    pub if_value: Option<std::ffi::OsString>,
}

/// Context of an earlier read or write.
#[derive(Clone, Debug, Default, Args)]
struct Seen {
    /// Context (vector clock) that an earlier read or write of the key returned
    #[arg(long, value_name = "TOKEN")]
    context: Option<ContextToken>,
}

/// Which replicas count toward the quorum.
#[derive(Clone, Copy, Debug, Default, Args)]
struct Counted {
    /// Strict quorum: count only owners, not fallbacks (no sloppy quorum)
    #[arg(long)]
    strict: bool,
}

/// Quorum numbers that override the bucket's for one read.
#[derive(Clone, Debug, Default, Args)]
struct ReadNumbers {
    /// Read consistency level: replicas that must reply, as a number, one, quorum, all, `local` (a majority in the
    /// node's zone) or `each` (a majority in every zone)
    #[arg(short, long, value_name = "OWNERS")]
    r: Option<QuorumKind>,
    /// Number of replies to a read that must come from owners
    #[arg(long, value_name = "NUMBER", value_parser = quorum_number())]
    pr: Option<u8>,
    /// Accept "not found" from fallbacks when no owner of the key replies, although the key may exist
    #[arg(long)]
    notfound_ok: bool,
}

/// Quorum numbers that override the bucket's for one write.
#[derive(Clone, Debug, Default, Args)]
struct WriteNumbers {
    /// Write consistency level: replicas that must acknowledge, as a number, one, quorum, all, `local` (a majority in
    /// the node's zone) or `each` (a majority in every zone)
    #[arg(short, long, value_name = "OWNERS")]
    w: Option<QuorumKind>,
    /// Number of acknowledgements of a write that must come from owners
    #[arg(long, value_name = "NUMBER", value_parser = quorum_number())]
    pw: Option<u8>,
    /// Number of acknowledgements of a write that must be synced to disk
    #[arg(long, value_name = "NUMBER", value_parser = quorum_number())]
    dw: Option<u8>,
}

fn quorum_number() -> impl Fn(&str) -> Result<u8, OutOfBounds> + Clone {
    whole_number::between(1, N_MAX.into())
}

/// Sets the given quorum numbers on a request of the client library.
macro_rules! with_numbers {
    ($request:expr, $options:expr, $numbers:ident, $($number:ident),*) => {{
        let mut request = $request;
        $(if let Some(number) = $options.$numbers.$number {
            request = request.$number(number);
        })*
        if $options.counted.strict { request.strict() } else { request }
    }};
}

impl ReadNumbers {
    fn allow(&self, request: Get) -> Get {
        if self.notfound_ok { request.notfound_ok() } else { request }
    }
}

impl ReadOptions {
    pub fn read(&self, request: Get) -> Get {
        with_numbers!(self.numbers.allow(request), self, numbers, r, pr).context(self.seen.context())
    }
}

impl WriteOptions {
    pub fn replace(&self, request: Replace) -> Replace {
        with_numbers!(request, self, numbers, w, pw, dw)
    }

    pub fn put(&self, request: Put) -> Put {
        with_numbers!(request, self, numbers, w, pw, dw).context(self.seen.context())
    }
}

impl UpdateOptions {
    pub fn add(&self, request: Add) -> Add {
        with_numbers!(request, self, numbers, w, pw, dw)
    }

    pub fn remove(&self, request: Remove) -> Remove {
        with_numbers!(request, self, numbers, w, pw, dw)
    }

    pub fn increment(&self, request: Increment) -> Increment {
        with_numbers!(request, self, numbers, w, pw, dw)
    }

    pub fn update_map(&self, request: cartwheel_client::MapUpdate) -> cartwheel_client::MapUpdate {
        with_numbers!(request, self, numbers, w, pw, dw)
    }

    pub fn expire(&self, request: Expire) -> Expire {
        with_numbers!(request, self, numbers, w, pw, dw)
    }
}

/// Sets the time to live of an [`Expiry`] on any write of the client library.
macro_rules! with_expiry {
    ($request:expr, $expiry:expr) => {
        match $expiry.ttl.map(cartwheel_http::Ttl::duration) {
            Some(Some(ttl)) => $request.ttl(ttl),
            Some(None) => $request.no_expiry(),
            None => $request,
        }
    };
}
pub(crate) use with_expiry;

impl RequestOptions {
    /// Whether `-w` is given, and none of the read options.
    pub fn sets_only_w(&self) -> bool {
        let ReadNumbers { r, pr, notfound_ok } = &self.of_reads;
        self.of_writes.w.is_some() && r.is_none() && pr.is_none() && !notfound_ok
    }

    pub fn read_batch(&self, request: GetBatch) -> GetBatch {
        with_numbers!(request, self, of_reads, r, pr)
    }

    pub fn delete_batch(&self, request: DeleteBatch) -> DeleteBatch {
        with_numbers!(request, self, of_writes, w, pw, dw)
    }

    pub fn context(&self) -> Option<Context> {
        self.seen.context.clone().map(|token| token.0)
    }

    pub fn read(&self, request: Get) -> Get {
        with_numbers!(self.of_reads.allow(request), self, of_reads, r, pr).context(self.seen.context())
    }

    pub fn put(&self, request: Put) -> Put {
        with_numbers!(request, self, of_writes, w, pw, dw).context(self.seen.context())
    }

    /// Adds these options to a delete, except the context, which the delete already has.
    pub fn delete(&self, request: Delete) -> Delete {
        with_numbers!(request, self, of_writes, w, pw, dw)
    }
}

impl Seen {
    /// The context, empty if none was given.
    fn context(&self) -> Context {
        self.context.clone().unwrap_or_default().0
    }
}

/// Sets the condition of an [`Expected`] on a put or a delete.
macro_rules! with_expected {
    ($request:expr, $expected:expr) => {
        match ($expected.if_version, &$expected.if_value) {
            (Some(version), _) => $request.if_version(version),
            (_, Some(value)) => $request.if_value($crate::tokens::word(value.clone())),
            _ => $request,
        }
    };
}
pub(crate) use with_expected;
