//! Transfers that can't do all that was asked: how they end, and what they leave.

use std::fmt::Write;
use std::fs;
use std::path::Path;
use std::process::Stdio;

use tokio::process::Command;

use crate::cluster::{Cluster, directory};
use crate::command::{DEADLY_FILES, SHORT_FILES, behind, in_shell, program, run, run_with_input};

/// Lines of values that are too long for `SHORT_FILES`.
fn long_lines(count: u32) -> String {
    let value = "x".repeat(5000);
    (0..count).fold(String::new(), |mut lines, number| {
        writeln!(lines, r#"{{"key":"{number}","value":"{value}"}}"#).unwrap();
        lines
    })
}

/// The code of a command of which nobody reads anything.
async fn code_unread(mut command: Command, words: &[&str], input: &Path) -> Option<i32> {
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    command.args(words).stdin(fs::File::open(input).unwrap());
    command.stdout(Stdio::from(writer.try_clone().unwrap()));
    command.stderr(Stdio::from(writer));
    command.status().await.unwrap().code()
}

#[tokio::test]
async fn an_export_stops_at_its_failure_limit_and_exit_codes_survive_a_closed_pipe() {
    let cluster = Cluster::start().await;
    let place = directory();
    let endpoints = cluster.endpoints();
    let on = ["--endpoint", &endpoints];
    let (good, bad) = (place.path().join("good"), place.path().join("bad"));
    fs::write(&good, long_lines(40)).unwrap();
    fs::write(&bad, "nonsense\n").unwrap();
    let import = [&["import", "default", "-"], &on[..]].concat();
    assert_eq!(code_unread(program(), &import, &good).await, Some(0));
    assert_eq!(code_unread(program(), &import, &bad).await, Some(3));

    let tree = place.path().join("tree");
    let export = ["export", "default", tree.to_str().unwrap()];
    let export = [&export[..], &["--failures-max", "5", "-o", "json"], &on].concat();
    let limited = behind(&["sh", "-c", SHORT_FILES].map(str::to_owned));
    assert_eq!(code_unread(limited, &export, &good).await, Some(3));
    let ended = in_shell(&export, SHORT_FILES).await;
    let summary: serde_json::Value = serde_json::from_str(&ended.stdout).unwrap();
    assert_eq!((&summary["failed"], &summary["stopped"]), (&5.into(), &true.into()));
    let error = ended.failed(3);
    assert!(error.contains("stopped after 5 failures"), "{error}");
    assert!(!tree.exists(), "nothing came of it");
    let lines = [&["export", "default", "-"], &on[..]].concat();
    assert_eq!(run(&lines).await.ok().lines().count(), 40);
}

#[tokio::test]
async fn an_unsuitable_import_or_export_path_is_named_and_nothing_is_created() {
    let cluster = Cluster::start().await;
    let place = directory();
    let endpoints = cluster.endpoints();
    let (file, new) = (place.path().join("file"), place.path().join("new"));
    fs::write(&file, "{\"key\":\"a\",\"value\":\"1\"}\n{\"key\":\"b\"}\n").unwrap();
    let (file, new) = (file.to_str().unwrap(), new.to_str().unwrap());
    for (line, what) in [
        (["export", "nowhere", new], "there is no bucket named \"nowhere\""),
        (["export", "default", file], "it is a file, and a tree needs a new or empty directory"),
        (["import", "default", file], "line 2: value is missing: give value as text"),
        (["import", "default", "/no/such"], "can't read /no/such"),
    ] {
        let error = run(&[&line[..], &["--endpoint", &endpoints]].concat()).await.failed(3);
        assert!(error.contains(what), "{line:?}: {error}");
        assert!(!Path::new(new).exists(), "{line:?}");
    }
}

#[tokio::test]
async fn an_import_prefix_also_applies_to_the_keys_of_json_lines() {
    let cluster = Cluster::start().await;
    let endpoints = cluster.endpoints();
    let words = ["import", "default", "-", "--prefix", "p/", "--endpoint", &endpoints];
    run_with_input(&words, b"{\"key\":\"a\",\"value\":\"1\"}").await.ok();
    let get = ["get", "default", "p/a", "--endpoint", &endpoints];
    assert_eq!(run(&get).await.ok(), "1");
}

#[tokio::test]
async fn a_failed_or_killed_export_leaves_no_truncated_value() {
    let cluster = Cluster::start().await;
    let place = directory();
    let endpoints = cluster.endpoints();
    let on = ["--endpoint", &endpoints];
    let lines = long_lines(1) + "{\"key\":\"short\",\"value\":\"text\"}\n";
    let import = [&["import", "default", "-"], &on[..]].concat();
    run_with_input(&import, lines.as_bytes()).await.ok();
    let path = |name| place.path().join(name).to_str().unwrap().to_owned();
    let [failed, killed, file] = ["failed", "killed", "file.jsonl"].map(path);
    let export = |to| [&["export", "default", to], &on[..]].concat();

    let error = in_shell(&export(&failed), SHORT_FILES).await.failed(3);
    assert!(error.contains("failed 0: File too large"), "{error}");
    let left: Vec<_> = fs::read_dir(&failed).unwrap().map(|file| file.unwrap().file_name()).collect();
    assert_eq!(left, ["short"]);

    for to in [&killed, &file] {
        let ended = in_shell(&export(to), DEADLY_FILES).await;
        assert_eq!(ended.code, None, "{ended:?}");
    }
    assert!(!Path::new(&file).exists());
    run(&[&["bucket", "create", "copy"], &on[..]].concat()).await.ok();
    let import = run(&[&["import", "copy", &killed], &on[..]].concat()).await;
    let note = "an export into it was killed; keys may be missing";
    assert!(import.stderr.contains(note), "{import:?}");
    import.ok();
    let copied = run(&[&["list", "copy"], &on[..]].concat()).await.ok();
    assert!(["", "short\n"].contains(&&*copied), "{copied}");
}
