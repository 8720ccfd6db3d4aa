//! Content types, metadata, siblings and keys of any bytes come out of a bucket and go into another.

use std::fs;

use cartwheel_client::Client;

use crate::cluster::{Cluster, directory};
use crate::command::run;

/// Everything that a value may have, and a file may not.
async fn put_all(client: &Client) {
    let bucket = client.bucket("default");
    bucket.put("plain", "text").send().await.unwrap();
    let image = bucket.put("a/image", vec![0xff]);
    let image = image.content_type("image/png").metadata("by", "ann");
    image.metadata("by", "bob").send().await.unwrap();
    let noted = bucket.put("pair", "one").metadata("note", "first");
    noted.send().await.unwrap();
    let long = [b'k'; 1000];
    for key in [&b"pair"[..], b"/no/path", b"plain/below", &long, b"\xff\0"] {
        bucket.put(key, "two").send().await.unwrap();
    }
}

#[tokio::test]
async fn export_and_import_round_trip_siblings_attributes_and_binary_keys() {
    let cluster = Cluster::start().await;
    put_all(&cluster.client().await).await;
    let place = directory();
    let endpoints = cluster.endpoints();
    let command = async |words: &[&str]| run(&[words, &["--endpoint", &endpoints]].concat()).await;
    let lines = async |bucket: &str| {
        let exported = command(&["export", bucket, "-"]).await.ok();
        let mut lines: Vec<String> = exported.lines().map(str::to_owned).collect();
        lines.sort();
        lines
    };
    let held = lines("default").await;
    let image =
        r#"{"key":"a/image","value_base64":"/w==","content_type":"image/png","metadata":[["by","ann"],["by","bob"]]}"#;
    assert!(held.iter().any(|line| line == image), "{held:?}");
    assert_eq!(held.len(), 8);

    for name in ["tree", "lines.jsonl"] {
        let out = place.path().join(name);
        let out = out.to_str().unwrap();
        let exported = command(&["export", "default", out, "-o", "json"]).await.json();
        assert_eq!((&exported["transferred"], &exported["failed"]), (&7.into(), &0.into()));
        if name == "tree" {
            // One of `plain` and `plain/below` has its file.
            assert_eq!(exported["beside"]["items"], 6, "{exported}");
            let rest = exported["beside"]["path"].as_str().unwrap();
            assert_eq!(fs::canonicalize(format!("{out}.rest.jsonl")).unwrap(), fs::canonicalize(rest).unwrap());
        }
        let copy = name.replace('.', "-");
        command(&["bucket", "create", &copy]).await.ok();
        command(&["import", &copy, out]).await.ok();
        assert_eq!(lines(&copy).await, held, "{name}");
        let again = command(&["import", &copy, out, "-o", "json"]).await.json();
        assert_eq!((&again["transferred"], &again["unchanged"]), (&0.into(), &7.into()));
    }
}
