//! Operators read the log, and `Debug` shows them types of Rust, such as `Ok(Ok(()))`.

use crate::workspace;

/// The levels that are logged by default.
const LEVELS: [&str; 3] = ["info", "warn", "error"];

#[test]
fn no_log_line_for_operators_has_debug_output() {
    let found: Vec<_> = workspace::sources()
        .into_iter()
        .map(|path| (debug_fields(&workspace::read(&path)), path))
        .filter(|(lines, _)| !lines.is_empty())
        .collect();
    assert!(found.is_empty(), "log these fields with `%`: {found:?}");
}

/// The lines of all events with a `?field` before their message.
fn debug_fields(source: &str) -> Vec<usize> {
    let mut lines = Vec::new();
    for level in LEVELS {
        let call = format!("tracing::{level}!");
        for (start, _) in source.match_indices(call.as_str()) {
            let fields = source[start..].split('"').next().unwrap_or_default();
            if fields.contains("(?") || fields.contains(" ?") {
                lines.push(source[..start].matches('\n').count() + 1);
            }
        }
    }
    lines
}

#[test]
fn a_debug_field_is_found() {
    let source = "LOG(%peer, \"why ?\");\nLOG(?saved, \"a\");\nLOG(\n    door = ?door,\n    \"b\"\n);";
    let source = source.replace("LOG", concat!("tracing::", "warn!"));
    assert_eq!(debug_fields(&source), [2, 3]);
}
