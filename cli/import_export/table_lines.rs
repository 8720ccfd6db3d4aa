//! The items of a DynamoDB table as AWS exports and imports them: lines of DynamoDB JSON, in gzip files.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use cartwheel::table::TableSchema;
use cartwheel_dynamodb::item_key;
use cartwheel_items::{check_item, decode_item, encode_item};
use flate2::read::MultiGzDecoder;
use serde::Deserialize;
use walkdir::WalkDir;

use super::json_lines::{BadLine, Entry};
use super::{ItemValue, aws_manifest};
use crate::{output, walk_error};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Line {
    #[serde(rename = "Item")]
    item: serde_json::Value,
}

pub fn entry_of(line: &[u8], schema: &TableSchema) -> Result<Entry, BadLine> {
    let bad = |cause: &dyn std::fmt::Display| BadLine::NoItem(cause.to_string());
    let Line { item } = serde_json::from_slice(line).map_err(|cause| bad(&cause))?;
    let item = decode_item(item.to_string().as_bytes()).map_err(|cause| bad(&cause))?;
    check_item(&item, schema).map_err(|cause| bad(&cause))?;
    let key = item_key(schema, &item).unwrap_or_default().to_vec();
    Ok(Entry { key, value: ItemValue { bytes: encode_item(&item).into(), ..ItemValue::default() } })
}

/// The line of a stored item.
pub fn line_of(item: &[u8]) -> Vec<u8> {
    let mut line = b"{\"Item\":".to_vec();
    // A native client may have stored JSON with line breaks, which can only be between its tokens.
    line.extend(item.iter().filter(|byte| **byte != b'\n'));
    line.extend(b"}\n");
    line
}

const OTHER_FORMAT: &str = "it has no file *.json.gz: export the table in the format DynamoDB JSON";

/// The text of a gzip file, or of all files `*.json.gz` under a directory, in the order of their paths.
pub struct GzipFiles {
    paths: std::vec::IntoIter<PathBuf>,
    file: Box<dyn Read + Send>,
}

impl GzipFiles {
    /// Finds the files. Each export that has a manifest is first verified against it, which reads all its files.
    pub fn open(path: &Path) -> io::Result<Self> {
        let mut paths = Vec::new();
        let mut exports = BTreeSet::new();
        for found in WalkDir::new(path).sort_by_file_name() {
            let found = found.map_err(walk_error::with_cause)?.into_path();
            if !found.is_dir() && (found == path || found.to_string_lossy().ends_with(".json.gz")) {
                paths.push(found);
            } else if found.ends_with(aws_manifest::SUMMARY) || found.ends_with(aws_manifest::FILES) {
                exports.extend(found.parent().map(Path::to_owned));
            }
        }
        for export in &exports {
            let listed = BTreeSet::from_iter(aws_manifest::verified_files(export)?);
            if listed.iter().any(|file| !file.to_string_lossy().ends_with(".json.gz")) {
                return Err(io::Error::other(OTHER_FORMAT));
            }
            if let Some(other) = paths.iter().find(|path| path.starts_with(export) && !listed.contains(*path)) {
                return Err(io::Error::other(format!(
                    "the manifest does not list {}: remove the file",
                    other.display()
                )));
            }
        }
        if exports.is_empty() && path.is_dir() && !paths.is_empty() {
            output::note(&format!("{} has no manifest, so a missing file would go unnoticed", path.display()));
        }
        if paths.is_empty() && exports.is_empty() {
            return Err(io::Error::other(OTHER_FORMAT));
        }
        Ok(Self { paths: paths.into_iter(), file: Box::new(io::empty()) })
    }
}

impl Read for GzipFiles {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let len = self.file.read(buffer)?;
            if len > 0 || buffer.is_empty() {
                return Ok(len);
            }
            let Some(path) = self.paths.next() else {
                return Ok(0);
            };
            // The last line of a file may lack its line break.
            self.file = Box::new(MultiGzDecoder::new(File::open(path)?).chain(&b"\n"[..]));
        }
    }
}
