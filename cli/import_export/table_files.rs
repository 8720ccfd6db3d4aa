//! A directory of files with the items of a table, such as an export from AWS.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};

use walkdir::WalkDir;

use super::aws_manifest;
use super::form::Form;
use super::source_file::{SourceFile, Syntax};
use crate::{output, walk_error};

const OTHER_FORMAT: &str = "it has no file *.json.gz: export the table in the format DynamoDB JSON";

/// The further files that AWS and macOS put into a directory.
const NO_DATA: [&str; 4] = ["_started", "manifest-summary.md5", "manifest-files.md5", ".DS_Store"];

/// The lines of all files under a directory, in the order of their paths. The import's journal may lie among them.
pub fn open(directory: &Path, journal: Option<&Path>, syntax: Option<Syntax>, form: &Form) -> io::Result<SourceFile> {
    let paths = data_files(directory, journal)?;
    // A file that can't be read stops the import before it has written anything.
    for path in &paths {
        open_one(path, syntax, form)?;
    }
    let files = Files {
        paths: paths.into_iter(),
        syntax,
        form: form.clone(),
        file: Box::new(io::empty()),
        path: PathBuf::new(),
    };
    Ok(SourceFile { lines: Box::new(BufReader::new(files)), unit: "line" })
}

/// Finds the files. Each export that has a manifest is first verified against it, which reads all its files.
fn data_files(directory: &Path, journal: Option<&Path>) -> io::Result<Vec<PathBuf>> {
    let journal = journal.and_then(|journal| journal.canonicalize().ok());
    let (mut paths, mut exports) = (Vec::new(), BTreeSet::new());
    for found in WalkDir::new(directory).follow_links(true).sort_by_file_name() {
        let found = found.map_err(walk_error::with_cause)?.into_path();
        if found.ends_with(aws_manifest::SUMMARY) || found.ends_with(aws_manifest::FILES) {
            exports.extend(found.parent().map(Path::to_owned));
        } else if found.is_file() {
            if !NO_DATA.iter().any(|name| found.ends_with(name)) && journal != Some(found.canonicalize()?) {
                paths.push(found);
            }
        } else if !found.is_dir() {
            return Err(named(&found, "it is no regular file: remove it"));
        }
    }
    for export in &exports {
        let listed = BTreeSet::from_iter(aws_manifest::verified_files(export)?);
        if listed.iter().any(|file| !file.to_string_lossy().ends_with(".json.gz")) {
            return Err(io::Error::other(OTHER_FORMAT));
        }
        if let Some(other) = paths.iter().find(|path| path.starts_with(export) && !listed.contains(*path)) {
            return Err(io::Error::other(format!("the manifest does not list {}: remove the file", other.display())));
        }
    }
    if exports.is_empty() {
        if paths.is_empty() {
            return Err(io::Error::other("it has no file"));
        }
        output::note(&format!("{} has no manifest, so a missing file would go unnoticed", directory.display()));
    }
    Ok(paths)
}

fn open_one(path: &Path, syntax: Option<Syntax>, form: &Form) -> io::Result<SourceFile> {
    SourceFile::open(path, syntax, form).map_err(|cause| named(path, cause))
}

fn named(path: &Path, cause: impl Display) -> io::Error {
    io::Error::other(format!("{}: {cause}", output::readable(path.as_os_str().as_encoded_bytes())))
}

struct Files {
    paths: std::vec::IntoIter<PathBuf>,
    syntax: Option<Syntax>,
    form: Form,
    file: Box<dyn Read + Send>,
    path: PathBuf,
}

impl Read for Files {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let len = self.file.read(buffer).map_err(|cause| named(&self.path, cause))?;
            if len > 0 || buffer.is_empty() {
                return Ok(len);
            }
            let Some(path) = self.paths.next() else {
                return Ok(0);
            };
            // The last line of a file may lack its line break.
            self.file = Box::new(open_one(&path, self.syntax, &self.form)?.lines.chain(&b"\n"[..]));
            self.path = path;
        }
    }
}
