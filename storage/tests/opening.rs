//! Opening a store: valid directories, and the errors of others.

use std::fs;
use std::path::Path;

use bytes::Bytes;
use cartwheel::fixed_settings::FixedSettings;
use cartwheel::node::{ClusterId, NodeId, ShardId, StoreId};
use cartwheel::store::{
    Batch, Committer, Durability, Family, Identity, ReplicaStore, STORE_FORMAT, Submission, Ticket,
};
use cartwheel::version::SecretDigest;
use cartwheel_storage::{OpenError, OpenOptions, RocksStore, holds_store, is_open};
use rocksdb::{DB, Options};
use tempfile::TempDir;

use crate::rocks::{options, settings};

#[test]
fn a_new_store_gets_the_given_id_and_keeps_it() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("made").join("on the way");
    let first = open(&path, |_| {}).unwrap().identity();
    assert_eq!(first.store, StoreId(1));
    let again = open(&path, |options| options.new_store_id = StoreId(2));
    assert_eq!(again.unwrap().identity(), first);
}

#[test]
fn a_store_can_t_be_opened_twice() {
    let directory = TempDir::new().unwrap();
    let store = open(directory.path(), |_| {}).unwrap();
    let refused = open(directory.path(), |_| {}).err().unwrap();
    std::assert_matches!(refused, OpenError::AlreadyOpen { path } if path == directory.path());
    assert!(is_open(directory.path()));
    drop(store);
    assert!(!is_open(directory.path()));
    open(directory.path(), |_| {}).unwrap();
}

#[test]
fn the_store_of_another_node_is_refused() {
    let directory = TempDir::new().unwrap();
    open(directory.path(), |_| {}).unwrap();
    let refused = open(directory.path(), |options| options.node = NodeId(2)).err().unwrap();
    std::assert_matches!(
        &refused,
        OpenError::BelongsToAnotherNode { found: NodeId(1), wanted: NodeId(2), .. },
        "{refused}"
    );
    let place = directory.path().display();
    assert_eq!(refused.to_string(), format!("{place} belongs to node-1, not to node-2"));
    open(directory.path(), |_| {}).unwrap();
}

#[test]
fn the_store_of_another_cluster_is_refused() {
    let directory = TempDir::new().unwrap();
    open(directory.path(), |_| {}).unwrap();
    let refused = open(directory.path(), |options| options.cluster = ClusterId(2));
    std::assert_matches!(
        refused.err().unwrap(),
        OpenError::BelongsToAnotherCluster { found: ClusterId(1), wanted: ClusterId(2), .. }
    );
}

#[test]
fn a_store_that_was_created_with_another_fixed_setting_is_refused() {
    let directory = TempDir::new().unwrap();
    open(directory.path(), |_| {}).unwrap();
    let changes: [fn(&mut FixedSettings); 4] = [
        |settings| settings.founding_version = Some(2),
        |settings| settings.partitions = 128,
        |settings| settings.members.truncate(1),
        |settings| settings.secret = SecretDigest([2; 16]),
    ];
    for change in changes {
        let refused = open(directory.path(), |options| change(&mut options.settings));
        let mut wanted = settings();
        change(&mut wanted);
        let expected = settings().check(&wanted).unwrap_err();
        match refused.err().unwrap() {
            OpenError::SettingDiffers { conflict, .. } => assert_eq!(conflict, expected),
            other => panic!("{other}"),
        }
    }
    open(directory.path(), |_| {}).unwrap();
}

#[test]
fn the_error_of_another_setting_names_the_directory_and_both_values() {
    let directory = TempDir::new().unwrap();
    open(directory.path(), |_| {}).unwrap();
    let refused = open(directory.path(), |options| options.settings.partitions = 128);
    let place = directory.path().display();
    assert_eq!(refused.err().unwrap().to_string(), format!("{place} was created with ring.partitions = 256, not 128"));
}

#[test]
fn a_store_without_its_fixed_settings_is_refused() {
    let directory = TempDir::new().unwrap();
    open(directory.path(), |_| {}).unwrap();
    edit(directory.path(), |database| {
        let meta = database.cf_handle(&Family::Meta.name()).unwrap();
        database.delete_cf(meta, FixedSettings::KEY).unwrap();
    });
    let refused = open(directory.path(), |_| {}).err().unwrap();
    std::assert_matches!(refused, OpenError::DamagedSettings { .. }, "{refused}");
}

#[test]
fn a_store_of_a_later_format_is_refused_by_its_number() {
    let directory = TempDir::new().unwrap();
    let identity = open(directory.path(), |_| {}).unwrap().identity();
    let mut later = identity.encode().to_vec();
    later[..4].copy_from_slice(&99_u32.to_be_bytes());
    edit(directory.path(), |database| {
        let meta = database.cf_handle(&Family::Meta.name()).unwrap();
        database.put_cf(meta, Identity::KEY, &later).unwrap();
        // RocksDB refuses to open some families and not others.
        database.create_cf("a family of later", &Options::default()).unwrap();
    });
    let refused = open(directory.path(), |_| {}).err().unwrap();
    std::assert_matches!(refused, OpenError::UnknownFormat { found: 99, supported: STORE_FORMAT, .. }, "{refused}");
}

#[test]
fn a_directory_of_an_older_or_a_later_format_stays_untouched() {
    assert_untouched(1, "format 1, of release 0.1");
    assert_untouched(99, &format!("format 99, but this version reads only format {STORE_FORMAT}"));
}

fn assert_untouched(format: u32, cause: &str) {
    let directory = TempDir::new().unwrap();
    drop(open(directory.path(), |_| {}).unwrap());
    let named = |format| directory.path().join(format!("cartwheel.format-{format}"));
    std::fs::rename(named(STORE_FORMAT), named(format)).unwrap();
    let files = || {
        let paths = std::fs::read_dir(directory.path()).unwrap().map(|file| file.unwrap().path());
        paths.map(|path| (std::fs::read(&path).unwrap(), path)).collect::<std::collections::BTreeSet<_>>()
    };
    let before = files();
    let refused = open(directory.path(), |_| {}).err().unwrap().to_string();
    assert!(refused.contains(cause), "{refused}");
    assert!(files() == before);
}

#[test]
fn a_damaged_identity_is_refused() {
    let directory = TempDir::new().unwrap();
    let identity = open(directory.path(), |_| {}).unwrap().identity();
    let mut damaged = identity.encode().to_vec();
    damaged[9] ^= 1;
    edit(directory.path(), |database| {
        let meta = database.cf_handle(&Family::Meta.name()).unwrap();
        database.put_cf(meta, Identity::KEY, &damaged).unwrap();
    });
    let refused = open(directory.path(), |_| {}).err().unwrap();
    std::assert_matches!(refused, OpenError::DamagedIdentity { len: 40, .. }, "{refused}");
}

#[test]
fn data_without_an_identity_is_refused() {
    let directory = TempDir::new().unwrap();
    open(directory.path(), |_| {}).unwrap();
    edit(directory.path(), |database| {
        let meta = database.cf_handle(&Family::Meta.name()).unwrap();
        database.delete_cf(meta, Identity::KEY).unwrap();
    });
    let refused = open(directory.path(), |_| {}).err().unwrap();
    std::assert_matches!(refused, OpenError::NoIdentity { .. }, "{refused}");
}

#[test]
fn a_directory_with_other_files_is_refused_and_unchanged() {
    let directory = TempDir::new().unwrap();
    fs::write(directory.path().join("letters.txt"), "mine").unwrap();
    let refused = open(directory.path(), |_| {}).err().unwrap();
    std::assert_matches!(&refused, OpenError::NotAStore { file, .. } if file == "letters.txt", "{refused}");
    assert!(!directory.path().join("CURRENT").exists());
}

/// RocksDB alone would start an empty database here and remove the files of the damaged one.
#[test]
fn a_store_that_lost_its_manifest_is_not_taken_for_an_empty_directory() {
    let directory = TempDir::new().unwrap();
    open(directory.path(), |_| {}).unwrap();
    fs::remove_file(directory.path().join("CURRENT")).unwrap();
    assert!(holds_store(directory.path()));
    let refused = open(directory.path(), |_| {}).err().unwrap();
    std::assert_matches!(refused, OpenError::NotAStore { .. }, "{refused}");
}

#[test]
fn an_interrupted_creation_starts_again() {
    let directory = TempDir::new().unwrap();
    for early in ["LOCK", "LOG", "IDENTITY", "MANIFEST-000001", "000001.dbtmp", "cartwheel.synced"] {
        fs::write(directory.path().join(early), "").unwrap();
    }
    fs::create_dir(directory.path().join("lost+found")).unwrap();
    assert!(!holds_store(directory.path()));
    open(directory.path(), |_| {}).unwrap();

    let directory = TempDir::new().unwrap();
    let mut all = Options::default();
    all.create_if_missing(true);
    drop(DB::open(&all, directory.path()).unwrap());
    open(directory.path(), |_| {}).unwrap();
}

#[test]
fn a_path_that_can_t_be_created_is_a_system_error() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let refused = open(&file.path().join("below a file"), |_| {});
    std::assert_matches!(refused.err().unwrap(), OpenError::Io { .. });
}

#[test]
fn data_of_an_absent_extension_is_preserved() {
    let directory = TempDir::new().unwrap();
    let family = Family::Extension("sometimes");
    let with_it = |options: &mut OpenOptions| options.extensions.push("sometimes");
    let kept = |store: &RocksStore| store.scan(family, b"", b"\xff", 10);
    let store = open(directory.path(), with_it).unwrap();
    let mut batch = Batch::new();
    batch.put(family, Bytes::from_static(b"key"), Bytes::from_static(b"value"));
    store.submit(Submission { shard: ShardId(0), ticket: Ticket(1), batch, durability: Durability::Synced });
    drop(store);
    let without_it = open(directory.path(), |_| {}).unwrap();
    assert_eq!(kept(&without_it).unwrap().len(), 1, "it is opened, and unchanged");
    drop(without_it);
    let store = open(directory.path(), with_it).unwrap();
    assert_eq!(kept(&store).unwrap().len(), 1);
    let unknown = store.scan(Family::Extension("never"), b"", b"\xff", 10);
    let missing = "the family extension.never is missing";
    assert_eq!(unknown.unwrap_err().cause, missing);
}

#[test]
fn the_identity_has_the_same_key_in_every_version() {
    let directory = TempDir::new().unwrap();
    let store = open(directory.path(), |_| {}).unwrap();
    let stored = store.scan(Family::Meta, b"", b"\xff", 10).unwrap();
    let expected = [
        (Bytes::from_static(b"fixed-settings"), settings().encode()),
        (Bytes::from_static(b"identity"), store.identity().encode()),
    ];
    assert_eq!(stored, expected);
}

fn open(path: &Path, change: impl FnOnce(&mut OpenOptions)) -> Result<RocksStore, OpenError> {
    let mut options = options(path);
    change(&mut options);
    RocksStore::open(options)
}

/// Without the operator, RocksDB 11.8.1 ends the replay of its log at the first merge operand, and reports success.
#[test]
fn writes_that_a_tool_without_the_merge_operator_has_dropped_are_noticed() {
    let directory = TempDir::new().unwrap();
    let store = open(directory.path(), |_| {}).unwrap();
    let mut batch = Batch::new();
    batch.put(Family::Objects, Bytes::from("key"), Bytes::from("record"));
    batch.put(Family::Trees, Bytes::from("leaf"), Bytes::from("sum"));
    store.submit(Submission { shard: ShardId(0), ticket: Ticket(1), batch, durability: Durability::Synced });
    drop(store);
    edit(directory.path(), |_| {});
    let refused = open(directory.path(), |_| {}).err();
    std::assert_matches!(refused, Some(OpenError::LostSynced { .. }));
}

/// Changes the database behind the store's back.
fn edit(path: &Path, change: impl FnOnce(&mut DB)) {
    let families = DB::list_cf(&Options::default(), path).unwrap();
    let mut database = DB::open_cf(&Options::default(), path, families).unwrap();
    change(&mut database);
}
