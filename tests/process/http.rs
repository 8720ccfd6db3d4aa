//! A small HTTP client, over the connectors of the client library.

use base64::prelude::{BASE64_STANDARD, Engine};
use cartwheel_client::Connect;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

#[derive(Debug)]
pub struct Reply {
    pub status: u16,
    pub head: String,
    pub body: Vec<u8>,
}

impl Reply {
    pub fn header(&self, name: &str) -> &str {
        let value = self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
        value.unwrap_or_else(|| panic!("no {name} in {}", self.head))
    }

    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap()
    }

    /// The status and title of a problem document.
    pub fn problem(&self) -> String {
        assert_eq!(self.header("content-type"), "application/problem+json");
        format!("{} {}", self.status, self.json()["title"].as_str().unwrap())
    }
}

/// The HTTP address of the node with this client address.
pub fn address_of(endpoint: &str) -> String {
    let (host, port) = endpoint.rsplit_once(':').unwrap();
    format!("{host}:{}", port.parse::<u16>().unwrap() + 2)
}

pub fn basic(user: &str, password: &str) -> String {
    format!("Authorization: Basic {}", BASE64_STANDARD.encode(format!("{user}:{password}")))
}

/// Sends one request; `line` is its method and path.
pub async fn send(connect: &impl Connect, address: &str, line: &str, headers: &[&str], body: &[u8]) -> Reply {
    let mut streams = connect.connect(address).await.unwrap();
    let mut head = format!("{line} HTTP/1.1\r\nConnection: close\r\n");
    for default in [format!("Host: {address}"), format!("Content-Length: {}", body.len())] {
        if !headers.iter().any(|header| header.split(':').next() == default.split(':').next()) {
            head += &format!("{default}\r\n");
        }
    }
    head.extend(headers.iter().map(|header| format!("{header}\r\n")));
    streams.write.write_all(&[head.as_bytes(), b"\r\n", body].concat()).await.unwrap();
    streams.write.flush().await.unwrap();
    let mut bytes = Vec::new();
    let read = streams.read.read_to_end(&mut bytes).await;
    let end = bytes.windows(4).position(|four| four == b"\r\n\r\n");
    let end = end.unwrap_or_else(|| panic!("{line}: no response: {read:?}"));
    let head = String::from_utf8(bytes[..end].to_vec()).unwrap();
    Reply { status: head[9..12].parse().unwrap(), head, body: bytes.split_off(end + 4) }
}
