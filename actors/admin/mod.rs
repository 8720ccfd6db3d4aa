//! Requests for the node itself: status, counters, buckets, ring.

mod backup;
mod commit;
mod layout;
mod leases;
mod loads;
mod lost_slices;
mod metadata;
mod removal;
mod ring;
mod status;
mod users;

pub use backup::BackupAdmin;
pub use layout::LayoutAdmin;
pub(crate) use leases::end_expired_leases;
pub use loads::LoadAdmin;
pub use metadata::MetadataAdmin;
pub use ring::{founding_routes, routes as ring_routes};
pub use status::routes as survey_routes;
pub use status::{HostFacts, StatusAdmin};
pub use users::UserAdmin;

use actix::MailboxError;
use cartwheel::message::client::RequestError;
use cartwheel::node::NodeId;

/// Flattens the reply of a local actor. A message lost in the actor's restart becomes an error.
fn flatten<T>(node: NodeId, sent: Result<Result<T, RequestError>, MailboxError>) -> Result<T, RequestError> {
    sent.unwrap_or(Err(RequestError::Restarted { node }))
}
