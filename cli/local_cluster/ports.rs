//! Check of the ports of a local cluster before anything is started: a node that failed on its port
//! would leave files behind, and another cluster might reply on that port.

use std::io;
use std::net::TcpListener;

use super::Plan;

/// An address that a node can't listen on.
#[derive(Debug, thiserror::Error)]
#[error("can't listen on {address}: {cause}")]
pub struct PortError {
    address: String,
    cause: io::Error,
}

impl PortError {
    pub fn advice(&self) -> &'static str {
        match self.cause.kind() {
            io::ErrorKind::AddrInUse => {
                "Another process uses this port: stop it, or choose other ports with --port."
            }
            _ => "Choose other ports with --port.",
        }
    }
}

/// Binds all ports of a plan for a moment, all at once, so that duplicates fail too.
pub fn probe(plan: &Plan) -> Result<(), PortError> {
    let addresses = plan
        .nodes
        .iter()
        .flat_map(|node| [&node.client, &node.bridge]);
    let taken = addresses.map(|address| {
        TcpListener::bind(address).map_err(|cause| {
            let address = address.clone();
            PortError { address, cause }
        })
    });
    taken.collect::<Result<Vec<_>, _>>().map(drop)
}
