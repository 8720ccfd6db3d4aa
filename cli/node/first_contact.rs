//! The cluster's settings for a node whose configuration has only the secret and a seed.
//!
//! It asks the seed at its first start, and keeps the reply beside its data: later starts need no other node.

use std::path::{Path, PathBuf};

use cartwheel::config::Config;
use cartwheel::message::client::{Founding, FoundingDescription, MemberDescription};
use cartwheel_client::Client;

use super::ServeError;
use crate::configuration::Sources;
use crate::failure::Failure;
use crate::{connection, files};

/// The file in the data directory.
const FILE: &str = "founding.toml";

/// The reply of a seed, which is not saved yet.
pub struct FirstContact {
    seed: String,
    founding: FoundingDescription,
    path: PathBuf,
}

impl FirstContact {
    /// Adds the cluster's settings to a configuration without members. `None` if no seed had to be asked.
    pub fn complete(sources: &mut Sources) -> Result<Option<Self>, Failure> {
        if sources.has("cluster.members") {
            return Ok(None);
        }
        let path = Path::new(&sources.of_node("data_dir").unwrap_or_default()).join(FILE);
        if path.exists() {
            sources.file(&path)?;
            sources.lower_last();
            return Ok(None);
        }
        let Some(seed) = sources.of_node("seed") else {
            return Ok(None);
        };
        let founding = ask(&seed)?;
        sources.text(Path::new(&seed), &as_toml(&founding))?;
        sources.lower_last();
        Ok(Some(Self {
            seed,
            founding,
            path,
        }))
    }

    /// Refuses settings that differ from those of the seed, before a store records them.
    pub fn check(&self, Config { cluster, ring, .. }: &Config) -> Result<(), ServeError> {
        let founding = &self.founding;
        let settings = [
            ("cluster.id", cluster.id.to_string() == founding.cluster),
            (
                "cluster.secret",
                cluster.secret.digest(cluster.id) == founding.secret,
            ),
            ("ring.partitions", ring.partitions == founding.partitions),
        ];
        match settings.into_iter().find(|(_, is_same)| !is_same) {
            Some((key, _)) => Err(ServeError::SeedDiffers {
                seed: self.seed.clone(),
                key,
            }),
            None => Ok(()),
        }
    }

    /// Saves the settings. The store comes first, since it is created only in an empty directory.
    pub fn save(self) -> Result<(), Failure> {
        let (action, path) = ("write", self.path);
        files::replace(&path, &as_toml(&self.founding)).map_err(|cause| Failure::File {
            action,
            path,
            cause,
        })
    }
}

fn ask(seed: &str) -> Result<FoundingDescription, Failure> {
    let asked = async {
        Client::builder()
            .endpoints([seed])
            .build()
            .await?
            .ask(&Founding)
            .await
    };
    let failed = |cause| {
        ServeError::Seed {
            seed: seed.to_owned(),
            cause: Box::new(cause),
        }
        .into()
    };
    connection::block_on(async { asked.await.map_err(failed) })
}

fn as_toml(founding: &FoundingDescription) -> String {
    let (id, partitions) = (&founding.cluster, founding.partitions);
    let members = members_as_toml(&founding.members);
    format!(
        "# What this node has learned from its seed.\n[ring]\npartitions = {partitions}\n\n[cluster]\nid = {id:?}\n{members}"
    )
}

/// The setting `members` of the section `[cluster]`.
pub fn members_as_toml(members: &[MemberDescription]) -> String {
    let line = |MemberDescription {
                    node,
                    client,
                    bridge,
                    ..
                }: &_| {
        format!(
            "  {{ id = {}, client = {client:?}, bridge = {bridge:?} }},\n",
            node.0
        )
    };
    format!(
        "members = [\n{}]\n",
        members.iter().map(line).collect::<String>()
    )
}
