//! Options common to all request builders.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cartwheel_wire::message::client::Expiry;

/// Implements the methods for timeout, explain and quorum numbers.
macro_rules! request_options {
    ($builder:ident: $kind:ident: $kind_doc:literal, $($number:ident: $doc:literal),*) => {
        impl $builder {
            /// Sets the timeout of this request with all its attempts.
            pub fn timeout(mut self, timeout: std::time::Duration) -> Self {
                self.timeout = Some(timeout);
                self
            }

            /// Uses a strict quorum for this request: only owners count, not fallbacks.
            pub fn strict(mut self) -> Self {
                self.options.strict = true;
                self
            }

            /// Requests the coordinator's explain events with the reply.
            pub fn explain(mut self) -> Self {
                self.options.explain = true;
                self
            }

            #[doc = $kind_doc]
            #[doc = ""]
            #[doc = "Overrides the bucket's setting for this request: a number, or a name such as `QuorumKind::All`."]
            pub fn $kind(mut self, $kind: impl Into<$crate::QuorumKind>) -> Self {
                self.options.$kind = $kind.into();
                self
            }

            $(
                #[doc = $doc]
                #[doc = ""]
                #[doc = "Overrides the bucket's number for this request."]
                pub fn $number(mut self, $number: u8) -> Self {
                    self.options.$number = $number;
                    self
                }
            )*
        }
    };
}

/// Implements the options of a read.
macro_rules! read_options {
    ($builder:ident) => {
        $crate::options::request_options!($builder:
            r: "Sets the read consistency level: the replicas that must reply.",
                            pr: "Sets the number of replies that must come from owners, not from fallbacks.");

        impl $builder {
            /// Accepts "not found" from fallbacks alone, with an empty context, so that a write can follow while all
            /// owners are down. The key may exist: the new value then becomes a sibling of the existing values.
            pub fn notfound_ok(mut self) -> Self {
                self.options.notfound_ok = true;
                self
            }
        }
    };
}

/// Implements the options of a write.
macro_rules! write_options {
    ($builder:ident) => {
        $crate::options::request_options!($builder:
            w: "Sets the write consistency level: the replicas that must acknowledge.",
                            pw: "Sets the number of acknowledgements that must come from owners, not from fallbacks.",
                            dw: "Sets the number of acknowledgements that must be synced to disk.");
    };
}

/// Implements the expiry of a write. The text says what expires.
macro_rules! expiry_options {
    ($builder:ident: $what:literal) => {
        impl $builder {
            #[doc = concat!("Sets the time to live of ", $what, ", at least a millisecond. The default is that of the bucket.")]
            pub fn ttl(mut self, ttl: std::time::Duration) -> Self {
                self.expiry = Some($crate::options::after(ttl));
                self
            }

            /// Sets the time of the expiry, as [`Value::expires`](crate::Value::expires) gives it, in place of a time to
            /// live. With a time in the past, the write replaces values as usual, and is never seen itself.
            pub fn expires_at(mut self, time: std::time::SystemTime) -> Self {
                self.expiry = Some($crate::options::at(time));
                self
            }

            /// Sets no expiry, even if the bucket has a time to live.
            pub fn no_expiry(mut self) -> Self {
                self.expiry = Some(cartwheel_wire::message::client::Expiry::Never);
                self
            }
        }
    };
}

/// Implements the conditions that only linearizable buckets have.
macro_rules! exact_conditions {
    ($builder:ident) => {
        impl $builder {
            /// Writes only if the key has this [version](crate::Object::version); 0 stands for no value. Otherwise the error
            /// is [`ConditionFailed`](crate::RequestError::ConditionFailed), with the present version and value. The bucket
            /// must be linearizable.
            pub fn if_version(mut self, version: u64) -> Self {
                self.condition = Some(Condition::Version(version));
                self
            }

            /// Like [`if_version`](Self::if_version), for the bytes of the value.
            pub fn if_value(mut self, value: impl Into<Bytes>) -> Self {
                self.condition = Some(Condition::Value(value.into()));
                self
            }
        }
    };
}

/// Implements the attributes that are stored with a value.
macro_rules! attribute_options {
    ($builder:ident) => {
        impl $builder {
            /// Sets the media type stored with the value.
            pub fn content_type(mut self, content_type: impl Into<String>) -> Self {
                self.attributes.content_type = content_type.into();
                self
            }

            /// Adds a metadata entry stored with the value.
            pub fn metadata(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
                self.attributes.metadata.push((name.into(), value.into()));
                self
            }
        }
    };
}

/// Implements the range and the pages of a read in key order. The text names the kind of key.
macro_rules! range_options {
    ($builder:ident: $key:literal) => {
        impl $builder {
            #[doc = concat!("Reads only the ", $key, "s that begin with a prefix.")]
            pub fn prefix(mut self, prefix: impl AsRef<[u8]>) -> Self {
                self.message.prefix = Bytes::copy_from_slice(prefix.as_ref());
                self
            }

            #[doc = concat!("Sets the least ", $key, " of the range.")]
            pub fn start(mut self, start: impl AsRef<[u8]>) -> Self {
                self.message.start = Bytes::copy_from_slice(start.as_ref());
                self
            }

            #[doc = concat!("Sets the ", $key, " before which the range ends.")]
            pub fn end(mut self, end: impl AsRef<[u8]>) -> Self {
                self.message.end = Bytes::copy_from_slice(end.as_ref());
                self
            }

            #[doc = concat!("Begins with the greatest ", $key, " of the range.")]
            pub fn reverse(mut self) -> Self {
                self.message.reverse = true;
                self
            }

            /// Sets the cursor to start from, which is the `next` field of an earlier page of the same range.
            pub fn cursor(mut self, cursor: impl Into<Bytes>) -> Self {
                self.message.cursor = cursor.into();
                self
            }

            /// Sets the most entries of a page, from 1 to 1000, which is the default.
            pub fn limit(mut self, limit: u32) -> Self {
                self.message.limit = limit;
                self
            }

            /// Sets the timeout of each page.
            pub fn timeout(mut self, timeout: Duration) -> Self {
                self.timeout = Some(timeout);
                self
            }
        }
    };
}

pub(crate) fn after(ttl: Duration) -> Expiry {
    Expiry::After(millis(ttl))
}

pub(crate) fn at(time: SystemTime) -> Expiry {
    Expiry::At(millis(time.duration_since(UNIX_EPOCH).unwrap_or_default()))
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX).max(1)
}

/// Implements `IntoFuture` for a request builder.
macro_rules! awaited {
    ($builder:ident => $output:ty) => {
        impl std::future::IntoFuture for $builder {
            type Output = $output;
            type IntoFuture = futures::future::BoxFuture<'static, $output>;

            fn into_future(self) -> Self::IntoFuture {
                Box::pin(self.send())
            }
        }
    };
}

pub(crate) use {
    attribute_options, awaited, exact_conditions, expiry_options, range_options, read_options, request_options,
    write_options,
};
