//! Who works on a cluster: anybody's code over a client that records, our own workers, and who
//! looks at everything when all are done.

mod auditor;
mod backups;
mod cluster;
mod last_look;
mod layout_commands;
mod lives;
mod many_keys;
mod metadata_commands;
mod notebook;
mod operator;
mod recorded;
mod recovery;
mod typed_client;
mod typed_load;
mod typed_worker;
mod work;
mod worker;
mod writing;

pub(crate) use auditor::{AUDITOR, Auditor, heal_always};
pub use cluster::{ClientResult, Cluster};
pub use layout_commands::{change_layouts, change_member};
pub(crate) use lives::{ClientCode, Killer, Lives, end_the_rest};
pub use notebook::Notebook;
pub(crate) use operator::operate;
pub use recorded::{
    RecordedBucket, RecordedClient, RecordedDelete, RecordedDeleteBatch, RecordedGet, RecordedGetBatch, RecordedList,
    RecordedPut, RecordedPutBatch,
};
pub(crate) use typed_load::TypedLoad;
pub use work::{Temper, work};
