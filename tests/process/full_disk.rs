//! A disk that fills up under a running node, by puts and by another program.
//!
//! The small disk is mounted in a mount namespace of the node's own, so that nothing of it is
//! left behind; where the system gives none, the test says that it was skipped.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use cartwheel::message::client::RequestError;
use cartwheel::store::DiskPressure;
use cartwheel_client::{Bucket, Error};
use tokio::process::Command;
use tokio::time::{sleep, timeout};

use crate::cluster::Cluster;

const PATIENCE: Duration = Duration::from_secs(60);

/// Between the reserve of the small disk and half of it.
const BELOW_THE_RESERVE: u64 = 7 << 20;

/// Mounts the small disk on its first argument, runs the rest until it ends, and runs it again. A node never outlives
/// the shell.
const TWICE_ON_A_SMALL_DISK: &str = r#"
set -u
data=$1; shift
mount -t tmpfs -o size=96m cartwheel "$data" && mkdir "$data/records" || exit 9
setpriv --pdeathsig KILL "$@"
exec "$@"
"#;

#[tokio::test]
#[ignore = "needs a mount namespace: `make test` runs it where that works"]
async fn a_full_disk_stops_only_puts_and_the_node_recovers_by_itself_with_a_small_disk() {
    let (cluster, disk) = start().await;
    let client = cluster.client_of(2).await;
    let (files, process) = (client.bucket("default"), client.status().await.unwrap().process_id);
    let seen = |process| PathBuf::from(format!("/proc/{process}/root{}", disk.display()));
    let kept = files.put("kept", "milk").w(3).await.unwrap();
    until(async || seen(process).join("records/cartwheel.ballast").exists()).await;

    // It starts on a disk that another program has filled.
    fill(&seen(process), 0);
    Command::new("kill").args(["-9", &process.to_string()]).status().await.unwrap();
    until(async || client.status().await.is_ok_and(|status| status.process_id != process)).await;
    let seen = seen(client.status().await.unwrap().process_id);
    until(async || files.get("kept").r(3).await.is_ok_and(|kept| !kept.is_absent())).await;
    // The opening has freed the space that RocksDB had preallocated for the old log.
    until(async || {
        // Again and again: the node may grow its ballast at the same moment.
        fill(&seen, BELOW_THE_RESERVE);
        let disk = client.status().await.unwrap().disk;
        disk.is_some_and(|disk| disk.pressure() == DiskPressure::Full)
    })
    .await;
    // Gossip tells the other coordinators of the full disk.
    until(async || files.put("new", "eggs").w(3).await.is_err_and(|error| is_full(&error))).await;
    files.delete("kept").context(&kept.context).w(3).await.unwrap();

    // Its log finds no space at all, until the other program has removed its file.
    fill(&seen, 0);
    until(async || {
        let _ = files.delete("kept").context(&kept.context).await;
        cluster.logged(2).contains("the node restarts")
    })
    .await;
    fs::remove_file(seen.join("filler")).unwrap();
    until(async || files.put("new", "eggs").w(3).await.is_ok()).await;

    fill_by_puts(&files).await;
    let log = cluster.logged(2);
    assert_eq!(log.matches("the node restarts").count(), 1, "{log}");
}

async fn fill_by_puts(files: &Bucket) {
    let value: Vec<u8> = (0..100_000).map(|_| rand::random()).collect();
    let mut written = 0;
    let refusal = loop {
        match files.put(written.to_string(), value.clone()).w(3).await {
            Ok(_) => written += 1,
            Err(refusal) => break refusal,
        }
    };
    assert!(is_full(&refusal) && written > 100, "after {written}: {refusal}");
    for key in (0..written).step_by(20).map(|key| key.to_string()) {
        let file = files.get(&key).r(3).await.unwrap();
        assert!(file.value().ok().flatten().is_some_and(|found| *found == value));
        files.delete(&key).context(&file.context).w(3).await.unwrap();
    }
}

/// Returns the mount point of the disk of node 2.
async fn start() -> (Cluster, PathBuf) {
    let mut cluster = Cluster::planned();
    cluster.start_node(1);
    cluster.start_node(3);
    let disk = cluster.data.path().join("disk");
    fs::create_dir(&disk).unwrap();
    let script = ["sh", "-c", TWICE_ON_A_SMALL_DISK, "sh", disk.to_str().unwrap()];
    let fence: Vec<_> = NAMESPACE.into_iter().chain(script).map(str::to_owned).collect();
    cluster.start_node_behind(2, &fence, &disk.join("records"));
    cluster.all_serve().await;
    (cluster, disk)
}

fn fill(disk: &Path, left_free: u64) {
    let mut filler = File::options().create(true).append(true).open(disk.join("filler")).unwrap();
    let space = nix::sys::statvfs::statvfs(disk).unwrap();
    let free = space.blocks_available() * space.fragment_size();
    let Some(bytes) = free.checked_sub(left_free) else {
        return filler.set_len(filler.metadata().unwrap().len() + free - left_free).unwrap();
    };
    // The node may have taken some of the space since.
    if let Err(full) = io::copy(&mut io::repeat(0).take(bytes), &mut filler) {
        assert_eq!(full.kind(), io::ErrorKind::StorageFull);
    }
}

fn is_full(error: &Error) -> bool {
    matches!(error.refusal(), Some(RequestError::DiskFull { .. }))
}

async fn until(holds: impl AsyncFn() -> bool) {
    let waits = async {
        while !holds().await {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(PATIENCE, waits).await.expect("it happens in time");
}

const NAMESPACE: [&str; 3] = ["unshare", "--mount", "--map-root-user"];
