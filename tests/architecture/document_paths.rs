//! A path or a link in a document leads to a file or a folder that exists.

use std::fs;
use std::path::{Path, PathBuf};

use crate::workspace;

/// Words that look like our paths: the output of a build, the folders of an operator, and the prefix of a weak ETag.
const NOT_OURS: [&str; 7] = ["target/", "data/", "admin/", "ca/", "lost/", "node-N/", "W/"];

const PATH_ENDINGS: [&str; 4] = ["/", ".rs", ".md", ".sh"];

/// A path may leave out its first folders, as `plan.rs` does beside `src/coordination/request.rs`.
#[test]
fn every_path_in_a_document_exists() {
    let tree = tree();
    let mut missing = Vec::new();
    for document in documents(&tree) {
        for path in paths(&workspace::read(document), &tree) {
            if !tree.iter().any(|known| known.ends_with(path)) {
                missing.push(format!("{}: {path}", document.display()));
            }
        }
    }
    assert!(missing.is_empty(), "documents name paths that don't exist: {missing:#?}");
}

#[test]
fn every_relative_link_in_a_document_leads_to_a_file() {
    let tree = tree();
    let mut broken = Vec::new();
    for document in documents(&tree) {
        let folder = workspace::root().join(document.parent().expect("a file lies in a folder"));
        for link in links(&workspace::read(document)) {
            if !folder.join(link).exists() {
                broken.push(format!("{}: {link}", document.display()));
            }
        }
    }
    assert!(broken.is_empty(), "documents have broken links: {broken:#?}");
}

#[test]
fn paths_and_links_are_found_outside_of_code_blocks() {
    let text = "`src/a` `b.rs` `c/` `text/plain` `/v1/` `ca/` [d](d.md#e) [f](https://f)\n```\n`g.rs` [h](h)\n```\n";
    assert_eq!(paths(text, &[PathBuf::from("src")]), ["src/a", "b.rs", "c/"]);
    assert_eq!(links(text), ["d.md"]);
    assert!(documents(&tree()).contains(&Path::new("docs/GLOSSARY.md")));
}

/// The words in backticks that end like a path, or begin with a folder of the root.
fn paths<'a>(text: &'a str, tree: &[PathBuf]) -> Vec<&'a str> {
    let mut found = Vec::new();
    for line in prose(text) {
        found.extend(line.split('`').skip(1).step_by(2).filter(|word| is_path(word, tree)));
    }
    found
}

fn is_path(word: &str, tree: &[PathBuf]) -> bool {
    let is_plain = word.starts_with(char::is_alphanumeric)
        && word.chars().all(|letter| letter.is_alphanumeric() || "/._-".contains(letter));
    let is_in_root = word.split_once('/').is_some_and(|(first, _)| tree.contains(&PathBuf::from(first)));
    let has_ending = PATH_ENDINGS.iter().any(|ending| word.ends_with(*ending));
    is_plain && (is_in_root || has_ending) && !NOT_OURS.iter().any(|other| word.starts_with(*other))
}

/// The files of the relative links, without their anchors.
fn links(text: &str) -> Vec<&str> {
    let mut found = Vec::new();
    for line in prose(text) {
        found.extend(line.split("](").skip(1).filter_map(|rest| rest.split([')', '#']).next()));
    }
    found.retain(|link| !link.is_empty() && !link.contains(':'));
    found
}

/// The lines outside of code blocks.
fn prose(text: &str) -> Vec<&str> {
    text.split("```").step_by(2).flat_map(str::lines).collect()
}

fn documents(tree: &[PathBuf]) -> Vec<&Path> {
    tree.iter().map(PathBuf::as_path).filter(|path| path.extension().is_some_and(|ending| ending == "md")).collect()
}

/// Every file and folder that we wrote, from the root.
fn tree() -> Vec<PathBuf> {
    let root = workspace::root();
    let mut found = Vec::new();
    let mut open = vec![PathBuf::new()];
    while let Some(folder) = open.pop() {
        for entry in fs::read_dir(root.join(&folder)).expect("a readable folder") {
            let name = entry.expect("a readable entry").file_name().to_string_lossy().into_owned();
            if name.starts_with('.') || name == "target" || name == "data" {
                continue;
            }
            let path = folder.join(name);
            if root.join(&path).is_dir() {
                open.push(path.clone());
            }
            found.push(path);
        }
    }
    found
}
