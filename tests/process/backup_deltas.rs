//! Incremental backups of slices that are large enough for a key log.

use std::fs;

use cartwheel::bucket::Bucket;
use cartwheel_client::{Client, PutItem};
use futures::TryStreamExt;

use crate::backup::{delete_all, files, keys, on, put_all, start};
use crate::cluster::directory;
use crate::writer::value_of;

async fn count(client: &Client, bucket: &str) -> usize {
    client.bucket(bucket).keys().try_collect::<Vec<_>>().await.unwrap().len()
}

#[tokio::test]
async fn an_incremental_backup_has_only_the_changed_keys_and_every_restore_applies_them() {
    let (original, repository) = (start(1, 1).await, directory());
    let target = repository.path().to_str().unwrap();
    let back_up = async || on(&original, &["backup", "create", target]).await.json()["records"].as_u64().unwrap();
    let client = original.client().await;
    for name in ["small", "empty"] {
        client.create_bucket(Bucket { name: name.to_owned(), ..Bucket::default_bucket(1) }).await.unwrap();
    }
    let (bucket, all) = (client.bucket("default"), keys("key", 9000));
    put_all(&client.bucket("small"), &keys("only", 1)).await;
    for chunk in all.chunks(500) {
        let written = bucket.put_batch(chunk.iter().map(|key| PutItem::new(key, value_of(key)))).await;
        assert!(written.iter().all(Result::is_ok));
    }
    assert_eq!(back_up().await, 9001);
    let base = files(repository.path(), "segments");
    client.delete_bucket("empty").await.unwrap();
    assert_eq!(back_up().await, 0);

    delete_all(&bucket, &all[..20]).await;
    assert_eq!(back_up().await, 20);
    put_all(&bucket, &all[..5]).await;
    let context = bucket.get(&all[100]).await.unwrap().context;
    bucket.put(&all[100], "new").context(context).await.unwrap();
    assert_eq!(back_up().await, 6);

    let copy = start(1, 4).await;
    on(&copy, &["restore", target]).await.json();
    let restored = copy.client().await;
    assert_eq!(count(&restored, "default").await, 9000 - 15);
    let values = async |key| restored.bucket("default").get(key).await.unwrap().values;
    assert_eq!((values(&all[4]).await.len(), values(&all[5]).await.len()), (1, 0));
    assert_eq!(Vec::from_iter(values(&all[100]).await.into_iter().map(|value| value.bytes)), ["new"]);

    // Without the deltas, a partial restore must not bring back what they have deleted.
    for file in files(repository.path(), "segments").into_keys().filter(|file| !base.contains_key(file)) {
        fs::remove_file(file).unwrap();
    }
    let partial = start(1, 1).await;
    let report = on(&partial, &["restore", target, "--partial"]).await.json();
    assert!(report["missing"].as_array().unwrap().iter().all(|gap| gap["lost_leaves"].as_u64() > Some(0)), "{report}");
    let restored = partial.client().await;
    assert!((8000..8980).contains(&count(&restored, "default").await));
    for key in &all[..20] {
        assert!(restored.bucket("default").get(key).await.unwrap().is_absent(), "{key}");
    }

    // The small bucket needs no file of the large one.
    fs::remove_file(base.iter().max_by_key(|(_, bytes)| bytes.len()).unwrap().0).unwrap();
    on(&original, &["restore", target, "--bucket", "small", "--as", "again"]).await.json();
    assert_eq!(count(&client, "again").await, 1);
}
