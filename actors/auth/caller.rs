//! An authenticated client, and its lines in the audit log.

use std::net::IpAddr;
use std::sync::Arc;

use cartwheel::admission::usage::Holder;
use cartwheel::cluster::auth::Audited;
use cartwheel::message::client::RequestError;
use cartwheel::message::hello::PROTOCOL_VERSIONS;
use cartwheel::ring::layout::Principal;

use crate::runtime::{Account, ClientMemory, Trace};

/// The most characters of an error in the audit log. An error may quote an argument of any length.
const OUTCOME_LEN_MAX: usize = 1024;

#[derive(Clone, Debug)]
pub struct Caller {
    pub(crate) principal: Principal,
    pub(super) address: IpAddr,
    account: Arc<Account>,
    /// Whether the node itself is the caller, and so may write the buckets of the nodes.
    pub(super) is_node: bool,
    /// The protocol version of the caller's connection; the newest at the ports of other protocols.
    pub(crate) version: u16,
    /// The request in progress, for the slow log.
    pub trace: Trace,
}

impl Caller {
    pub(super) fn new(principal: Principal, address: IpAddr, memory: &ClientMemory) -> Self {
        let mut holders = vec![Holder::Address(address)];
        if let Principal::User { name, .. } = &principal {
            holders.push(Holder::User(name.clone()));
        }
        let version = PROTOCOL_VERSIONS.max;
        Self { principal, address, account: memory.open(holders), is_node: false, version, trace: Trace::default() }
    }

    pub fn principal(&self) -> &Principal {
        &self.principal
    }

    /// The memory of the caller's connection. A server counts all that it buffers for the caller here.
    pub fn account(&self) -> &Arc<Account> {
        &self.account
    }

    /// An extension may read every bucket, and write all but those of the nodes.
    pub(crate) fn of_extension() -> Self {
        Self {
            principal: Principal::Anonymous,
            address: std::net::Ipv4Addr::LOCALHOST.into(),
            account: Arc::default(),
            is_node: false,
            version: PROTOCOL_VERSIONS.max,
            trace: Trace::default(),
        }
    }

    /// The node itself, at the cost of this caller's memory: for the buckets that the node keeps on the caller's behalf.
    #[must_use]
    pub fn as_node(&self) -> Self {
        Self { principal: Principal::Anonymous, is_node: true, ..self.clone() }
    }

    pub(crate) fn audit(&self, Audited { command, arguments }: &Audited, outcome: &str) {
        tracing::info!(target: "audit", user = %self.principal, address = %self.address, %command, %arguments, "{outcome}");
    }

    pub(crate) fn audit_outcome(&self, command: &Audited, error: Option<&RequestError>) {
        match error {
            None => self.audit(command, "done"),
            // The decoder's text may quote a password.
            Some(RequestError::Malformed { .. }) => self.audit(command, "failed: malformed"),
            Some(error) => {
                let outcome: String = format!("failed: {error}").chars().take(OUTCOME_LEN_MAX).collect();
                self.audit(command, &outcome.replace(char::is_control, " "));
            }
        }
    }
}
