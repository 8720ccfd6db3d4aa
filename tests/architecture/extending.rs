//! The code of `docs/internals/EXTENDING.md` is that of a crate in `examples/`, which is compiled and tested:
//! whoever copies it gets what works.

use std::fs;
use std::process::Command;

use crate::workspace;

/// A block of code in the page, and the file that it shows.
struct Shown {
    file: String,
    code: String,
}

#[test]
fn the_code_in_extending_md_matches_the_examples() {
    let shown = shown(&workspace::read("docs/internals/EXTENDING.md"));
    let files: Vec<_> = shown.iter().map(|shown| shown.file.as_str()).collect();
    assert_eq!(
        files,
        [
            "examples/counter/src/lib.rs",
            "examples/counter/tests/simulated.rs",
            "examples/tally/src/lib.rs",
            "examples/tally/tests/simulated.rs",
            "examples/node/main.rs",
            "examples/aggregate/src/lib.rs",
            "examples/outbox/src/lib.rs",
        ]
    );
    for Shown { file, code } in &shown {
        // Of the aggregate, the page shows only the recipe.
        let text = workspace::read(file);
        let is_part = file.starts_with("examples/aggregate") && text.contains(code);
        assert!(*code == text || is_part, "docs/internals/EXTENDING.md shows another {file} than there is");
    }
}

/// Every block of Rust, below the line that names its file.
fn shown(page: &str) -> Vec<Shown> {
    let mut shown = Vec::new();
    let mut lines = page.lines();
    let mut named = "";
    while let Some(line) = lines.next() {
        if line == "```rust" {
            let code = lines.by_ref().take_while(|line| *line != "```");
            shown.push(Shown {
                file: named.trim_matches(['`', ':']).to_owned(),
                code: code.map(|line| format!("{line}\n")).collect(),
            });
        } else if !line.is_empty() {
            named = line;
        }
    }
    shown
}

#[test]
fn a_code_block_is_parsed_with_its_file_name() {
    let found = shown("words\n\n`a.rs`:\n\n```rust\nfn a() {}\n```\n");
    let found: Vec<_> = found.into_iter().map(|shown| (shown.file, shown.code)).collect();
    assert_eq!(found, [("a.rs".to_owned(), "fn a() {}\n".to_owned())]);
}

#[test]
fn a_new_extension_is_a_workspace_whose_node_has_no_failpoints() {
    let parent = tempfile::tempdir().expect("a folder");
    let folder = parent.path().join("order-sums");
    let generate = || {
        let script = workspace::root().join("scripts/new-extension");
        Command::new(script).arg(&folder).output().expect("the script runs")
    };
    assert!(generate().status.success());
    let test = fs::read_to_string(folder.join("tests/simulated.rs")).expect("a test");
    assert!(test.contains("order_sums::extension()") && !test.contains("aggregate::") && !test.contains("blind_put"));
    let features_of = |package, edges| {
        let mut cargo = Command::new(env!("CARGO"));
        cargo.args(["tree", "--offline", "--format", "{p} {f}", "-p", package, "--edges", edges]);
        let tree = cargo.current_dir(&folder).output().expect("cargo runs");
        assert!(tree.status.success(), "{}", String::from_utf8_lossy(&tree.stderr));
        String::from_utf8_lossy(&tree.stdout).into_owned()
    };
    assert!(features_of("order_sums", "normal,dev").contains("failpoints"));
    let node = features_of("order_sums-node", "normal");
    assert!(node.contains("librocksdb-sys") && !node.contains("failpoints"), "{node}");
    assert!(String::from_utf8_lossy(&generate().stderr).contains("is not empty"));
}
