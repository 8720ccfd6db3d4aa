//! Options common to all request builders.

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

pub(crate) use {awaited, read_options, request_options, write_options};
