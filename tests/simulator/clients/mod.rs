//! Who works on a cluster: anybody's code over a client that records, our own workers, and who
//! looks at everything when all are done.

mod auditor;
mod backups;
mod bucket_sizes;
mod cluster;
mod copies;
mod copying;
mod dynamodb;
mod final_reads;
mod greedy;
mod histories;
mod history_restores;
mod http_client;
mod idle;
mod incarnations;
mod instants;
mod journal;
mod layout_commands;
mod loads;
mod many_keys;
mod metadata_commands;
mod old_copy;
mod operator;
mod partitions;
mod prober;
mod races;
mod recorded;
mod recovery;
mod redis_client;
mod redis_transactions;
mod registers;
mod tail_latency;
mod transactions;
mod true_times;
mod typed_client;
mod typed_worker;
mod verdicts;
mod work;
mod worker;
mod writing;

pub(crate) use auditor::{AUDITOR, Auditor, heal_always};
pub use backups::Machine as BackupMachine;
pub use cluster::{ClientResult, Cluster};
pub(crate) use copying::copy;
pub use dynamodb::{Call, DYNAMODB_PORT, Failure, Sdk, table_definition};
pub(crate) use greedy::flood;
pub use history_restores::{
    back_up_beside_writes, follow_after_lost_files, follow_beside_a_backup, follow_ending_histories,
};
pub(crate) use http_client::HTTP_PORT;
pub(crate) use incarnations::{ClientCode, Incarnations, Killer, drop_remaining_tasks};
pub use instants::{VAULT, back_up_vault, create_vault, export_vault, transfer, vault_repository};
pub use journal::WriteJournal;
pub use layout_commands::{change_layouts, change_member};
pub use loads::Loading;
pub(crate) use old_copy::{CLIENT_OF_COPY, use_old_copy};
pub(crate) use operator::operate;
pub(crate) use prober::probe;
pub(crate) use races::race;
pub use recorded::{RecordedBucket, RecordedClient};
pub(crate) use recovery::accept_losses;
pub use tail_latency::check_tail_latency;
pub(crate) use typed_worker::TypedLoad;
pub use work::{RetryPolicy, work};

pub(crate) use copies::keep_copies;

pub use redis_client::REDIS_PORT;
