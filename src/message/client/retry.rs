//! Retry rules: errors worth a retry, and errors that leave the outcome of a write open.

use super::RequestError;

impl RequestError {
    /// Whether the same request may succeed if it is sent again, to another node or a little later. A
    /// write keeps its request id, so that a retry is safe.
    pub fn is_worth_a_retry(&self) -> bool {
        match self {
            Self::Overloaded { .. }
            | Self::TooManyConnections { .. }
| Self::DiskFull { .. }
            | Self::ClockOff { .. }
            | Self::NotServing { .. }
            | Self::NotStored { .. }
            | Self::OwnersDown { .. }
            | Self::QuorumUnreachable { .. }
            | Self::TimedOut { .. }
            | Self::NotCaughtUp { .. }
            | Self::StoreFailed { .. }
            | Self::Restarted { .. } => true,
            Self::UnknownKind { .. }
            | Self::Malformed { .. }
            | Self::BadFrame { .. }
            | Self::HelloExpected
            | Self::WrongCluster { .. }
            | Self::DuplicateNode { .. }
            | Self::DeclaredLost { .. }
            | Self::SettingDiffers(_)
            | Self::UnknownBucket { .. }
            | Self::KeyLength { .. }
            | Self::ValueTooLarge { .. }
            | Self::AttributesTooLarge { .. }
            | Self::BatchTooLong { .. }
            | Self::AnswerTooLarge { .. }
            | Self::CallTooLarge { .. }
            | Self::BadQuorum { .. }
            | Self::BadContext(_)
            | Self::BadCursor(_)
            | Self::ContextRequired
            | Self::TooManySiblings { .. }
            | Self::RecordTooLarge { .. }
            | Self::BucketExists { .. }
            | Self::BadBucket { .. }
            | Self::LayoutRefused { .. }
// These need another stamp.
| Self::WrongStamp { .. }
| Self::Outranked { .. }
            // The extension of another node would fail over the same request.
            | Self::CallLost { .. } => false,
        }
    }

    /// Whether a write that ends with this error may still be stored on some owners, and be seen by a
    /// later read.
    pub fn leaves_the_outcome_open(&self) -> bool {
        matches!(
            self,
            Self::QuorumUnreachable { .. }
                | Self::Outranked { .. }
                | Self::TimedOut { .. }
                | Self::StoreFailed { .. }
                | Self::Restarted { .. }
                | Self::CallLost { .. }
        )
    }
}
