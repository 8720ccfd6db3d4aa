//! Checks that the ports of a local cluster are free before any node starts. A node that fails to bind its port would
//! leave files behind, and another cluster might reply on that port.

use std::io;
use std::net::TcpListener;

use super::Plan;

#[derive(Debug, thiserror::Error)]
#[error("can't listen on {address}: {cause}")]
pub struct PortError {
    address: String,
    cause: io::Error,
}

impl PortError {
    pub fn advice(&self) -> &'static str {
        match self.cause.kind() {
            io::ErrorKind::AddrInUse => "Another process uses this port: stop it, or choose other ports with --port.",
            _ => "Choose other ports with --port.",
        }
    }
}

/// Briefly binds all ports of a plan at the same time, so that a port used twice fails too.
pub fn probe(plan: &Plan) -> Result<(), PortError> {
    let addresses =
        plan.nodes.iter().flat_map(|node| [&node.client, &node.bridge, &node.http, &node.redis, &node.dynamodb]);
    let taken = addresses.map(|address| {
        TcpListener::bind(address).map_err(|cause| {
            let address = address.clone();
            PortError { address, cause }
        })
    });
    taken.collect::<Result<Vec<_>, _>>().map(drop)
}
