//! The cluster's settings for a node whose configuration has only the secret and a seed.
//!
//! The node asks the seed at its first start, and saves the reply in its data directory: later starts need no seed.

use std::path::{Path, PathBuf};
use std::time::Duration;

use cartwheel::config::{Config, TlsMode, TlsSection, founding_version_as_toml, listed};
use cartwheel::message::client::{Founding, FoundingDescription, MemberDescription};
use cartwheel_client::{Client, ClientBuilder, Error, Tls};
use tokio::time::sleep;

use super::TlsFiles;
use super::serve_error::ServeError;
use super::sources::Sources;
use super::stop::Stopping;
use crate::error::failure::Failure;
use crate::{connection, files};

/// The file in the data directory that stores the seed's reply.
const FILE: &str = "founding.toml";

const PAUSE: Duration = Duration::from_millis(500);

/// Retry policy for unreachable seeds.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Asking {
    Once,
    /// Retry until a seed replies or a signal arrives, because containers start in any order.
    Patiently,
}

/// The reply of a seed, which is not saved yet.
pub struct FirstContact {
    seed: String,
    founding: FoundingDescription,
    path: PathBuf,
}

impl FirstContact {
    /// Adds the cluster's settings to a configuration without members. `None` if no seed had to be asked.
    pub fn complete(sources: &mut Sources, asking: Asking) -> Result<Option<Self>, Failure> {
        if sources.has("cluster.members") {
            return Ok(None);
        }
        let path = saved_path(sources);
        if path.exists() {
            sources.file(&path)?;
            sources.lower_last();
            return Ok(None);
        }
        let Some(seed) = sources.text_of("node", "seed") else {
            return Ok(None);
        };
        let [ca, certificate, key] =
            ["ca", "certificate", "key"].map(|name| sources.text_of("tls", name).unwrap_or_default());
        let files = TlsFiles::load(&TlsSection { ca, certificate, key, mode: TlsMode::Required }, None)?;
        let tls = files
            .filter(|_| sources.text_of("tls", "mode").as_deref() != Some("allowed"))
            .map(|files| Tls::from(files.tls.client_config()));
        let founding = connection::block_on(ask(&seed, tls.as_ref(), asking))?;
        sources.text(Path::new(&seed), &as_toml(&founding))?;
        sources.lower_last();
        Ok(Some(Self { seed, founding, path }))
    }

    /// Whether a running node would start again with this configuration. A node without a saved reply asks its seed.
    pub fn would_load(mut sources: Sources) -> bool {
        if !sources.has("cluster.members") && !saved_path(&sources).exists() {
            return sources.text_of("node", "seed").is_some();
        }
        let are_readable = |Config { tls, .. }: Config| {
            !tls.is_on() || [tls.ca, tls.certificate, tls.key].iter().all(|path| std::fs::File::open(path).is_ok())
        };
        Self::complete(&mut sources, Asking::Once).is_ok() && sources.load().is_ok_and(are_readable)
    }

    /// Whether this is the configuration of a new node that gets its seed only on the command line.
    pub fn awaits_seed(sources: &Sources) -> bool {
        let has = |name: &str| sources.text_of("node", name).is_some();
        let knows_cluster = sources.has("cluster.members") || saved_path(sources).exists();
        has("client") && has("bridge") && !has("seed") && !knows_cluster
    }

    /// Removes the saved reply of a seed from a data directory.
    pub fn forget(data_dir: &Path) -> Result<(), Failure> {
        let (action, path) = ("remove", data_dir.join(FILE));
        match std::fs::remove_file(&path) {
            Err(cause) if cause.kind() != std::io::ErrorKind::NotFound => Err(Failure::File { action, path, cause }),
            _ => Ok(()),
        }
    }

    /// Refuses settings that differ from the seed's settings, before a new store records the wrong values.
    pub fn check(&self, Config { cluster, ring, .. }: &Config) -> Result<(), ServeError> {
        let founding = &self.founding;
        let settings = [
            ("cluster.id", cluster.id.to_string() == founding.cluster),
            ("cluster.secret", cluster.secret.accepted().any(|secret| secret.digest(cluster.id) == founding.secret)),
            ("cluster.founding_version", cluster.founding_version == founding.founding_version.unwrap_or(1)),
            ("ring.partitions", ring.partitions == founding.partitions),
        ];
        match settings.into_iter().find(|(_, is_same)| !is_same) {
            Some((key, _)) => Err(ServeError::SeedDiffers { seed: self.seed.clone(), key }),
            None => Ok(()),
        }
    }

    /// Saves the settings. The store must exist already, since a store is created only in an empty directory.
    pub fn save(self) -> Result<(), Failure> {
        let (action, path) = ("write", self.path);
        files::replace(&path, &as_toml(&self.founding)).map_err(|cause| Failure::File { action, path, cause })
    }
}

fn saved_path(sources: &Sources) -> PathBuf {
    Path::new(&sources.text_of("node", "data_dir").unwrap_or_default()).join(FILE)
}

async fn ask(seeds: &str, tls: Option<&Tls>, asking: Asking) -> Result<FoundingDescription, Failure> {
    let mut asked = ask_once(seeds, tls).await;
    if asking == Asking::Patiently && is_unanswered(&asked) {
        // The first process of a container ignores signals that it has no handler for.
        let mut stopping = Stopping::new().map_err(ServeError::from)?;
        if let Err(error) = &asked {
            tracing::warn!(seeds, %error, "waiting for a seed to send the cluster's settings");
        }
        while is_unanswered(&asked) {
            let again = async {
                sleep(PAUSE).await;
                ask_once(seeds, tls).await
            };
            asked = tokio::select! {
                biased;
                _ = stopping.reason() => break,
                reply = again => reply,
            };
        }
    }
    asked.map_err(|cause| ServeError::Seed { seed: seeds.to_owned(), cause: Box::new(cause) }.into())
}

async fn ask_once(seeds: &str, tls: Option<&Tls>) -> Result<FoundingDescription, Error> {
    let builder = Client::builder().endpoints(listed(seeds));
    let client = tls.cloned().into_iter().fold(builder, ClientBuilder::tls).build().await?;
    client.ask(&Founding {}).await
}

fn is_unanswered(asked: &Result<FoundingDescription, Error>) -> bool {
    matches!(asked, Err(Error::Unreachable { .. } | Error::TimedOut { .. }))
}

fn as_toml(founding: &FoundingDescription) -> String {
    let (id, partitions) = (&founding.cluster, founding.partitions);
    let members = members_as_toml(&founding.members);
    let version = founding_version_as_toml(founding.founding_version);
    format!(
        "# What this node has learned from its seed.\n[ring]\npartitions = {partitions}\n\n[cluster]\nid = \
         {id:?}\n{version}{members}"
    )
}

/// The setting `members` of the section `[cluster]`.
pub fn members_as_toml(members: &[MemberDescription]) -> String {
    let line = |MemberDescription { node, client, bridge, .. }: &_| {
        format!("  {{ id = {}, client = {client:?}, bridge = {bridge:?} }},\n", node.0)
    };
    format!("members = [\n{}]\n", members.iter().map(line).collect::<String>())
}
