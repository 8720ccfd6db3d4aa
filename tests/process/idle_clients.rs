//! More idle clients than the process may have open files: the store keeps its share.

use std::fs;
use std::path::Path;
use std::time::Duration;

use bytes::BytesMut;
use cartwheel::message::frame::{Flags, Frame};
use cartwheel::message::hello::{Hello, PROTOCOL_VERSIONS, PeerKind};
use cartwheel::message::{Message, encode};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::cluster::Cluster;

/// What most systems give a process.
const LIMITED: &str = "ulimit -Sn 512; ulimit -Hn 1024; exec \"$@\"";

const CLIENTS: usize = 1100;

/// How long a welcome may take: without files for it there would be none.
const PATIENCE: Duration = Duration::from_secs(20);

/// Enough for several new logs and files of the store.
const WRITES: usize = 40;

#[tokio::test]
async fn idle_clients_cannot_exhaust_the_file_descriptors_of_the_store() {
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
    setrlimit(Resource::RLIMIT_NOFILE, hard, hard).unwrap();
    let mut cluster = Cluster::planned();
    cluster.start_node(1);
    cluster.start_node(3);
    let fence = ["sh", "-c", LIMITED, "sh"].map(str::to_owned);
    let data = cluster.data.path().join("limited");
    cluster.start_node_behind(2, &fence, &data);
    cluster.all_serve().await;
    let mut idle = Vec::new();
    for _ in 0..CLIENTS {
        idle.push(greeted(&cluster.endpoint(2)).await);
    }
    let bucket = cluster.client_of(1).await.bucket("default");
    for key in 0..WRITES {
        let value = vec![7; 1024 * 1024];
        bucket.put(key.to_string(), value).w(3).send().await.unwrap();
    }
    let new = cluster.client_of(2).await.bucket("default");
    assert!(new.get("0").send().await.unwrap().value().ok().flatten().is_some());
    let logged = cluster.logged(2);
    assert!(logged.contains("limit=1024 before=512"), "{logged}");
    assert!(logged.contains("connection limit reached"), "{logged}");
    assert!(table_files_max(&data) > 0, "the store has no limit");
}

/// How many tables RocksDB may keep open, as it notes beside them: -1 is any number.
fn table_files_max(data: &Path) -> i32 {
    let mut files = fs::read_dir(data).unwrap().map(|entry| entry.unwrap());
    let options = files.find(|file| file.file_name().to_string_lossy().starts_with("OPTIONS-"));
    let options = fs::read_to_string(options.unwrap().path()).unwrap();
    let mut lines = options.lines().map(str::trim);
    lines.find_map(|line| line.strip_prefix("max_open_files=")).unwrap().parse().unwrap()
}

/// A client that is welcomed, and asks nothing.
async fn greeted(endpoint: &str) -> TcpStream {
    let mut stream = TcpStream::connect(endpoint).await.unwrap();
    let hello = Hello {
        versions: PROTOCOL_VERSIONS,
        cluster: None,
        peer_kind: PeerKind::Client("idle".to_owned()),
        login: None,
    };
    let mut bytes = BytesMut::new();
    let frame = Frame { kind: Hello::KIND, flags: Flags::REQUEST, call: 1, remaining_ms: 0, body: encode(&hello) };
    frame.encode(&mut bytes);
    stream.write_all(&bytes).await.unwrap();
    let welcome = timeout(PATIENCE, stream.read_u32()).await;
    welcome.expect("a welcome in time").expect("a welcome");
    stream
}
