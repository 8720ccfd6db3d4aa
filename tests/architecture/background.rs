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
    let files = files_with("src/merkle", &["crate::ring", "crate::membership"]);
    assert!(files.is_empty(), "{files:?}");
}

#[test]
fn background_actors_share_state_by_messages_and_snapshots() {
    let files = files_with("actors/background", &[".lock()", "Mutex", "RwLock"]);
    assert!(files.is_empty(), "{files:?}");
}
