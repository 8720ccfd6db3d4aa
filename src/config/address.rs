//! Addresses as host:port, for the configuration and for clients.

use std::net::{SocketAddr, SocketAddrV6};

/// Whether a text is host:port, with a port from 1 to 65535.
///
/// An IPv6 address needs brackets, as in `[::1]:7400`: otherwise its last group could be read as a port.
pub fn is_address(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else {
        return false;
    };
    is_port(port) && (is_name(host) || text.parse::<SocketAddrV6>().is_ok())
}

/// The entries of a comma-separated list of addresses.
pub fn listed(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|entry| !entry.is_empty())
}

/// Whether a listener's host name has resolved to a loopback address although the name does not suggest loopback, as
/// with Debian's line `127.0.1.1 NAME` in `/etc/hosts`.
pub fn is_loopback_by_name(configured: &str, bound: &str) -> bool {
    let is_explicit = configured.starts_with("localhost:") || configured.parse::<SocketAddr>().is_ok();
    !is_explicit && bound.parse::<SocketAddr>().is_ok_and(|bound| bound.ip().is_loopback())
}

/// The host of host:port, without the brackets of an IPv6 address. The port may be missing.
pub fn host_of(address: &str) -> &str {
    match address.strip_prefix('[') {
        Some(bracketed) => bracketed.split_once(']').map_or(bracketed, |(host, _)| host),
        None => address.rsplit_once(':').map_or(address, |(host, _)| host),
    }
}

/// Whether an address is loopback, judged without DNS: any name but `localhost` could resolve to any address.
pub(super) fn is_loopback(address: &str) -> bool {
    let host = host_of(address);
    host == "localhost" || host.parse::<std::net::IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

fn is_port(text: &str) -> bool {
    let digits = text.bytes().all(|byte| byte.is_ascii_digit());
    digits && text.parse::<u16>().is_ok_and(|port| port > 0)
}

/// Whether the text is a host name or an IPv4 address, and not a part of a URL.
fn is_name(text: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_graphic() && !b"/@#?\"'[]:".contains(&byte);
    !text.is_empty() && text.bytes().all(plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_host_and_port_with_ipv6_in_brackets() {
        for text in ["127.0.0.1:7400", "localhost:1", "node-1.example:65535", "[::1]:7400"] {
            assert!(is_address(text), "{text}");
        }
        for text in [
            "",
            ":7400",
            "7400",
            "localhost",
            "localhost:",
            "localhost:0",
            "localhost:+1",
            "localhost:65536",
            "::1:7400",
            "[]:7400",
            "[::1]:0",
            "[::1]",
            "[localhost]:7400",
            "ho st:7400",
            "http://127.0.0.1:7400",
            "user@host:7400",
        ] {
            assert!(!is_address(text), "{text}");
        }
    }

    #[test]
    fn a_host_name_that_resolves_to_loopback_is_noticed() {
        assert!(is_loopback_by_name("db-1:7400", "127.0.1.1:7400"));
        assert!(!is_loopback_by_name("db-1:7400", "10.0.0.1:7400"));
        assert!(!is_loopback_by_name("localhost:7400", "127.0.0.1:7400"));
        assert!(!is_loopback_by_name("[::1]:7400", "[::1]:7400"));
    }
}
