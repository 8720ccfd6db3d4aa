//! A node of the scale run: the real node with the default settings, on a steady simulated disk.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use cartwheel::config::Config;
use cartwheel::gossip::membership::{Bootstrap, Gossip};
use cartwheel::message::hello::PROTOCOL_VERSIONS;
use cartwheel::node::StoreId;
use cartwheel::ring::layout::LayoutState;
use cartwheel::store::Identity;
use cartwheel::time::{Moment, WallTime};
use cartwheel_actors::Members;
use cartwheel_actors::node::{NodeOptions, start};
use cartwheel_actors::runtime::{Clock, LocalShards, Runtime, SeededEntropy};
use tokio::task::{JoinHandle, LocalSet, spawn_local};
use tokio::time::Instant;

use super::network::CountingNetwork;
use crate::cluster::NoFacts;
use crate::dice::{Dice, seed_of};
use crate::disk::{Disk, commit};
use crate::history::START;

const SHARDS: u16 = 2;

/// The time since the run began, which is the same on all nodes.
#[derive(Clone, Copy)]
pub struct RunClock(pub Instant);

impl Clock for RunClock {
    fn now(&self) -> Moment {
        Moment::default().after(self.0.elapsed())
    }

    fn wall(&self) -> WallTime {
        WallTime((START + self.0.elapsed()).as_millis() as u64)
    }
}

pub struct Node {
    config: Config,
    pub disk: Rc<Disk>,
    /// `None` unless the node serves.
    members: Rc<RefCell<Option<Members>>>,
    process: Option<JoinHandle<()>>,
}

impl Node {
    pub fn new(config: Config) -> Self {
        let disk = Rc::new(Disk::new(Dice::new(config.node.id.0, "disk")));
        disk.store.make_steady();
        Self { config, disk, members: Rc::default(), process: None }
    }

    /// Panics if the node can't start or has to stop, since a scale run has no fault that would explain it.
    pub fn start(&mut self, network: &CountingNetwork, clock: RunClock) {
        let (node, seed) = (self.config.node.id, seed_of(self.config.node.id.0, &self.disk.next_opening().to_string()));
        let wanted = Identity { store: StoreId(seed), node, cluster: self.config.cluster.id };
        let store = Arc::clone(&self.disk.store);
        let options = NodeOptions {
            ports: Default::default(),
            config: self.config.clone(),
            store: store.memory().open(wanted).expect("the disk is its own").store,
            runtime: Runtime {
                network: Arc::new(network.clone()),
                clock: Arc::new(clock),
                entropy: Arc::new(SeededEntropy::new(seed)),
                shards: Arc::new(LocalShards),
                tls: None,
                store,
            },
            bootstrap: Bootstrap::Implied,
            extensions: Vec::new(),
            shards: SHARDS,
            record_cache_bytes: 0,
            client_bytes: 256 << 20,
            host: Arc::new(NoFacts),
            fatal: Arc::new(move |reason| panic!("{node} has to stop: {reason}")),
            versions: PROTOCOL_VERSIONS,
        };
        let (disk, members) = (Rc::clone(&self.disk), Rc::clone(&self.members));
        // A set of its own holds all tasks of the node, so that a kill ends them together.
        let tasks = LocalSet::new();
        tasks.spawn_local(commit(disk, Dice::new(seed, "commits")));
        tasks.spawn_local(async move {
            let started = start(options).await.expect("the node starts");
            members.replace(Some(started.members.clone()));
            std::future::pending::<()>().await;
        });
        self.process = Some(spawn_local(tasks));
    }

    pub async fn kill(&mut self) {
        if let Some(process) = self.process.take() {
            process.abort();
            let _ = process.await;
        }
        self.members.replace(None);
        self.disk.lose_process();
    }

    /// `None` unless the node serves.
    pub fn gossip(&self) -> Option<Arc<Gossip>> {
        self.members.borrow().as_ref().map(Members::current)
    }

    pub fn stored_layout(&self) -> Option<LayoutState> {
        LayoutState::parse(&self.disk.layout()?).ok()
    }
}
