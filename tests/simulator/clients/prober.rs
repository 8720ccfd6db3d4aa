//! The check that a key's gets succeed while a majority of its owners is well (`faults/wellness.rs`).
//!
//! The gets of the workloads can't show that: they may go to a node that is unwell, and most give up within a second.

use std::collections::BTreeMap;
use std::time::Duration;

use cartwheel_client::Client;

use super::cluster::Cluster;
use crate::dice::Dice;
use crate::history::{BucketKey, FailedProbe};
use crate::time::{millis, secs};

/// The time in which one get must succeed: enough to reconnect, to give up on a silent owner, and to win a round.
const PATIENCE: Duration = secs(5);

const GET_TIMEOUT: Duration = secs(2);
const PAUSE: Duration = millis(100);

struct Prober {
    cluster: Cluster,
    dice: Dice,
    /// By node.
    clients: BTreeMap<u64, Client>,
}

/// Reads random keys through owners that are well, until the faults are over.
pub(crate) async fn probe(cluster: Cluster) {
    let mut prober = Prober { dice: cluster.dice(), cluster, clients: BTreeMap::new() };
    while !prober.cluster.progress.are_faults_over() {
        prober.cluster.sleep(PAUSE).await;
        let keys: Vec<_> = prober.cluster.history.borrow().well_owners.keys().cloned().collect();
        if !keys.is_empty() {
            let key = prober.dice.pick(&keys).clone();
            prober.probe(key).await;
        }
    }
}

impl Prober {
    async fn probe(&mut self, key: BucketKey) {
        let asked = self.cluster.now();
        let mut error = String::new();
        loop {
            let owners = self.cluster.history.borrow().well_owners.get(&key).cloned().unwrap_or_default();
            let Some(well) = owners.majority_since(asked) else {
                return;
            };
            if self.cluster.now() >= asked + PATIENCE {
                self.cluster.history.borrow_mut().failed_probes.push(FailedProbe { key, asked, well, error });
                return;
            }
            let node = *self.dice.pick(&well);
            if let Err(failure) = self.get(node, &key).await {
                self.cluster.note(&format!("get {key} at node {node}: {failure}"));
                error = failure;
                self.cluster.sleep(PAUSE).await;
                continue;
            }
            if well.len() < owners.owners {
                self.cluster.happened("a probe while only a majority of the owners was well");
            }
            if owners.exhausted > owners.owners / 2 {
                self.cluster.happened("a probe while most owners had exhausted disks");
            }
            return;
        }
    }

    /// A client is kept only while it works, so that its backoff never delays a get.
    async fn get(&mut self, node: u64, key: &BucketKey) -> Result<(), String> {
        let client = match self.clients.remove(&node) {
            Some(client) => client,
            None => {
                let connecting = self.cluster.library_client(vec![node], 0, None);
                tokio::time::timeout(GET_TIMEOUT, connecting).await.map_err(|_| "no connection".to_owned())?
            }
        };
        client.bucket(&key.bucket).get(&*key.key).timeout(GET_TIMEOUT).await.map_err(|error| error.to_string())?;
        self.clients.insert(node, client);
        Ok(())
    }
}
