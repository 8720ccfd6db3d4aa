//! Tests of the client with a scripted node over real sockets, and one test in the simulated network.
#![allow(clippy::unwrap_used, reason = "a suite: what it does outside of test functions may panic too")]

mod bad_answers;
mod batches;
mod clusters;
mod deadlines;
mod endpoints;
mod following;
mod hedging;
mod mirrors;
mod names;
mod outages;
mod pipelining;
mod request_ids;
mod requests;
mod restamping;
mod retries;
mod script;
mod simulation;
