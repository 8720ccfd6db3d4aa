//! The manifest of a table's export from AWS (Amazon DynamoDB Developer Guide, "DynamoDB table export output format").

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use flate2::read::MultiGzDecoder;
use md5::{Digest, Md5};
use serde::Deserialize;

pub const SUMMARY: &str = "manifest-summary.json";
pub const FILES: &str = "manifest-files.json";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Summary {
    item_count: Option<u64>,
}

/// One line of [`FILES`].
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct DataFile {
    item_count: u64,
    /// Of the compressed file, in base64.
    md5_checksum: Option<String>,
    data_file_s3_key: String,
}

/// Reads all data files of the export in `directory`, and returns their paths. Fails unless each is as the manifest says.
pub fn verified_files(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let manifest = directory.join(FILES);
    let text = std::fs::read(&manifest).map_err(|cause| incomplete(&manifest, cause))?;
    let mut paths = Vec::new();
    let mut items: u64 = 0;
    for file in serde_json::Deserializer::from_slice(&text).into_iter::<DataFile>() {
        let file = file.map_err(|cause| incomplete(&manifest, cause))?;
        let path = directory.join("data").join(Path::new(&file.data_file_s3_key).file_name().unwrap_or_default());
        verify(&path, &file).map_err(|cause| incomplete(&path, cause))?;
        items = items.saturating_add(file.item_count);
        paths.push(path);
    }
    let summary = directory.join(SUMMARY);
    if summary.exists() {
        let Summary { item_count } =
            serde_json::from_slice(&std::fs::read(&summary)?).map_err(|cause| incomplete(&summary, cause))?;
        if let Some(expected) = item_count.filter(|expected| *expected != items) {
            return Err(incomplete(&manifest, format!("it lists {items} items, and {SUMMARY} has {expected}")));
        }
    }
    Ok(paths)
}

fn verify(path: &Path, expected: &DataFile) -> io::Result<()> {
    let mut file = Hashed { file: File::open(path)?, md5: Md5::new() };
    let mut text = BufReader::new(MultiGzDecoder::new(&mut file));
    let mut items = 0;
    while let Some(&first) = text.fill_buf()?.first() {
        items += u64::from(!matches!(first, b'\n' | b'\r'));
        text.skip_until(b'\n')?;
    }
    drop(text);
    let md5 = BASE64_STANDARD.encode(file.md5.finalize());
    if items != expected.item_count {
        return Err(io::Error::other(format!("it has {items} items, and the manifest says {}", expected.item_count)));
    }
    match &expected.md5_checksum {
        Some(wanted) if *wanted != md5 => {
            Err(io::Error::other(format!("its MD5 is {md5}, and the manifest says {wanted}")))
        }
        _ => Ok(()),
    }
}

fn incomplete(path: &Path, cause: impl std::fmt::Display) -> io::Error {
    io::Error::other(format!("the export is incomplete, so download it again: {}: {cause}", path.display()))
}

struct Hashed {
    file: File,
    md5: Md5,
}

impl Read for Hashed {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let len = self.file.read(buffer)?;
        self.md5.update(&buffer[..len]);
        Ok(len)
    }
}
