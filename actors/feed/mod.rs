//! The change feed: a node serves its change log to its peers, and watches to its clients. `src/feed/` has the rules.

mod events;
mod inheritance;
mod record_scan;
mod source;
mod tails;
pub(crate) mod trim;
mod watches;

pub use inheritance::inherit_log_ends;
pub use tails::Tails;
pub use trim::trim;
pub use watches::Watches;

pub fn routes(watches: Watches, router: &mut crate::bridge::Router) {
    let node = std::sync::Arc::clone(&watches.node);
    router.route(move |read| source::changes(node.clone(), read));
    let watches = std::sync::Arc::new(watches);
    router.route_command(move |watch, envelope| watches.clone().serve(watch, envelope));
}
