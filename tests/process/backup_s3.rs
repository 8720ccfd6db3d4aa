//! Backups in a bucket of a real S3 server, Garage.

use std::fs;
use std::process::Stdio;

use tempfile::TempDir;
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
    /// `None` if Garage is not installed.
    async fn start() -> Option<Self> {
        let (data, port) = (directory(), ports::block(1));
        let (path, rpc) = (data.path().display(), port + 1);
        let config = format!(
            "metadata_dir = '{path}/meta'\ndata_dir = '{path}/data'\ndb_engine = 'sqlite'\nreplication_factor = 1\n\
             rpc_bind_addr = '127.0.0.1:{rpc}'\nrpc_public_addr = '127.0.0.1:{rpc}'\nrpc_secret = '{SECRET}'\n\
             [s3_api]\ns3_region = 'garage'\napi_bind_addr = '127.0.0.1:{port}'\n"
        );
        fs::write(data.path().join("garage.toml"), config).unwrap();
        let _process = garage(&data, "server").stderr(Stdio::null()).spawn().ok()?;
        let own = Self {
            _process,
            data,
            port,
        };
        let node = own.run("node id --quiet").await;
        own.run(&format!(
            "layout assign --zone one --capacity 1G {}",
            &node[..16]
        ))
        .await;
        own.run("layout apply --version 1").await;
        own.run("bucket create backups").await;
        own.run(&format!("key import --yes {KEY_ID} {SECRET}"))
            .await;
        own.run(&format!(
            "bucket allow --read --write backups --key {KEY_ID}"
        ))
        .await;
        Some(own)
    }

    async fn run(&self, words: &str) -> String {
        let ended = async || Ended::from(garage(&self.data, words).output().await.unwrap());
        eventually(async || Some(ended().await).filter(|ended| ended.code == Some(0)))
            .await
            .stdout
    }

    async fn cartwheel(&self, cluster: &Cluster, secret: &str, words: &[&str]) -> Ended {
        let mut command = program();
        command
            .args(words)
            .args(["-o", "json", "--endpoint", &cluster.endpoint(1)])
            .envs([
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
async fn a_backup_in_an_s3_bucket_is_continued_pruned_and_restored() {
    let Some(garage) = Garage::start().await else {
        println!("SKIPPED: `garage` is not on the PATH");
        return;
    };
    let (original, restored, keys) = (start(1, 4).await, start(1, 4).await, keys("key", 100));
    put_all(&original.client().await.bucket("default"), &keys).await;
    let run = async |words: &[&str]| garage.cartwheel(&original, SECRET, words).await;
    let refused = garage
        .cartwheel(&original, "wrong", &["backup", TARGET])
        .await
        .failed(3);
    assert!(
        refused.contains(TARGET) && refused.contains("403"),
        "{refused}"
    );
    let first = run(&["backup", TARGET]).await.json();
    assert_eq!(
        run(&["backup", TARGET]).await.json()["reused_bytes"],
        first["bytes"]
    );
    run(&["backup", TARGET, "--full"]).await.ok();
    let pruned = run(&["backup", "prune", TARGET, "--keep", "1"])
        .await
        .json();
    assert_eq!(pruned["freed_bytes"], first["bytes"]);
    let removed = run(&[
        "backup",
        "verify",
        TARGET,
        "--backup",
        first["backup"].as_str().unwrap(),
    ])
    .await;
    assert!(removed.failed(3).contains("has no backup 2"));
    garage
        .cartwheel(&restored, SECRET, &["restore", TARGET])
        .await
        .ok();
    assert_all_found(&restored.client().await, 1, &keys).await;
}
