//! Anti-entropy repair (the Dynamo paper, 4.7; REPLICATION.md, "The Merkle tree"), and the scrub.
//!
//! In an *exchange* one owner descends the Merkle trees of another, pulls the records that it lacks, and then joins the
//! peer's slice clocks. Rebalancing and rebuilds copy records with the same exchange.

mod contents;
mod descent;
mod exchange;
mod proofs;
mod pulling;
mod records_reply;
mod schedule;
mod scrub;
mod set_sums;

pub use contents::{Contents, ContentsRead};
pub use contents::{Detail, PullRounds};
pub use descent::{Descent, Ended, Found};
pub use exchange::{Exchange, Exchanged};
pub use proofs::Proofs;
pub use pulling::{Doubtful, PullError, Pulling};
pub use records_reply::RecordsReply;
pub use schedule::{ExchangeStats, RepairSchedule};
pub use scrub::{Scrub, Scrubbed};
pub use set_sums::{Difference, SetSums};
