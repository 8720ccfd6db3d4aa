//! Client address of a node.

use std::fmt;
use std::str::FromStr;

use cartwheel::config::is_address;

/// Client address, as host:port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint(String);

/// A text that is not an address.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not host:port with a port from 1 to 65535, as in 127.0.0.1:7400 or [::1]:7400")]
pub struct BadEndpoint {
    text: String,
}

impl FromStr for Endpoint {
    type Err = BadEndpoint;

    fn from_str(text: &str) -> Result<Self, BadEndpoint> {
        let text = text.trim();
        if is_address(text) { Ok(Self(text.to_owned())) } else { Err(BadEndpoint { text: text.to_owned() }) }
    }
}

impl Endpoint {
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_is_host_and_port() {
        for text in ["127.0.0.1:7400", " [::1]:1", "node-1.example:65535"] {
            assert!(text.parse::<Endpoint>().is_ok(), "{text}");
        }
        for text in ["", "localhost", "http://127.0.0.1:7400", "::1:7400"] {
            let refusal = text.parse::<Endpoint>().unwrap_err().to_string();
            assert!(refusal.starts_with(&format!("{text:?} is not host:port")), "{refusal}");
        }
    }
}
