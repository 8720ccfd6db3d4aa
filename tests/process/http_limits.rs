//! What one HTTP client can cost a node: memory for bodies, and lines in the audit log.

use std::time::Duration;

use cartwheel_client::{Connect, Streams, TcpConnect};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::cluster::Cluster;
use crate::http::{address_of, send};

/// More uploads than the budget for bodies would hold if each reserved the longest value.
const UPLOADS: usize = 48;

async fn begin_uploads(address: &str) -> Vec<Streams> {
    let mut uploads = Vec::new();
    for key in 0..UPLOADS {
        let mut upload = TcpConnect.connect(address).await.unwrap();
        let head = format!(
            "PUT /v1/buckets/default/keys/{key} HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n"
        );
        upload.write.write_all(head.as_bytes()).await.unwrap();
        uploads.push(upload);
    }
    uploads
}

async fn send_one_byte_each(uploads: &mut [Streams]) {
    for upload in uploads {
        upload.write.write_all(b"1\r\nx\r\n").await.unwrap();
    }
}

async fn resident_bytes(address: &str) -> f64 {
    let page = send(&TcpConnect, address, "GET /metrics", &[], b"").await;
    let page = String::from_utf8(page.body).unwrap();
    let line = page.lines().find(|line| line.starts_with("cartwheel_resident_memory_bytes"));
    line.unwrap().rsplit(' ').next().unwrap().parse().unwrap()
}

#[tokio::test]
async fn chunked_uploads_reserve_only_what_has_arrived() {
    let cluster = Cluster::start().await;
    let address = address_of(&cluster.endpoint(1));
    let mut uploads = begin_uploads(&address).await;
    send_one_byte_each(&mut uploads).await;
    let large = send(&TcpConnect, &address, "PUT /v1/buckets/default/keys/large", &[], &[0; 200_000]).await;
    assert_eq!(large.status, 204);
    for mut upload in uploads {
        upload.write.write_all(b"1\r\ny\r\n0\r\n\r\n").await.unwrap();
        let mut status = [0; 12];
        upload.read.read_exact(&mut status).await.unwrap();
        assert_eq!(&status, b"HTTP/1.1 204");
    }
    let got = send(&TcpConnect, &address, "GET /v1/buckets/default/keys/0", &[], b"").await;
    assert_eq!(got.body, b"xy");
}

#[tokio::test]
async fn a_frame_of_one_byte_keeps_no_read_buffer_alive() {
    let cluster = Cluster::start().await;
    let address = address_of(&cluster.endpoint(1));
    let mut uploads = begin_uploads(&address).await;
    let before = resident_bytes(&address).await;
    for _ in 0..400 {
        send_one_byte_each(&mut uploads).await;
        // The pause gives each frame a read of its own.
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    // A buffer for each frame would take 78 MB, at one resident page each.
    let grown = resident_bytes(&address).await - before;
    assert!(grown < 20e6, "the node has grown by {grown} bytes");
}

#[tokio::test]
async fn a_long_command_and_its_error_are_truncated_in_the_audit_log() {
    let mut cluster = Cluster::start().await;
    let address = address_of(&cluster.endpoint(1));
    let (json, body) = (["Content-Type: application/json"], format!(r#"{{"name":"{}"}}"#, "x".repeat(60_000)));
    let refused = send(&TcpConnect, &address, "POST /api/v1/buckets", &json, body.as_bytes()).await;
    assert_eq!(refused.status, 400);
    cluster.logs(1, "audit: failed").await;
    let longest = cluster.logged(1).lines().map(str::len).max().unwrap();
    assert!(longest < 10_000, "a line has {longest} bytes");
}
