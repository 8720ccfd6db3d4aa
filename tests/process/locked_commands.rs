//! The processes of a command under `cartwheel lock`.

use std::process::Stdio;
use std::time::Duration;

use cartwheel_client::Bucket;
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout};
use tokio::time::timeout;

use crate::cluster::Cluster;
use crate::command::{in_shell, program, run};

/// Less than the minute after which the processes of these tests end by themselves.
const PATIENCE: Duration = Duration::from_secs(30);

/// Prints its process id, and then only SIGKILL ends it.
const STUBBORN: &str = r#"sh -c 'trap "" TERM; echo $$; exec sleep 60'"#;

/// One node with the linearizable bucket `locks`.
async fn start() -> (Cluster, Bucket) {
    let mut cluster = Cluster::planned_of(1);
    cluster.start_node_with(1, &["--bootstrap"]);
    cluster.serves(1).await;
    run(&["bucket", "create", "locks", "--linearizable", "--endpoint", &cluster.endpoints()]).await.ok();
    let bucket = cluster.client().await.bucket("locks");
    (cluster, bucket)
}

/// A running `cartwheel lock` of the lock `job`. Its script may read from the test.
struct Holder {
    process: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Holder {
    fn start(cluster: &Cluster, script: &str) -> Self {
        let mut lock = program();
        lock.args(["lock", "locks", "job", "--endpoint", &cluster.endpoints(), "--", "sh", "-c", script]);
        lock.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut process = lock.process_group(0).spawn().unwrap();
        let lines = BufReader::new(process.stdout.take().unwrap()).lines();
        Self { process, lines }
    }

    fn id(&self) -> Pid {
        Pid::from_raw(self.process.id().unwrap().cast_signed())
    }

    /// The next line of the script; `None` once all its processes have ended.
    async fn line(&mut self) -> Option<String> {
        timeout(PATIENCE, self.lines.next_line()).await.expect("a process of the command runs on").unwrap()
    }

    async fn printed_id(&mut self) -> Pid {
        Pid::from_raw(self.line().await.unwrap().parse().unwrap())
    }

    async fn exit_code(&mut self) -> Option<i32> {
        timeout(PATIENCE, self.process.wait()).await.unwrap().unwrap().code()
    }
}

fn runs(id: Pid) -> bool {
    kill(id, None).is_ok()
}

#[tokio::test]
async fn no_descendant_outlives_a_lost_lease() {
    let (cluster, bucket) = start().await;
    // Another process group, another session, and an orphan in another session.
    let script = format!("timeout 1h {STUBBORN} & setsid {STUBBORN} & (setsid {STUBBORN} &); wait");
    let mut holder = Holder::start(&cluster, &script);
    let ids = [holder.printed_id().await, holder.printed_id().await, holder.printed_id().await];
    bucket.put("job", "thief").await.unwrap();
    assert_eq!(holder.exit_code().await, Some(3));
    assert_eq!(ids.map(runs), [false; 3]);
}

#[tokio::test]
async fn the_daemons_of_a_command_that_has_exited_end_before_the_release() {
    let (cluster, bucket) = start().await;
    let mut holder = Holder::start(&cluster, &format!("(setsid {STUBBORN} &); read _; exit 7"));
    let daemon = holder.printed_id().await;
    drop(holder.process.stdin.take());
    let _next = bucket.lock("job").wait(PATIENCE).await.unwrap();
    assert!(!runs(daemon));
    assert_eq!(holder.exit_code().await, Some(7));
}

#[tokio::test]
async fn a_signal_reaches_a_descendant_in_another_session() {
    let (cluster, _) = start().await;
    let listener = r#"sh -c 'trap "echo hangup; exit" HUP; echo $$; for _ in $(seq 600); do sleep 0.1; done'"#;
    let mut holder = Holder::start(&cluster, &format!("trap : HUP; setsid {listener}; exit 5"));
    holder.printed_id().await;
    kill(holder.id(), Signal::SIGHUP).unwrap();
    assert_eq!(holder.line().await.as_deref(), Some("hangup"));
    assert_eq!(holder.exit_code().await, Some(5));
}

#[tokio::test]
async fn no_descendant_outlives_a_holder_or_a_guardian_that_is_killed() {
    let (cluster, bucket) = start().await;
    let script = format!("echo $PPID; (setsid {STUBBORN} &); sleep 60");

    let mut holder = Holder::start(&cluster, &script);
    holder.printed_id().await;
    holder.printed_id().await;
    killpg(holder.id(), Signal::SIGKILL).unwrap();
    assert_eq!(holder.line().await, None);
    bucket.delete("job").await.unwrap();

    let mut holder = Holder::start(&cluster, &script);
    let guardian = holder.printed_id().await;
    let daemon = holder.printed_id().await;
    kill(guardian, Signal::SIGKILL).unwrap();
    assert_eq!(holder.exit_code().await, Some(137));
    assert!(!runs(daemon));

    // The stopped holder can't act on the end of the guardian.
    let mut holder = Holder::start(&cluster, "echo $PPID; sleep 60");
    let guardian = holder.printed_id().await;
    kill(holder.id(), Signal::SIGSTOP).unwrap();
    kill(guardian, Signal::SIGKILL).unwrap();
    kill(holder.id(), Signal::SIGKILL).unwrap();
    assert_eq!(holder.line().await, None);
}

#[tokio::test]
async fn a_process_that_the_holder_has_inherited_is_no_descendant_of_the_command() {
    let (cluster, _) = start().await;
    let words = ["lock", "locks", "job", "--endpoint", &cluster.endpoints(), "--", "sh", "-c", "kill -KILL $PPID"];
    let script = r#"(while kill -0 $$; do sleep 0.1; done; echo spared) & exec "$0" "$@""#;
    assert_eq!(in_shell(&words, script).await.stdout, "spared\n");
}

#[tokio::test]
async fn a_waiter_says_so_and_a_missing_program_is_named() {
    let (cluster, bucket) = start().await;
    let first = bucket.lock("job").await.unwrap();
    let mut waiter = Holder::start(&cluster, "true");
    let mut notes = BufReader::new(waiter.process.stderr.take().unwrap()).lines();
    let note = timeout(PATIENCE, notes.next_line()).await.expect("the waiter says nothing").unwrap();
    assert_eq!(note.as_deref(), Some("cartwheel: waiting for the lock job: another client holds it"));
    first.release().await.unwrap();
    assert_eq!(waiter.exit_code().await, Some(0));

    let words = ["lock", "locks", "job", "-o", "json", "--endpoint", &cluster.endpoints(), "--", "/no/program"];
    assert!(run(&words).await.failed(3).contains(r#""message":"can't run /no/program"#));
    assert!(bucket.get("job").await.unwrap().is_absent(), "the lock is released");
}
