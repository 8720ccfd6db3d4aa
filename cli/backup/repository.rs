//! The backups of one cluster.
//!
//! ```text
//!   manifests/ID.manifest                      one for each backup
//!   segments/ID/PARTITION-N-CHECKSUM.segment   written by the backup ID, and shared by later backups
//! ```

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};

use bytes::Bytes;
use cartwheel::store::SliceId;
use time::OffsetDateTime;

use super::BackupError;
use super::leaves::Leaves;
use super::location::Location;
use super::manifest::{Manifest, checksum};
use super::slice_index::Segment;
use crate::output;

/// The sizes of files, by their paths within the repository.
pub type Files = BTreeMap<String, u64>;

pub struct Repository {
    /// The location as the operator has written it.
    pub name: String,
    location: Location,
}

impl Repository {
    pub fn open(name: &str) -> Result<Self, BackupError> {
        let location = Location::parse(name).map_err(|cause| BackupError::File {
            action: "use",
            file: name.to_owned(),
            cause: cause.to_string(),
        })?;
        let name = name.trim_end_matches('/').to_owned();
        Ok(Self { name, location })
    }

    /// Fails for a missing directory, such as one that is not mounted.
    pub fn check_exists(&self) -> Result<(), BackupError> {
        match &self.location {
            Location::Directory(root) => root
                .metadata()
                .map(drop)
                .map_err(|cause| self.failed("list", "", cause)),
            Location::S3(_) => Ok(()),
        }
    }

    /// The ids of all backups, the newest first.
    pub async fn backups(&self) -> Result<Vec<String>, BackupError> {
        let id = |file: String| {
            Some(
                file.strip_prefix("manifests/")?
                    .strip_suffix(".manifest")?
                    .to_owned(),
            )
        };
        Ok(self
            .list("manifests")
            .await?
            .into_keys()
            .rev()
            .filter_map(id)
            .collect())
    }

    pub async fn manifest(&self, id: &str) -> Result<Manifest, BackupError> {
        let file = manifest_file(id);
        Manifest::decode(&self.read(&file).await?).map_err(|cause| self.damaged(&file, cause))
    }

    /// The finished backup with this id, or the newest one. A damaged manifest is an error, and never a reason to
    /// choose an older backup in silence.
    pub async fn finished(&self, id: Option<&str>) -> Result<Manifest, BackupError> {
        let mut ids = self.backups().await?;
        if let Some(id) = id {
            ids.retain(|known| known == id);
            if ids.is_empty() {
                return Err(BackupError::UnknownBackup {
                    location: self.name.clone(),
                    id: id.to_owned(),
                });
            }
        }
        let mut unfinished = Vec::new();
        for id in ids {
            let manifest = self.manifest(&id).await?;
            if manifest.is_finished {
                unfinished
                    .iter()
                    .for_each(|file| output::note(&format!("skipping {file}: it is unfinished")));
                return Ok(manifest);
            }
            unfinished.push(self.path(&manifest_file(&id)));
        }
        Err(match unfinished.into_iter().next() {
            Some(file) => BackupError::Unfinished { file },
            None => BackupError::NoBackup {
                location: self.name.clone(),
            },
        })
    }

    pub async fn save(&self, manifest: &mut Manifest) -> Result<(), BackupError> {
        manifest.saved = OffsetDateTime::now_utc().unix_timestamp();
        let file = manifest_file(&manifest.id);
        let bytes = manifest
            .encode()
            .map_err(|cause| self.failed("encode", &file, cause.into()))?;
        self.write(&file, bytes.into()).await
    }

    pub async fn remove_manifest(&self, id: &str) -> Result<(), BackupError> {
        self.remove(&manifest_file(id)).await
    }

    pub async fn segment_files(&self) -> Result<Files, BackupError> {
        self.list("segments").await
    }

    /// Checks that every segment of a backup exists with its size.
    pub async fn check_files(&self, manifest: &Manifest) -> Result<(), BackupError> {
        let files = self.segment_files().await?;
        manifest
            .segments()
            .try_for_each(|(_, Segment { file, bytes, .. })| match files.get(file) {
                None => Err(BackupError::Missing {
                    file: self.path(file),
                }),
                Some(size) if size != bytes => {
                    Err(self.damaged(file, format!("{size} bytes instead of {bytes}")))
                }
                Some(_) => Ok(()),
            })
    }

    /// Reads a segment, and verifies its checksum.
    pub async fn read_segment(&self, segment: &Segment) -> Result<Bytes, BackupError> {
        let bytes = self.read(&segment.file).await?;
        match checksum(&bytes) == segment.checksum {
            true => Ok(bytes),
            false => Err(self.damaged(&segment.file, "wrong checksum")),
        }
    }

    /// Writes the packed records of these leaves as a segment of the backup `id`.
    pub async fn write_segment(
        &self,
        id: &str,
        SliceId { partition, n }: SliceId,
        current: Leaves,
        records: Bytes,
    ) -> Result<Segment, BackupError> {
        let (checksum, bytes) = (checksum(&records), records.len() as u64);
        let file = format!("segments/{id}/{}-{n}-{checksum}.segment", partition.0);
        self.write(&file, records).await?;
        Ok(Segment {
            file,
            bytes,
            checksum,
            leaves: current.count(),
            current,
        })
    }

    pub async fn remove(&self, file: &str) -> Result<(), BackupError> {
        let removed = self.location.remove(file).await;
        removed.map_err(|cause| self.failed("remove", file, cause))
    }

    pub fn damaged(&self, file: &str, cause: impl ToString) -> BackupError {
        BackupError::Damaged {
            file: self.path(file),
            cause: cause.to_string(),
        }
    }

    async fn read(&self, file: &str) -> Result<Bytes, BackupError> {
        self.location
            .read(file)
            .await
            .map_err(|cause| match cause.kind() {
                ErrorKind::NotFound => BackupError::Missing {
                    file: self.path(file),
                },
                _ => self.failed("read", file, cause),
            })
    }

    async fn write(&self, file: &str, bytes: Bytes) -> Result<(), BackupError> {
        let written = self.location.write(file, bytes).await;
        written.map_err(|cause| self.failed("write", file, cause))
    }

    async fn list(&self, folder: &'static str) -> Result<Files, BackupError> {
        let files = self.location.list(folder).await;
        files.map_err(|cause| self.failed("list", folder, cause))
    }

    fn failed(&self, action: &'static str, file: &str, cause: io::Error) -> BackupError {
        BackupError::File {
            action,
            file: self.path(file),
            cause: cause.to_string(),
        }
    }

    fn path(&self, file: &str) -> String {
        format!("{}/{file}", self.name)
    }
}

/// The backup that has written a segment file; `None` for a file that no backup has written.
pub fn writer_of(file: &str) -> Option<&str> {
    let (id, name) = file.strip_prefix("segments/")?.split_once('/')?;
    (name.ends_with(".segment") || name.ends_with(".partial")).then_some(id)
}

fn manifest_file(id: &str) -> String {
    format!("manifests/{id}.manifest")
}
