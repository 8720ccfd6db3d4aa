//! Backups in a bucket of a real S3 server, Garage.

use std::fs;
use std::process::Stdio;
use std::time::Instant;

use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::process::{Child, Command};

use crate::backup::{keys, put_all, start};
use crate::cluster::{Cluster, directory};
use crate::command::{Ended, program};
use crate::ports;
use crate::secure::eventually;
use crate::writer::assert_all_found;

const KEY_ID: &str = "GK0123456789abcdef01234567";
const SECRET: &str = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";
const TARGET: &str = "s3://backups/a/prefix";

/// One node of Garage with the bucket `backups`.
struct Garage {
    _process: Child,
    data: TempDir,
    port: u16,
}

impl Garage {
    async fn start() -> Self {
        let (data, port) = (directory(), ports::block(1));
        let (path, rpc) = (data.path().display(), port + 1);
        let config = format!(
            "metadata_dir = '{path}/meta'\ndata_dir = '{path}/data'\ndb_engine = 'sqlite'\nreplication_factor = 1\n\
             rpc_bind_addr = '127.0.0.1:{rpc}'\nrpc_public_addr = '127.0.0.1:{rpc}'\nrpc_secret = '{SECRET}'\n\
             [s3_api]\ns3_region = 'garage'\napi_bind_addr = '127.0.0.1:{port}'\n"
        );
        fs::write(data.path().join("garage.toml"), config).unwrap();
        let _process = garage(&data, "server").stderr(Stdio::null()).spawn().unwrap();
        let own = Self { _process, data, port };
        let node = own.run("node id --quiet").await;
        own.run(&format!("layout assign --zone one --capacity 1G {}", &node[..16])).await;
        own.run("layout apply --version 1").await;
        own.run("bucket create backups").await;
        own.run(&format!("key import --yes {KEY_ID} {SECRET}")).await;
        own.run(&format!("bucket allow --read --write backups --key {KEY_ID}")).await;
        own
    }

    async fn run(&self, words: &str) -> String {
        let ended = async || Ended::from(garage(&self.data, words).output().await.unwrap());
        eventually(async || Some(ended().await).filter(|ended| ended.code == Some(0))).await.stdout
    }

    async fn cartwheel(&self, cluster: &Cluster, secret: &str, words: &[&str]) -> Ended {
        let mut command = program();
        command.args(words).args(["-o", "json", "--endpoint", &cluster.endpoint(1)]).envs([
            ("AWS_ENDPOINT", &*format!("http://127.0.0.1:{}", self.port)),
            ("AWS_ALLOW_HTTP", "true"),
            ("AWS_REGION", "garage"),
            ("AWS_ACCESS_KEY_ID", KEY_ID),
            ("AWS_SECRET_ACCESS_KEY", secret),
            ("NO_PROXY", "127.0.0.1"),
        ]);
        command.output().await.unwrap().into()
    }
}

fn garage(data: &TempDir, words: &str) -> Command {
    let mut command = Command::new("garage");
    command.arg("--config").arg(data.path().join("garage.toml"));
    command.args(words.split(' ')).kill_on_drop(true);
    command
}

#[tokio::test]
#[ignore = "needs garage: `make test` runs it where that works"]
async fn a_backup_in_an_s3_bucket_is_continued_pruned_and_restored_with_garage() {
    let garage = Garage::start().await;
    let (original, restored, keys) = (start(1, 4).await, start(1, 4).await, keys("key", 100));
    put_all(&original.client().await.bucket("default"), &keys).await;
    let run = async |words: &[&str]| garage.cartwheel(&original, SECRET, words).await;
    let refused = garage.cartwheel(&original, "wrong", &["backup", "create", TARGET]).await.failed(3);
    assert!(refused.contains(TARGET) && refused.contains("403"), "{refused}");
    let first = run(&["backup", "create", TARGET]).await.json();
    assert_eq!(run(&["backup", "create", TARGET]).await.json()["reused_bytes"], first["bytes"]);
    run(&["backup", "create", TARGET, "--full"]).await.ok();
    let pruned = run(&["backup", "prune", TARGET, "--keep", "1"]).await.json();
    assert_eq!(pruned["freed_bytes"], first["bytes"]);
    let removed = run(&["backup", "verify", TARGET, "--backup", first["backup"].as_str().unwrap()]).await;
    assert!(removed.failed(3).contains("has no backup 1-"));
    garage.cartwheel(&restored, SECRET, &["restore", TARGET]).await.ok();
    assert_all_found(&restored.client().await, 1, &keys).await;
}

async fn list_at(port: u16, allows_http: bool) -> Ended {
    let mut command = program();
    command.args(["backup", "list", TARGET]).envs([
        ("AWS_ENDPOINT", &*format!("http://127.0.0.1:{port}")),
        ("AWS_ALLOW_HTTP", &allows_http.to_string()),
        ("AWS_ACCESS_KEY_ID", KEY_ID),
        ("AWS_SECRET_ACCESS_KEY", SECRET),
        ("NO_PROXY", "127.0.0.1"),
    ]);
    command.output().await.unwrap().into()
}

#[tokio::test]
async fn a_request_outlasts_six_seconds_of_503_and_a_failure_names_its_cause() {
    let (listener, closed) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), ports::block(1));
    let port = listener.local_addr().unwrap().port();
    let serve = async {
        let mut began = None;
        while let Ok((mut stream, _)) = listener.accept().await {
            let status = if began.get_or_insert_with(Instant::now).elapsed().as_secs() < 6 { 503 } else { 200 };
            let _ = stream.read(&mut [0; 4096]).await;
            let response =
                format!("HTTP/1.1 {status} \r\nConnection: close\r\n\r\n<ListBucketResult></ListBucketResult>");
            let _ = stream.write_all(response.as_bytes()).await;
        }
    };
    let lists = async { tokio::join!(list_at(port, true), list_at(port, false), list_at(closed, true)) };
    let (outlasted, without_switch, refused) = tokio::select! {
        biased;
        ended = lists => ended,
        () = serve => unreachable!(),
    };
    assert!(outlasted.code == Some(0) && outlasted.stderr.contains("503"), "{outlasted:?}");
    assert!(without_switch.failed(3).contains("AWS_ALLOW_HTTP"));
    assert!(refused.failed(3).contains("Connection refused"));
    let mut command = program();
    command.args(["backup", "list", TARGET]).env("AWS_ENDPOINT", "ftp://127.0.0.1");
    assert!(Ended::from(command.output().await.unwrap()).failed(3).contains("must be a URL"));
}
