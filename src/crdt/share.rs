//! The values of a counter's versions. All numbers are big-endian.
//!
//! ```text
//!   run    1 u8 | first u64 | total i128
//!   base   2 u8 | parent dot | sum i128 | (origin u64 | first u64 | last u64 | total i128)*
//! ```

use std::collections::BTreeMap;

use bytes::{Buf, BufMut, Bytes};

use crate::version::{Dot, Origin, Version};

const RUN: u8 = 1;
const BASE: u8 = 2;

/// A run is a sequence of increments by one origin, each of which replaces the one before. The dot of its first increment
/// names the run.
pub(super) type Runs = BTreeMap<Dot, Progress>;

/// A run up to the increment with the counter `last`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Progress {
    pub(super) last: u64,
    pub(super) total: i128,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Share {
    Run(Dot, Progress),
    Base(Base),
}

/// The sum of folded runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Base {
    /// The greatest dot of the bases that this base has replaced. Bases with the same parent are concurrent folds.
    pub(super) parent: Dot,
    pub(super) sum: i128,
    /// How far `sum` includes the runs that may have another version, or be in a concurrent fold.
    pub(super) included: Runs,
}

impl Share {
    pub(super) fn of(version: &Version) -> Option<Self> {
        let mut bytes = &version.bytes()?[..];
        let Dot {
            origin,
            counter: last,
        } = version.dot;
        if bytes.try_get_u8().ok()? == RUN {
            let first = Dot {
                origin,
                counter: bytes.try_get_u64().ok()?,
            };
            return Some(Self::Run(
                first,
                Progress {
                    last,
                    total: bytes.try_get_i128().ok()?,
                },
            ));
        }
        let (parent, sum, mut included) =
            (dot(&mut bytes)?, bytes.try_get_i128().ok()?, Runs::new());
        while !bytes.is_empty() {
            included.insert(
                dot(&mut bytes)?,
                Progress {
                    last: bytes.try_get_u64().ok()?,
                    total: bytes.try_get_i128().ok()?,
                },
            );
        }
        Some(Self::Base(Base {
            parent,
            sum,
            included,
        }))
    }

    pub(super) fn to_bytes(&self) -> Bytes {
        let mut bytes = Vec::new();
        match self {
            Self::Run(first, progress) => {
                bytes.put_u8(RUN);
                bytes.put_u64(first.counter);
                bytes.put_i128(progress.total);
            }
            Self::Base(Base {
                parent,
                sum,
                included,
            }) => {
                bytes.put_u8(BASE);
                [parent.origin.0, parent.counter]
                    .into_iter()
                    .for_each(|number| bytes.put_u64(number));
                bytes.put_i128(*sum);
                for (first, Progress { last, total }) in included {
                    [first.origin.0, first.counter, *last]
                        .into_iter()
                        .for_each(|number| bytes.put_u64(number));
                    bytes.put_i128(*total);
                }
            }
        }
        bytes.into()
    }
}

fn dot(bytes: &mut &[u8]) -> Option<Dot> {
    Some(Dot {
        origin: Origin(bytes.try_get_u64().ok()?),
        counter: bytes.try_get_u64().ok()?,
    })
}
