//! What the nodes report before and after a run.

use std::collections::BTreeSet;

use cartwheel::message::client::StatusDescription;
use cartwheel_client::{Client, Error};
use futures::future::join_all;

use crate::connection::Target;

/// Connections to all nodes that reply.
pub struct Nodes {
    clients: Vec<Option<Client>>,
}

/// Status of each node; `None` for a node that did not reply.
pub struct NodesStatus {
    answers: Vec<Option<StatusDescription>>,
}

impl Nodes {
    /// Connects to every member that replies within the timeout.
    pub async fn of(client: &Client, target: &Target) -> Result<Self, Error> {
        let members = client.ring().await?.members.into_iter();
        let clients = members.map(async |member| target.connect_member(&member.client, target.timeout()).await);
        let clients = join_all(clients).await.into_iter().map(Result::ok).collect();
        Ok(Self { clients })
    }

    pub fn count(&self) -> usize {
        self.clients.len()
    }

    pub async fn status(&self) -> NodesStatus {
        let asked = self.clients.iter().map(async |client| match client {
            Some(client) => client.status().await.ok(),
            None => None,
        });
        let answers = join_all(asked).await;
        NodesStatus { answers }
    }
}

impl NodesStatus {
    /// CPU time of all nodes since an earlier status. None if a node did not reply or was restarted in between, because
    /// the sum would be incomplete.
    pub fn cpu_us_since(&self, earlier: &Self) -> Option<u64> {
        let pairs = self.answers.iter().zip(&earlier.answers);
        let spent = pairs.map(|(after, before)| {
            let (after, before) = (after.as_ref()?, before.as_ref()?);
            let same = after.process_id == before.process_id;
            same.then(|| after.cpu_us.saturating_sub(before.cpu_us))
        });
        spent.sum()
    }

    /// The distinct file systems of the nodes' data directories.
    pub fn file_systems(&self) -> Vec<String> {
        let answers = self.answers.iter().flatten();
        let mut file_systems: Vec<String> = answers.map(|status| status.file_system.clone()).collect();
        file_systems.sort();
        file_systems.dedup();
        file_systems
    }

    /// The distinct versions of the nodes' programs.
    pub fn versions(&self) -> Vec<String> {
        let versions = BTreeSet::from_iter(self.answers.iter().flatten().map(|status| status.version.clone()));
        versions.into_iter().collect()
    }
}
