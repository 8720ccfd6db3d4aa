//! The simulated network, as nodes and as clients use it.

mod connecting;
mod link_ledger;
mod links;
mod outages;
mod tap;
mod wires;

use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use cartwheel_actors::runtime::{Arriving, Listener, Network, Stream};
use cartwheel_client::{Connect, Streams};
use futures::future::{BoxFuture, LocalBoxFuture};
use tokio::io::split;
use turmoil::net::TcpListener;

use wires::Wire;

pub use link_ledger::LinkFault;
pub use outages::Outage;
pub use tap::Tap;
pub use wires::Wires;

/// The shortest that a message takes.
pub const LATENCY_MIN: Duration = Duration::from_millis(1);

/// The longest that a message takes where nothing is slow.
pub const LATENCY_MAX: Duration = Duration::from_millis(10);

/// What nodes listen and connect on; addresses are `host:port`.
pub struct SimulatedNetwork {
    /// The host that connects and listens.
    pub host: String,
    /// The connections of the run.
    pub wires: Wires,
}

impl Network for SimulatedNetwork {
    fn listen(&self, address: String) -> LocalBoxFuture<'static, io::Result<Box<dyn Listener>>> {
        let (host, wires) = (self.host.clone(), self.wires.clone());
        Box::pin(async move {
            let port = address.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
            let port: u16 = port.ok_or(io::ErrorKind::InvalidInput)?;
            let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await?;
            let port = (turmoil::lookup(host), port);
            wires.backlogs().clear(port);
            let doorway = SimulatedListener { listener, port, address, wires };
            Ok(Box::new(doorway) as Box<dyn Listener>)
        })
    }

    fn connect(&self, address: String) -> LocalBoxFuture<'static, io::Result<Box<dyn Stream>>> {
        let (host, wires) = (self.host.clone(), self.wires.clone());
        Box::pin(async move {
            let wire = wires.connect(&host, &address).await?;
            Ok(Box::new(wire) as Box<dyn Stream>)
        })
    }
}

struct SimulatedListener {
    listener: TcpListener,
    port: (IpAddr, u16),
    /// As peers know it: the listener itself only knows that it is bound to any.
    address: String,
    wires: Wires,
}

impl Listener for SimulatedListener {
    fn accept(&mut self) -> LocalBoxFuture<'_, io::Result<Box<dyn Arriving>>> {
        Box::pin(async move {
            let mut accepted = pin!(self.listener.accept());
            let accepted = poll_fn(|context| {
                let polled = accepted.as_mut().poll(context);
                // Only an accept that waits proves the backlog empty.
                match polled {
                    Poll::Pending => self.wires.backlogs().clear(self.port),
                    Poll::Ready(_) => self.wires.backlogs().leave(self.port),
                }
                polled
            });
            let (stream, address) = accepted.await?;
            let wire = self.wires.end(stream, true)?;
            Ok(Box::new(Arrived(wire, address.ip())) as Box<dyn Arriving>)
        })
    }

    fn address(&self) -> String {
        self.address.clone()
    }
}

/// All shards of a simulated node share its event loop, so nothing has to be detached from one.
struct Arrived(Wire, IpAddr);

impl Arriving for Arrived {
    fn address(&self) -> IpAddr {
        self.1
    }

    fn attach(self: Box<Self>) -> LocalBoxFuture<'static, io::Result<Box<dyn Stream>>> {
        Box::pin(async move { Ok(Box::new(self.0) as Box<dyn Stream>) })
    }
}

/// What clients connect with.
pub struct SimulatedConnect {
    /// The host that connects.
    pub host: String,
    /// The connections of the run.
    pub wires: Wires,
    /// Reads what the clients send.
    pub tap: Tap,
}

impl Connect for SimulatedConnect {
    fn connect(&self, endpoint: &str) -> BoxFuture<'static, io::Result<Streams>> {
        let (host, wires) = (self.host.clone(), self.wires.clone());
        let (endpoint, tap) = (endpoint.to_owned(), self.tap.clone());
        Box::pin(async move {
            let wire = wires.connect(&host, &endpoint).await?;
            let (read, write) = split(wire);
            Ok(Streams { read: Box::new(read), write: Box::new(tap.on(write)) })
        })
    }
}
