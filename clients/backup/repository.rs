//! The backups of one cluster. No file is written twice, so a write that arrives late undoes nothing.
//!
//! ```text
//!   manifests/ID.manifest                      one for each finished backup
//!   manifests/ID.NUMBER.checkpoint             the manifest of a backup so far
//!   segments/ID/PARTITION-N-CHECKSUM.segment   written by the backup ID, and shared by later backups
//!   damaged/ID/PARTITION-N-CHECKSUM.segment    marks a segment that has failed a verification
//!   changes/ID/TIME-PREVIOUS-CHECKSUM.changes  the histories during and after the backup ID
//! ```

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind, Read};
use std::rc::Rc;

use bytes::Bytes;
use cartwheel::bucket::is_plain_name;
use cartwheel::history_buckets::DELETED_PREFIX;
use cartwheel::store::SliceId;

use crate::error::BackupError;
use crate::host::{Event, Files, Host, Storage};
use crate::leaves::Leaves;
use crate::manifest::{Format, Manifest, checksum, number_of};
use crate::slice_index::{Contents, SEGMENT_LEN, Segment};

/// The first bytes of a file encrypted with age.
const ENCRYPTED: &[u8] = b"age-encryption.org/";

/// zstd's default, which compresses JSON at about 200 MB/s on one core.
pub(crate) const ZSTD_LEVEL: i32 = 3;

pub struct Repository {
    /// The location as the operator has written it.
    pub name: String,
    storage: Rc<dyn Storage>,
    pub(crate) host: Rc<dyn Host>,
    /// The segments that were written through this value. A slice that is read again may yield one of them again.
    written: RefCell<Files>,
}

/// A backup in the list of manifests.
#[derive(Clone, Debug)]
pub struct Listed {
    pub id: String,
    /// Its checkpoints and its manifest, the oldest first.
    pub files: Vec<String>,
}

impl Repository {
    pub fn new(name: &str, storage: Rc<dyn Storage>, host: Rc<dyn Host>) -> Self {
        Self { name: name.trim_end_matches('/').to_owned(), storage, host, written: RefCell::default() }
    }

    /// All backups, the newest first.
    pub async fn backups(&self) -> Result<Vec<Listed>, BackupError> {
        let (mut backups, mut of_release_0_1) = (BTreeMap::<_, Vec<String>>::new(), None);
        for file in self.list("manifests").await?.into_keys() {
            let name = file.strip_prefix("manifests/").and_then(|name| name.split_once('.'));
            if let Some((id, _)) = name.filter(|(id, ending)| is_plain_name(id) && is_of_manifest(ending)) {
                backups.entry((number_of(id), id.to_owned())).or_default().push(file.clone());
            }
            // Only the ids of release 0.1 have a dot, as in `20270108T181707.742Z-cea6`.
            let id = file.strip_prefix("manifests/").and_then(|name| name.strip_suffix(".manifest"));
            if let Some(id) = id.filter(|id| id.get(15..16) == Some(".") && id.get(19..21) == Some("Z-")) {
                of_release_0_1 = Some(id.to_owned());
            }
        }
        if backups.is_empty()
            && let Some(backup) = of_release_0_1
        {
            return Err(BackupError::OfRelease01 { backup });
        }
        Ok(backups.into_iter().rev().map(|((_, id), files)| Listed { id, files }).collect())
    }

    /// The id of the newest finished backup, without a read of any file.
    pub(crate) async fn newest_finished(&self) -> Result<Option<String>, BackupError> {
        let is_finished = |backup: &Listed| backup.files.iter().any(|file| file.ends_with(".manifest"));
        Ok(self.backups().await?.into_iter().find(is_finished).map(|backup| backup.id))
    }

    /// The backup with this id, or the only one with this number.
    pub async fn find(&self, id: &str) -> Result<Listed, BackupError> {
        let mut backups = self.backups().await?;
        backups.retain(|known| known.id == id || id.parse() == Ok(number_of(&known.id)));
        let found = <[Listed; 1]>::try_from(backups).map(|[found]| found);
        found.map_err(|_| BackupError::UnknownBackup { location: self.name.clone(), id: id.to_owned() })
    }

    /// The manifest of a backup, or else its last checkpoint.
    pub async fn manifest(&self, backup: &Listed) -> Result<Manifest, BackupError> {
        match self.read_manifest(backup).await {
            // A running backup replaces its checkpoints.
            Err(BackupError::Missing { .. }) => self.read_manifest(&self.find(&backup.id).await?).await,
            manifest => manifest,
        }
    }

    async fn read_manifest(&self, Listed { id, files }: &Listed) -> Result<Manifest, BackupError> {
        let file = files.last().map_or("", String::as_str);
        let bytes = self.read(file).await?;
        if bytes.starts_with(ENCRYPTED) {
            return Err(BackupError::Encrypted { location: self.name.clone() });
        }
        if let Some(found) = Manifest::other_format(&bytes) {
            return Err(BackupError::OtherFormat { backup: id.clone(), found, supported: Format::Compressed.name() });
        }
        let mut manifest = Manifest::decode(&bytes).map_err(|cause| self.damaged(file, cause))?;
        // A backup that release 1.1 has taken of a later cluster has these as ordinary buckets.
        manifest.buckets.retain(|bucket| !bucket.holds_history() && !bucket.name.starts_with(DELETED_PREFIX));
        if manifest.id != *id {
            return Err(self.damaged(file, format!("it belongs to the backup {}", manifest.id)));
        }
        Ok(manifest)
    }

    /// The finished backup with this id, or the newest one. A damaged manifest is an error, and never a reason to
    /// choose an older backup in silence.
    pub async fn finished(&self, id: Option<&str>) -> Result<Manifest, BackupError> {
        let backups = match id {
            Some(id) => vec![self.find(id).await?],
            None => self.backups().await?,
        };
        for (newer, backup) in backups.iter().enumerate() {
            let manifest = self.manifest(backup).await?;
            if manifest.is_finished {
                // If the oldest backup is of another cluster, the repository is mixed.
                if let Some(oldest) = backups[newer + 1..].last()
                    && let Ok(oldest) = self.manifest(oldest).await
                {
                    self.check_same_cluster(&manifest, &oldest.cluster)?;
                }
                backups[..newer]
                    .iter()
                    .for_each(|own| self.note(&format!("skipping the unfinished backup {}", own.id)));
                return Ok(manifest);
            }
        }
        Err(match backups.into_iter().next() {
            Some(newest) => BackupError::Unfinished { backup: newest.id },
            None => BackupError::NoBackup { location: self.name.clone() },
        })
    }

    /// Refuses a manifest that was copied from the repository of another cluster.
    pub(crate) fn check_same_cluster(&self, manifest: &Manifest, other: &str) -> Result<(), BackupError> {
        if manifest.cluster == other {
            return Ok(());
        }
        Err(BackupError::MixedClusters {
            location: self.name.clone(),
            clusters: [manifest.cluster.clone(), other.to_owned()],
        })
    }

    /// Saves a manifest: as checkpoint `number` if it is unfinished, else as the final one. Drops the previous
    /// checkpoint.
    pub(crate) async fn save(&self, manifest: &mut Manifest, number: u32) -> Result<(), BackupError> {
        manifest.saved = self.host.now().unix_timestamp();
        let (id, is_finished) = (&manifest.id, manifest.is_finished);
        let checkpoint = |number: u32| format!("manifests/{id}.{number:06}.checkpoint");
        let file = if is_finished { format!("manifests/{id}.manifest") } else { checkpoint(number) };
        let bytes = manifest.encode().map_err(|cause| self.failed("encode", &file, cause.into()))?;
        self.write(&file, bytes.into()).await?;
        // The first checkpoint stays until a prune, so that no listing misses a backup whose files change meanwhile.
        if number > 1 {
            // The credentials of a backup may not delete; `prune` removes the checkpoint then.
            let _ = self.storage.remove(&checkpoint(number - 1)).await;
        }
        Ok(())
    }

    pub(crate) async fn segment_files(&self) -> Result<Files, BackupError> {
        self.list("segments").await
    }

    /// The segment files that have failed their last verification.
    pub async fn marked(&self) -> Result<BTreeSet<String>, BackupError> {
        Ok(self.list("damaged").await?.into_keys().map(|mark| mark.replacen("damaged/", "segments/", 1)).collect())
    }

    /// Sets or clears the mark that says that a segment file is damaged.
    pub(crate) async fn mark(&self, file: &str, is_damaged: bool) -> Result<(), BackupError> {
        let mark = file.replacen("segments/", "damaged/", 1);
        if is_damaged { self.write(&mark, Bytes::new()).await.map(drop) } else { self.remove(&mark).await }
    }

    /// Checks that every segment of a backup exists, and has the size that the manifest records.
    pub(crate) async fn check_files(&self, manifest: &Manifest) -> Result<(), BackupError> {
        crate::change_files::chain(self, manifest).await?;
        let files = self.segment_files().await?;
        manifest.segments().try_for_each(|(_, Segment { file, bytes, .. })| match files.get(file) {
            None => Err(BackupError::Missing { file: self.path(file) }),
            Some(size) if size != bytes => Err(self.damaged(file, format!("{size} bytes instead of {bytes}"))),
            Some(_) => Ok(()),
        })
    }

    /// Verifies the checksum of a segment, and returns its packed records.
    pub(crate) async fn read_segment(&self, segment: &Segment) -> Result<Bytes, BackupError> {
        let bytes = self.read(&segment.file).await?;
        if checksum(&bytes) != segment.checksum {
            return Err(self.damaged(&segment.file, "wrong checksum"));
        }
        let Some(contents) = &segment.contents else {
            return Ok(bytes);
        };
        // The buffer grows with the output, so a wrong length in a manifest allocates nothing.
        let mut packed = Vec::with_capacity(contents.len.min(SEGMENT_LEN) as usize);
        let read =
            zstd::Decoder::with_buffer(&bytes[..]).and_then(|frame| frame.take(contents.len).read_to_end(&mut packed));
        read.map_err(|cause| self.damaged(&segment.file, cause))?;
        Ok(packed.into())
    }

    /// Writes the packed records of these leaves as a compressed segment of the backup `id`.
    pub(crate) async fn write_segment(
        &self,
        id: &str,
        SliceId { partition, keyspace }: SliceId,
        current: Leaves,
        (records, contents): (Bytes, Contents),
    ) -> Result<Segment, BackupError> {
        let frame = zstd::bulk::compress(&records, ZSTD_LEVEL);
        drop(records);
        let records = Bytes::from(frame.map_err(|cause| self.failed("compress", "segments", cause))?);
        let checksum = checksum(&records);
        let file = format!("segments/{id}/{}-{keyspace}-{checksum}.segment", partition.0);
        let written = self.written.borrow().get(&file).copied();
        let bytes = match written {
            Some(bytes) => bytes,
            None => self.write(&file, records).await?,
        };
        self.written.borrow_mut().insert(file.clone(), bytes);
        Ok(Segment { file, bytes, checksum, leaves: current.count(), current, contents: Some(contents) })
    }

    pub(crate) async fn remove(&self, file: &str) -> Result<(), BackupError> {
        let removed = self.storage.remove(file).await;
        removed.map_err(|cause| self.failed("remove", file, cause))
    }

    pub(crate) fn note(&self, text: &str) {
        self.host.report(Event::Note(text));
    }

    pub(crate) fn damaged(&self, file: &str, cause: impl ToString) -> BackupError {
        BackupError::Damaged { file: self.path(file), cause: cause.to_string() }
    }

    pub(crate) async fn read(&self, file: &str) -> Result<Bytes, BackupError> {
        self.storage.read(file).await.map_err(|cause| match cause.kind() {
            ErrorKind::NotFound => BackupError::Missing { file: self.path(file) },
            ErrorKind::InvalidData => self.damaged(file, cause),
            _ => self.failed("read", file, cause),
        })
    }

    pub(crate) async fn write(&self, file: &str, bytes: Bytes) -> Result<u64, BackupError> {
        let written = self.storage.write(file, bytes).await;
        written.map_err(|cause| self.failed("write", file, cause))
    }

    pub(crate) async fn list(&self, folder: &str) -> Result<Files, BackupError> {
        let files = self.storage.list(folder).await;
        files.map_err(|cause| self.failed("list", folder, cause))
    }

    pub(crate) fn failed(&self, action: &'static str, file: &str, cause: io::Error) -> BackupError {
        BackupError::File { action, file: self.path(file), cause: cause.to_string() }
    }

    pub(crate) fn path(&self, file: &str) -> String {
        format!("{}/{file}", self.name)
    }
}

fn is_of_manifest(ending: &str) -> bool {
    ending == "manifest" || ending.strip_suffix(".checkpoint").is_some_and(|number| number.parse::<u32>().is_ok())
}
