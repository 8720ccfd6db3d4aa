//! Two networks between the namespaces of the nodes: one for clients, one for peers.
//!
//! So cuts leave clients connected to both sides, and the bytes between peers can be counted alone.

use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::{env, fs};

use crate::outcome::{Outcome, ensure};

/// Nodes have the numbers from 1 to this one.
pub const NODES_MAX: u64 = 6;

/// Set in the process that has its own namespaces.
const INSIDE: &str = "SYSTEM_TEST_IS_INSIDE";

/// Nothing of a system test is visible outside of these namespaces, and all its processes end with it.
const UNSHARE: &str = "--user --map-root-user --net --mount --pid --fork --kill-child --mount-proc";

pub fn client_address(node: u64) -> String {
    format!("10.0.1.{node}:7400")
}

pub fn bridge_address(node: u64) -> String {
    format!("10.0.2.{node}:7401")
}

/// Starts this program again in namespaces of its own, and creates the networks there.
pub fn create() -> Outcome {
    if env::var_os(INSIDE).is_none() {
        let mut again = Command::new("unshare");
        again.args(UNSHARE.split(' ')).args(env::args_os());
        return Err(format!("unshare can't be started: {}", again.env(INSIDE, "1").exec()).into());
    }
    shell("mount -t tmpfs cartwheel /run; ip link add clients up type bridge; ip link add peers up type bridge")?;
    shell("ip address add 10.0.1.254/24 dev clients")?;
    (1..=NODES_MAX).try_for_each(connect)
}

fn connect(node: u64) -> Outcome {
    shell(&format!("ip netns add node{node}; ip -n node{node} link set lo up"))?;
    for (net, name) in [(1, "clients"), (2, "peers")] {
        shell(&format!(
            "ip link add {name}{node} up master {name} type veth peer name {name} netns node{node}
             ip -n node{node} address add 10.0.{net}.{node}/24 dev {name}
             ip -n node{node} link set {name} up"
        ))?;
    }
    Ok(())
}

/// Loses all packets from one node to another in silence: they go to a hardware address that nobody has.
pub fn cut(from: u64, to: u64) -> Outcome {
    shell(&format!("ip -n node{from} neighbour replace 10.0.2.{to} lladdr 02:00:00:00:00:00 dev peers"))
}

/// Ends all cuts.
pub fn mend() -> Outcome {
    (1..=NODES_MAX).try_for_each(|node| shell(&format!("ip -n node{node} neighbour flush dev peers nud permanent")))
}

/// The bytes that all nodes have sent to peers, with the headers of all protocols.
pub fn peer_bytes() -> Outcome<u64> {
    let devices = fs::read_to_string("/proc/net/dev")?;
    let devices = devices.lines().filter_map(|line| line.trim().split_once(':'));
    let of_nodes = devices.filter(|(name, _)| name.starts_with("peers") && *name != "peers");
    let received = of_nodes.filter_map(|(_, counters)| counters.split_whitespace().next());
    Ok(received.map(str::parse::<u64>).sum::<Result<_, _>>()?)
}

fn shell(script: &str) -> Outcome {
    let status = Command::new("sh").args(["-ec", script]).stdin(Stdio::null()).status()?;
    ensure(status.success(), format!("`{script}` failed: system tests need iproute2 and user namespaces"))
}
