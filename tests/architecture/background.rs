//! Background work has its own modules, and its actors share no locks.

use crate::workspace;

fn files_with(folder: &str, words: &[&str]) -> Vec<std::path::PathBuf> {
    let mut files = workspace::sources();
    files.retain(|path| path.starts_with(folder));
    assert!(!files.is_empty(), "{folder}");
    files.retain(|path| words.iter().any(|word| workspace::read(path).contains(word)));
    files
}

#[test]
fn merkle_trees_know_neither_ring_nor_members() {
    let files = files_with("src/anti_entropy/merkle", &["crate::ring", "crate::gossip"]);
    assert!(files.is_empty(), "{files:?}");
}

#[test]
fn background_actors_share_state_by_messages_and_snapshots() {
    let folders = ["background", "anti_entropy", "hints", "maintenance"];
    let files = ["consensus/catch_up.rs", "consensus/dedup_backfill.rs", "feed/trim.rs"];
    for place in folders.into_iter().chain(files) {
        let files = files_with(&format!("actors/{place}"), &[".lock()", "Mutex", "RwLock"]);
        assert!(files.is_empty(), "{files:?}");
    }
}
