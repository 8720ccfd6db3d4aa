//! Possible errors of each kind of request.

use super::history::{HistoryClose, HistoryRead};
use super::watch::Watch;
use super::{
    AcceptDataLoss, AskExtension, BackupEnd, BucketChange, BucketCreate, ClusterUpgrade, Delete, DeleteBatch, Erase,
    Get, GetBatch, GetSnapshot, JobsChange, KeyLogRead, LayoutCancel, LayoutCommit, LayoutPlan, LayoutStage, List,
    ListItems, Locate, MemberChange, MetadataExport, Put, PutBatch, Query, RecordMerge, RequestError, RestoreBegin,
    RestoreEnd, Scan, SliceLeaves, SliceRead, SliceWrite, Tombstone, Transact, UserChange,
};
use super::{HistoryLease, LoadChange, LoadWrite};
use crate::message::hello::Hello;
use crate::message::{Kind, Message};

impl RequestError {
    /// Whether a client's request of this kind can end with this error. Few errors fail a whole batch. An item of a
    /// batch can fail with the errors of a single request, or with `AnswerTooLarge`.
    pub fn can_end(&self, kind: Kind) -> bool {
        match kind {
            // An extension's handler may return any other error too.
            AskExtension::KIND => {
                matches!(self, Self::NotServing { .. } | Self::CallLost { .. } | Self::AnswerTooLarge { .. })
                    || self.is_general_error_of(kind)
            }
            // It creates buckets and users.
            RestoreBegin::KIND => {
                self.is_general_error_of(BucketCreate::KIND) || self.is_general_error_of(UserChange::KIND)
            }
            // Each changes one setting in the metadata.
            RestoreEnd::KIND | BackupEnd::KIND | ClusterUpgrade::KIND | Erase::KIND | AcceptDataLoss::KIND => {
                self.is_general_error_of(JobsChange::KIND)
            }
            HistoryLease::KIND | LoadChange::KIND => {
                self.can_end(BucketChange::KIND) || self.can_end(BucketCreate::KIND) || *self == Self::TimeUnverified
            }
            LoadWrite::KIND => self.is_general_error_of(SliceWrite::KIND) || matches!(self, Self::OwnersDown { .. }),
            KeyLogRead::KIND => self.is_general_error_of(SliceRead::KIND),
            BucketChange::KIND => matches!(self, Self::ConditionFailed { .. }) || self.is_general_error_of(kind),
            Watch::KIND => is_watch_error(self) || self.is_general_error_of(kind),
            HistoryRead::KIND | HistoryClose::KIND => {
                is_watch_error(self) || matches!(self, Self::BadCursor(_)) || self.is_general_error_of(kind)
            }
            RecordMerge::KIND => is_merge_error(self) || self.is_general_error_of(kind),
            Query::KIND => is_query_error(self) || self.is_general_error_of(Get::KIND),
            // A prefix in a partitioned bucket is read by a query.
            Scan::KIND => self.is_general_error_of(kind) || self.is_general_error_of(Get::KIND),
            Transact::KIND => {
                is_transaction_error(self) || self.is_general_error_of(Put::KIND) && !is_single_key_error(self)
            }
            GetSnapshot::KIND => is_snapshot_error(self) || self.is_general_error_of(Get::KIND),
            _ => self.is_general_error_of(kind),
        }
    }

    /// The rule for the kinds that `can_end` does not derive from other kinds.
    fn is_general_error_of(&self, kind: Kind) -> bool {
        match self {
            // A node of another version may not know the request's kind, or may not decode its body.
            Self::UnknownKind { .. } | Self::Malformed { .. } | Self::VersionInactive { .. } | Self::Other { .. } => {
                true
            }
            Self::Unauthenticated { .. } | Self::Forbidden { .. } => true,
            Self::HelloExpected | Self::WrongCluster { .. } | Self::TlsRequired => kind == Hello::KIND,
            Self::UnsupportedVersion { .. } => matches!(kind, Hello::KIND | MetadataExport::KIND),
            Self::Overloaded { .. } => !matches!(kind, PutBatch::KIND | DeleteBatch::KIND),
            Self::TimedOut { .. } | Self::Restarted { .. } => kind != Hello::KIND && !is_batch(kind),
            Self::BatchTooLong { .. } => is_batch(kind) || matches!(kind, Get::KIND | Put::KIND),
            Self::UnknownBucket { .. } => {
                names_a_key(kind)
                    || lists(kind)
                    || matches!(kind, BucketChange::KIND | LayoutStage::KIND | SliceWrite::KIND)
            }
            Self::KeyLength { .. } | Self::BadPartitionKey { .. } => names_a_key(kind),
            Self::BadTransaction { .. } => writes(kind),
            Self::Restoring { .. } => writes(kind) || lists(kind) || matches!(kind, Get::KIND | BucketChange::KIND),
            Self::BadQuorum { .. } | Self::BadContext(_) | Self::WrongType { .. } | Self::TimeUnverified => {
                kind == Get::KIND || writes(kind)
            }
            Self::QuorumUnreachable { .. } => writes(kind) || kind == Get::KIND || changes_metadata(kind),
            Self::OwnersDown { .. } => names_a_key(kind) || lists(kind),
            Self::RecordTooLarge { .. } | Self::NotCaughtUp { .. } | Self::NoOwnerReplied { .. } => kind == Get::KIND,
            Self::ContextRequired | Self::ConditionFailed { .. } | Self::NotLinearizable { .. } => writes(kind),
            Self::ClockOff { .. } | Self::WrongStamp { .. } | Self::Outranked { .. } | Self::RetryTooLate => {
                writes(kind)
            }
            Self::RateLimited { .. } => writes(kind) || lists(kind) || kind == Get::KIND,
            Self::NotStored { .. } => writes(kind) || kind == SliceWrite::KIND,
            Self::DiskFull { .. } => matches!(kind, Put::KIND | SliceWrite::KIND),
            Self::NotServing { .. } => {
                writes(kind) || matches!(kind, Get::KIND | Hello::KIND | BucketCreate::KIND) || is_slice_request(kind)
            }
            Self::StoreFailed { .. } => {
                writes(kind)
                    || is_voted_on(kind)
                    || matches!(kind, Tombstone::KIND | SliceRead::KIND | SliceWrite::KIND)
            }
            Self::LayoutUndecided { .. } => is_voted_on(kind),
            Self::LayoutRefused { .. } => is_voted_on(kind) || stages(kind),
            Self::ValueTooLarge { .. } | Self::AttributesTooLarge { .. } | Self::SetFull { .. } => kind == Put::KIND,
            Self::CounterOverflow { .. } | Self::BoundExceeded { .. } | Self::NotAnInteger => kind == Put::KIND,
            Self::IncrementInDoubt | Self::QuotaExceeded { .. } | Self::TooManySiblings { .. } => kind == Put::KIND,
            Self::BadCursor(_) => lists(kind),
            Self::NotOrdered { .. } => kind == Scan::KIND,
            Self::NoFeed { .. } | Self::StaleCursor { .. } => kind == Watch::KIND,
            Self::NotInHistory { .. } => matches!(kind, HistoryRead::KIND | HistoryClose::KIND),
            Self::BadUser { .. } => kind == UserChange::KIND,
            Self::BucketExists { .. } => kind == BucketCreate::KIND,
            Self::BadBucket { .. } => matches!(kind, BucketCreate::KIND | BucketChange::KIND),
            Self::NotPartitioned { .. } => kind == Query::KIND,
            Self::NotAnItem { .. } => kind == Put::KIND,
            Self::TransactionFailed { .. } | Self::TransactionAborted { .. } | Self::RequestIdReused => {
                kind == Transact::KIND
            }
            // These errors end a connection, an item of a batch, or a request of a node or an extension.
            Self::BadFrame { .. }
            | Self::AnswerTooLarge { .. }
            | Self::DuplicateNode { .. }
            | Self::ForceRemoved { .. }
            | Self::Decommissioned { .. }
            | Self::SettingDiffers(_)
            | Self::TooManyConnections { .. }
            | Self::CallTooLarge { .. }
            | Self::BadReply { .. }
            | Self::CallLost { .. } => false,
        }
    }
}

fn is_query_error(error: &RequestError) -> bool {
    matches!(error, RequestError::NotPartitioned { .. } | RequestError::BadCursor(_))
}

fn is_transaction_error(error: &RequestError) -> bool {
    use RequestError::{RequestIdReused, TransactionAborted, TransactionFailed};
    matches!(error, TransactionFailed { .. } | TransactionAborted { .. } | RequestIdReused)
}

/// The errors of puts that no transaction has.
fn is_single_key_error(error: &RequestError) -> bool {
    use RequestError::{
        BadContext, BadQuorum, BatchTooLong, BoundExceeded, ConditionFailed, ContextRequired, CounterOverflow,
        IncrementInDoubt, NotAnInteger, Outranked, SetFull, TooManySiblings, WrongStamp, WrongType,
    };
    matches!(error, ConditionFailed { .. } | BoundExceeded { .. } | NotAnInteger | WrongStamp { .. })
        || matches!(error, BadContext(_) | BadQuorum { .. } | BatchTooLong { .. } | ContextRequired | WrongType { .. })
        || matches!(error, CounterOverflow { .. } | IncrementInDoubt | Outranked { .. })
        || matches!(error, SetFull { .. } | TooManySiblings { .. })
}

/// The errors of a snapshot read beyond those of a get. Keys that keep changing are read by a transaction.
fn is_snapshot_error(error: &RequestError) -> bool {
    use RequestError::{
        AnswerTooLarge, BadTransaction, ClockOff, DiskFull, NotLinearizable, NotStored, TransactionAborted,
    };
    matches!(error, AnswerTooLarge { .. } | BadTransaction { .. } | NotLinearizable { .. })
        || matches!(error, ClockOff { .. } | DiskFull { .. } | NotStored { .. } | TransactionAborted { .. })
}

fn is_merge_error(error: &RequestError) -> bool {
    use RequestError::{KeyLength, NotServing, NotStored, UnknownBucket};
    matches!(error, UnknownBucket { .. } | KeyLength { .. } | NotServing { .. } | NotStored { .. })
}

fn is_watch_error(error: &RequestError) -> bool {
    use RequestError::{
        KeyLength, NotServing, OwnersDown, QuorumUnreachable, Restoring, TimeUnverified, UnknownBucket,
    };
    matches!(error, UnknownBucket { .. } | KeyLength { .. } | NotServing { .. } | Restoring { .. })
        || matches!(error, OwnersDown { .. } | QuorumUnreachable { .. } | TimeUnverified)
}

fn writes(kind: Kind) -> bool {
    matches!(kind, Put::KIND | Delete::KIND)
}

fn lists(kind: Kind) -> bool {
    matches!(kind, List::KIND | ListItems::KIND | Scan::KIND)
}

fn names_a_key(kind: Kind) -> bool {
    matches!(kind, Get::KIND | Put::KIND | Delete::KIND | Locate::KIND | Tombstone::KIND)
}

fn is_batch(kind: Kind) -> bool {
    matches!(kind, GetBatch::KIND | PutBatch::KIND | DeleteBatch::KIND)
}

fn is_slice_request(kind: Kind) -> bool {
    matches!(kind, SliceRead::KIND | SliceLeaves::KIND | SliceWrite::KIND)
}

fn stages(kind: Kind) -> bool {
    matches!(kind, MemberChange::KIND | LayoutPlan::KIND)
}

fn changes_metadata(kind: Kind) -> bool {
    matches!(kind, BucketCreate::KIND | BucketChange::KIND | JobsChange::KIND | LayoutStage::KIND | UserChange::KIND)
}

fn is_voted_on(kind: Kind) -> bool {
    changes_metadata(kind) || matches!(kind, LayoutCommit::KIND | LayoutCancel::KIND)
}
