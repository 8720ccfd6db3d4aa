#!/bin/sh
# reqwest 0.13.5: `read_timeout` ends an upload that never stalls.
#
# One would expect: `timeout` limits a whole request, and `read_timeout` only a silence, so that a transfer of any
# length succeeds while its bytes keep moving. For a download that is so.
#
# What happens: the first read timeout starts with the request and runs until the head of the response arrives.
# Sending the body does not reset it. With a limit of 1 s and a piece every 50 ms, a download of 3 s succeeds, and
# an upload of 3 s fails after 1 s, while the server is still receiving.
#
# Why it matters: for an upload the setting is a limit on the total time, so a large file on a slow link fails at
# every retry. `ClientOptions::with_read_timeout` of object_store 0.14 hands its value to this setting. Our backups
# watch the progress of a body themselves (cli/backup/s3_requests.rs).
#
# Needs cargo. Exits with 1 if the behaviour has changed.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
mkdir src
cat > Cargo.toml <<'TOML'
[package]
name = "finding"
version = "0.0.0"
edition = "2021"
[dependencies]
futures-util = { version = "0.3", default-features = false }
reqwest = { version = "=0.13.5", default-features = false, features = ["stream"] }
tokio = { version = "1", features = ["rt", "time"] }
[profile.dev]
debug = false
[workspace]
TOML
cat > src/main.rs <<'RUST'
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use futures_util::{stream, StreamExt};
use reqwest::{Body, Client};

const PIECE: [u8; 1000] = [b'x'; 1000];
const PIECES: usize = 60;
const PAUSE: Duration = Duration::from_millis(50);
const LIMIT: Duration = Duration::from_secs(1);

/// Serves one request. The thread returns the number of pieces moved, and the longest wait for one.
fn server() -> (String, JoinHandle<(usize, Duration)>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let serve = move || {
        let mut socket = &listener.accept().unwrap().0;
        let mut reader = BufReader::new(socket);
        let head: Vec<_> = (&mut reader).lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
        let is_upload = head[0].starts_with("PUT");
        if !is_upload {
            write!(socket, "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n", PIECES * PIECE.len()).unwrap();
        }
        let mut longest = Duration::ZERO;
        for moved in 0..PIECES {
            let began = Instant::now();
            let step = if is_upload {
                reader.read_exact(&mut [0; PIECE.len()])
            } else {
                thread::sleep(PAUSE);
                socket.write_all(&PIECE)
            };
            longest = longest.max(began.elapsed());
            if step.is_err() {
                return (moved, longest);
            }
        }
        if is_upload {
            socket.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").unwrap();
        }
        (PIECES, longest)
    };
    (url, thread::spawn(serve))
}

/// Runs one transfer that must not stall, and returns whether it timed out.
fn times_out(name: &str, is_upload: bool, limit: Option<Duration>) -> bool {
    let ((url, server), began) = (server(), Instant::now());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let outcome = runtime.block_on(async {
        let client = limit.into_iter().fold(Client::builder().no_proxy(), |builder, limit| builder.read_timeout(limit));
        let client = client.build()?;
        let pieces = stream::iter(0..PIECES).then(|_| async {
            tokio::time::sleep(PAUSE).await;
            Ok::<_, io::Error>(PIECE.to_vec())
        });
        let request = if is_upload {
            client.put(url).header("content-length", PIECES * PIECE.len()).body(Body::wrap_stream(pieces))
        } else {
            client.get(url)
        };
        request.send().await?.bytes().await
    });
    let elapsed = began.elapsed();
    drop(runtime);
    let (moved, longest) = server.join().unwrap();
    let is_timeout = outcome.as_ref().is_err_and(reqwest::Error::is_timeout);
    assert!(is_timeout || outcome.is_ok(), "{outcome:?}");
    let verdict = if is_timeout { "timed out" } else { "succeeded" };
    println!("{name}: {verdict} after {elapsed:.1?}; {moved} of {PIECES} pieces, longest pause {longest:.0?}");
    assert!(longest < LIMIT / 2, "the machine is too busy for this measurement");
    is_timeout
}

fn main() {
    let seen = [
        times_out("download, read_timeout 1 s", false, Some(LIMIT)),
        times_out("upload, no read_timeout   ", true, None),
        times_out("upload, read_timeout 1 s  ", true, Some(LIMIT)),
    ];
    let as_described = seen == [false, false, true];
    println!("{}", if as_described { "as described" } else { "reqwest behaves differently now" });
    std::process::exit(i32::from(!as_described));
}
RUST
echo "reqwest 0.13.5, $(rustc --version)"
cargo run --quiet
