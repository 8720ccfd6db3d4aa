//! A restore, from the checks of backup and cluster to the end of the restore in the cluster metadata.

use cartwheel::message::client::ExportedMetadata;
use cartwheel::message::client::{AccessKey, ExportedUser, UserDescription};
use std::cell::RefCell;
use std::num::NonZeroU64;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::Instant;

use cartwheel::anti_entropy::merkle::Sum;
use cartwheel::bucket::Bucket;
use cartwheel::message::client::{MetadataExport, RestoreBegin, RestoreEnd};
use futures::{StreamExt, TryStreamExt, stream};
use tokio::time::sleep;

use crate::item_value::now_ms;
use crate::manifest::Manifest;
use crate::meter::{Meter, Totals};
use crate::nodes::Nodes;
use crate::nodes::Target;
use crate::restore_target::{Expired, note_time_to_live};
use crate::slice_records::SliceRecords;
use crate::slice_writer::SliceWriter;
use crate::verify::{Gap, intact_part};
use crate::{BackupError, Repository};
use cartwheel::time::WallTime;

/// Segments that are written at a time. Three full segments fit into the byte budget of a client session.
const SEGMENTS_AT_ONCE: usize = 3;

const CHECKS_AT_ONCE: usize = 16;

/// How long the nodes of a new cluster may take to serve, and to learn of the restore.
const NODES_TIMEOUT: Duration = Duration::from_secs(15);
const POLL: Duration = Duration::from_millis(100);

pub struct RestoreOptions {
    pub rate: Option<NonZeroU64>,
    /// True to continue an unfinished restore of the same backup.
    pub resumes: bool,
    /// True to leave out missing and damaged files.
    pub is_partial: bool,
    pub has_users: bool,
    /// Only for the restore of one bucket.
    pub expired: Expired,
}

#[derive(Debug, Default)]
pub struct Restored {
    pub totals: Totals,
    /// The files that a partial restore has left out.
    pub gaps: Vec<Gap>,
    /// The users that the restore has added.
    pub users: Vec<UserDescription>,
}

pub async fn restore(
    target: &Target<'_>,
    repository: &Repository,
    manifest: &Manifest,
    options: &RestoreOptions,
) -> Result<Restored, BackupError> {
    // Check the cluster before the long verification, to fail fast, and again afterwards.
    let ExportedMetadata { users: known, restoring, .. } =
        checked_nodes(target, manifest, options).await?.metadata().await?;
    // The first attempt of a restore has added the users, or has left them out.
    let has_users = options.has_users && restoring.is_none();
    let is_new = |user: &&ExportedUser| has_users && known.iter().all(|own| own.name != user.name);
    let users: Vec<ExportedUser> = manifest.users.iter().filter(is_new).cloned().collect();
    users.iter().for_each(|user| repository.note(&announcement(user)));
    let (mut manifest, gaps) = intact_part(repository, manifest, options.rate, options.is_partial).await?;
    manifest.users = users;
    let mut nodes = checked_nodes(target, &manifest, options).await?;
    begin(target, &nodes, &manifest).await?;
    // The restored buckets may have added keyspaces, which only the nodes that `begin` waited for are sure to know.
    if let Some(client) = nodes.up.values().next() {
        nodes.ring.keyspaces = client.ring().await?.keyspaces;
    }
    let now = WallTime(now_ms(target.client));
    let written = write_segments(&nodes, repository, &manifest, options.rate, now).await;
    if target.client.cluster().await?.view.epoch != nodes.ring.epoch {
        return Err(BackupError::LayoutChanged);
    }
    let mut totals = written?;
    if !options.resumes {
        // These were the records of keys that a change has replaced.
        totals.skipped_records = 0;
    }
    target.client.ask(&RestoreEnd { backup: manifest.restore_id() }).await?;
    for bucket in &manifest.buckets {
        note_time_to_live(&*repository.host, &bucket.name, bucket);
    }
    let describe = |ExportedUser { name, password, grants, access_keys }| UserDescription {
        name,
        has_password: password.is_some(),
        grants,
        has_old_password: false,
        access_keys: access_keys.into_iter().map(|id| AccessKey { id, secret: None }).collect(),
    };
    Ok(Restored { totals, gaps, users: manifest.users.into_iter().map(describe).collect() })
}

/// The note that names a restored user: the original cluster may have deleted that user after the backup.
fn announcement(ExportedUser { name, grants, .. }: &ExportedUser) -> String {
    let roles: Vec<String> =
        grants.iter().map(|grant| format!("{} on {}", grant.role, grant.bucket.escape_debug())).collect();
    format!(
        "restoring the user {} with the roles [{}]; --without-users leaves users out",
        name.escape_debug(),
        roles.join(", ")
    )
}

/// Connects to all nodes, and checks that the cluster is not the backup's original, and is empty or resumes this
/// restore.
async fn checked_nodes(
    target: &Target<'_>,
    manifest: &Manifest,
    options: &RestoreOptions,
) -> Result<Nodes, BackupError> {
    let (began, mut nodes) = (Instant::now(), Nodes::connect(target).await?);
    if nodes.cluster == manifest.cluster {
        return Err(BackupError::Original { cluster: nodes.cluster });
    }
    while !nodes.down.is_empty() {
        if began.elapsed() > NODES_TIMEOUT {
            return Err(BackupError::MembersDown { down: nodes.down_as_text() });
        }
        sleep(POLL).await;
        nodes = Nodes::connect(target).await?;
    }
    let metadata = nodes.metadata().await?;
    match metadata.restoring {
        Some(backup) if backup == manifest.restore_id() && options.resumes => {}
        Some(backup) => return Err(BackupError::Restoring { backup }),
        None => check_empty(&nodes, &metadata.buckets).await?,
    }
    Ok(nodes)
}

async fn check_empty(nodes: &Nodes, buckets: &[Bucket]) -> Result<(), BackupError> {
    let slices = nodes.slices(buckets).into_iter();
    let replicas = slices.flat_map(|slice| nodes.owners_up(slice).map(move |owner| (slice, owner)));
    let checks = replicas.map(|(slice, (node, client))| async move {
        let partition = slice.partition.0;
        let sums = client.ask(&nodes.leaves(slice)).await?.sums;
        if sums == vec![Some(Sum::EMPTY); sums.len()] { Ok(()) } else { Err(BackupError::NotEmpty { node, partition }) }
    });
    stream::iter(checks).buffer_unordered(CHECKS_AT_ONCE).try_collect().await
}

/// Creates the buckets and users, and waits until every node knows of the restore.
async fn begin(target: &Target<'_>, nodes: &Nodes, manifest: &Manifest) -> Result<(), BackupError> {
    let begin = RestoreBegin {
        backup: manifest.restore_id(),
        buckets: manifest.buckets.clone(),
        users: manifest.users.clone(),
        omitted: manifest.omitted.clone(),
    };
    target.client.ask(&begin).await?;
    let began = Instant::now();
    for (node, client) in &nodes.up {
        while client.ask(&MetadataExport {}).await?.restoring.is_none() {
            if began.elapsed() > NODES_TIMEOUT {
                let down = format!("{node} does not hear from the other members");
                return Err(BackupError::MembersDown { down });
            }
            sleep(POLL).await;
        }
    }
    Ok(())
}

/// Writes the records, and then compares what each owner has stored with the backup.
async fn write_segments(
    nodes: &Nodes,
    repository: &Repository,
    manifest: &Manifest,
    rate: Option<NonZeroU64>,
    now: WallTime,
) -> Result<Totals, BackupError> {
    let meter = Meter::start(&*repository.host, "restore", manifest.segments().count(), rate);
    let writer = SliceWriter {
        nodes,
        repository,
        manifest,
        meter,
        now,
        expected: RefCell::default(),
        redone: RefCell::default(),
    };
    // An owner keeps the first record that it gets for a key, so the changes come first, and the newest of them first.
    let mut totals = writer.write_changes().await?;
    let slices = stream::iter(&manifest.slices).then(|index| SliceRecords::open(repository, manifest, index));
    let segments = slices.map_ok(|slice| {
        let (count, slice) = (slice.index.segments.len(), Rc::new(slice));
        stream::iter(0..count).map(move |position| Ok::<_, BackupError>((Rc::clone(&slice), position)))
    });
    let write = async |(slice, position): (Rc<SliceRecords<'_>>, usize)| writer.write(&slice, position).await;
    let mut writes = pin!(segments.try_flatten().map_ok(write).try_buffer_unordered(SEGMENTS_AT_ONCE));
    while let Some(own) = writes.try_next().await? {
        totals += own;
        writer.meter.step();
    }
    let comparisons = nodes.slices(&manifest.buckets).into_iter().map(|slice| writer.compare(slice));
    stream::iter(comparisons).buffer_unordered(CHECKS_AT_ONCE).try_collect::<()>().await?;
    Ok(totals)
}
