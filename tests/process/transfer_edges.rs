//! Transfers whose other end, or whose place, is not as one would wish.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Stdio;

use tokio::io::AsyncReadExt;

use crate::cluster::{Cluster, directory};
use crate::command::{program, redirected, run, run_with_input};

#[tokio::test]
async fn an_export_fails_on_a_closed_pipe_or_a_full_disk() {
    let cluster = Cluster::start().await;
    let endpoints = cluster.endpoints();
    let on = ["--endpoint", &endpoints];
    // More than a pipe holds.
    let value = "x".repeat(100_000);
    let lines: String = (0..5).map(|number| format!("{{\"key\":\"{number}\",\"value\":\"{value}\"}}\n")).collect();
    let import = [&["import", "default", "-"], &on[..]].concat();
    run_with_input(&import, lines.as_bytes()).await.ok();
    let words = [&["export", "default", "-"], &on[..]].concat();
    let mut export = program();
    export.args(&words).stdout(Stdio::piped());
    let mut export = export.stderr(Stdio::piped()).spawn().unwrap();
    let mut stdout = export.stdout.take().unwrap();
    stdout.read_exact(&mut [0; 10]).await.unwrap();
    drop(stdout);
    let ended = export.wait_with_output().await.unwrap();
    let error = String::from_utf8_lossy(&ended.stderr);
    assert_eq!(ended.status.code(), Some(3), "{error}");
    assert!(error.contains("the reader closed the pipe"), "{error}");
    assert!(!error.contains("unchanged"), "{error}");

    // What fits into the last buffer fails at the end alone.
    let small = "{\"key\":\"a\",\"value\":\"1\"}\n".as_bytes();
    run(&[&["bucket", "create", "small"], &on[..]].concat()).await.ok();
    let import = [&["import", "small", "-"], &on[..]].concat();
    run_with_input(&import, small).await.ok();
    for bucket in ["default", "small"] {
        let words = [&["export", bucket, "-"], &on[..]].concat();
        let error = redirected(&words, ">/dev/full").await.failed(3);
        assert!(error.contains("No space left on device"), "{error}");
        assert!(!error.contains("unchanged"), "{error}");
    }
}

#[tokio::test]
async fn an_import_reports_siblings_that_its_bucket_cannot_keep_until_they_are_merged() {
    let cluster = Cluster::start().await;
    let endpoints = cluster.endpoints();
    for value in ["milk", "tea"] {
        run(&["put", "default", "cart", value, "-w", "3", "--endpoint", &endpoints]).await.ok();
    }
    let exported = run(&["export", "default", "-", "--endpoint", &endpoints]).await.ok();
    run(&["bucket", "create", "latest", "--conflict", "lww", "--endpoint", &endpoints]).await.ok();
    let import = ["import", "latest", "-", "--only-missing", "--endpoint", &endpoints];
    let first = run_with_input(&import, exported.as_bytes()).await;
    assert!(first.stderr.contains("it has 2 siblings"), "{}", first.stderr);
    first.failed(3);
    run(&["put", "latest", "cart", "milk,tea", "--endpoint", &endpoints]).await.ok();
    run_with_input(&import, exported.as_bytes()).await.ok();
}

#[tokio::test]
async fn an_unsuitable_stream_for_import_or_export_is_a_usage_error() {
    for command in ["export", "import"] {
        let error = run(&[command, "default", "-", "--format", "tree"]).await.failed(2);
        assert!(error.contains("not a directory tree"), "{command}: {error}");
    }
    assert!(!Path::new("-").exists());
}

#[tokio::test]
async fn an_import_skips_symbolic_links_and_reports_files_before_its_resume_point() {
    let cluster = Cluster::start().await;
    let place = directory();
    let (tree, journal) = (place.path().join("tree"), place.path().join("journal"));
    fs::create_dir_all(tree.join("odd")).unwrap();
    symlink("/etc", tree.join("odd/link")).unwrap();
    fs::write(tree.join("plain"), "text").unwrap();
    // As mktemp makes it.
    fs::write(&journal, "").unwrap();
    let endpoints = cluster.endpoints();
    let words = ["import", "default", tree.to_str().unwrap()];
    let resume = ["--resume", journal.to_str().unwrap()];
    let words = [&words[..], &resume, &["--endpoint", &endpoints]].concat();
    let first = run(&words).await;
    let note = "skipped odd/link: a symbolic link: not followed\n";
    assert!(first.stderr.contains(note), "{}", first.stderr);
    let error = first.failed(3);
    assert!(error.contains("1 of 2 items were skipped"), "{error}");
    fs::write(tree.join("new"), "text").unwrap();
    let second = run(&words).await;
    let note = "resuming after plain: files before it are not read again, not even new ones";
    assert!(second.stderr.contains(note), "{}", second.stderr);
    second.ok();
}

#[tokio::test]
async fn rows_go_in_by_a_template_and_come_out_as_plain_objects() {
    let cluster = Cluster::start().await;
    let endpoints = cluster.endpoints();
    let on = ["--endpoint", &endpoints];
    let import = [&["import", "default", "-", "--format", "csv"], &on[..]].concat();
    let rows = b"customer,id,total\nada,007,1.50\nada,008,2\n";
    assert!(run_with_input(&import, rows).await.failed(3).contains("--key"));
    run_with_input(&[&import[..], &["--key", "{customer}/{id}"]].concat(), rows).await.ok();
    let first = r#"{"customer":"ada","id":"007","total":"1.50"}"#;
    assert_eq!(run(&[&["get", "default", "ada/007"], &on[..]].concat()).await.ok(), first);
    let export = [&["export", "default", "-", "--plain"], &on[..]].concat();
    let lines = run(&export).await.ok();
    assert!(lines.lines().count() == 2 && lines.lines().any(|line| line == first), "{lines}");

    let ambiguous = run_with_input(&[&import[..], &["--key", "{customer}"]].concat(), rows).await;
    assert!(ambiguous.failed(3).contains("line 3: an earlier one has the same key"));
    run(&[&["put", "default", "text", "no object"], &on[..]].concat()).await.ok();
    assert!(run(&export).await.failed(3).contains("skipped text: its value is no JSON object"));
}
