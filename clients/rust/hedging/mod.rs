//! Hedged requests (Dean and Barroso, "The Tail at Scale", 2013), and the pings that find sick endpoints.
//!
//! A request is *late* after twice the recent 95th percentile of its class. A late request pings its endpoint, and
//! another endpoint as a *witness*. An endpoint is *avoided* if it says that it is sick, or stays silent although the
//! witness has replied. A get is hedged when it is late; other requests only when their endpoint is avoided.

pub(crate) mod hedger;
pub(crate) mod policy;
pub(crate) mod safety;
