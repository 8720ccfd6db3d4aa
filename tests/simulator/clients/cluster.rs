//! A cluster as its clients see it.

use std::error::Error;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cartwheel::bucket::Bucket;
use cartwheel::message::client::{JobChange, JobKind};
use cartwheel::node::NodeId;
use cartwheel::time::WallTime;
use cartwheel_actors::Members;
use cartwheel_client::Client;
use cartwheel_client::ClientBuilder;

use super::recorded::{RecordedClient, Recorder};
use crate::cluster::{Addresses, CLUSTER, MemberLists, client_address, duplicate_address};
use crate::dice::Dice;
use crate::faults::Fault;
use crate::history::SharedHistory;
use crate::network::{SimulatedConnect, Tap, Wires};
use crate::progress::Progress;
use crate::trace::{Trace, now};

/// What the code of a client ends with; an error fails the run.
pub type ClientResult = Result<(), Box<dyn Error>>;

/// How often a request is sent again unless told otherwise.
const RETRIES: u32 = 4;

/// How long a client waits for nodes that are still starting.
const START_EVERY: Duration = Duration::from_millis(50);

/// A cluster as one of its clients sees it.
///
/// Time is simulated: `tokio::time` follows it too. Whoever asks the machine for its time or for
/// random numbers, or walks a hash map, makes a run that no seed gives again.
#[derive(Clone)]
pub struct Cluster {
    pub(crate) name: String,
    /// The host that it is on, whatever its name.
    pub(crate) host: String,
    pub(crate) nodes: u64,
    pub(crate) seed: u64,
    /// Whether new clients hedge their requests.
    pub(crate) has_hedging: bool,
    /// The bucket that every cluster has.
    pub(crate) default_bucket: Arc<Bucket>,
    pub(crate) history: SharedHistory,
    pub(crate) trace: Trace,
    pub(crate) wires: Wires,
    pub(crate) tap: Tap,
    pub(crate) members: MemberLists,
    pub(crate) addresses: Addresses,
    pub(crate) progress: Rc<Progress>,
}

impl Cluster {
    /// A client of all nodes that records what it does, as soon as one of them serves; it sends
    /// a request again where that may help.
    pub async fn client(&self) -> RecordedClient {
        self.client_of(1..=self.nodes, RETRIES).await
    }

    /// A client of some nodes that sends a request again so many times.
    pub async fn client_of(&self, nodes: impl IntoIterator<Item = u64>, retries: u32) -> RecordedClient {
        self.recorded(nodes, retries, true).await
    }

    /// A client of the second process with a node's id ([`Fault::StartDuplicate`]); it
    /// waits until that one serves.
    pub async fn client_of_duplicate(&self, node: u64, retries: u32) -> RecordedClient {
        let recorder = self.recorder(retries, true);
        let endpoints = || vec![duplicate_address(node)];
        RecordedClient::new(self.connect(endpoints, retries, None).await, recorder)
    }

    /// One whose operations are no news: they don't count as what must happen sometimes.
    pub(crate) async fn observer(&self, nodes: impl IntoIterator<Item = u64>) -> RecordedClient {
        self.recorded(nodes, RETRIES, false).await
    }

    async fn recorded(&self, nodes: impl IntoIterator<Item = u64>, retries: u32, counts: bool) -> RecordedClient {
        let recorder = self.recorder(retries, counts);
        RecordedClient::new(self.library_client(Vec::from_iter(nodes), retries, None).await, recorder)
    }

    /// The client library without any recording, as soon as one of these nodes serves.
    pub(crate) async fn library_client(
        &self,
        nodes: Vec<u64>,
        retries: u32,
        attempt_timeout: Option<Duration>,
    ) -> Client {
        let endpoints = || nodes.iter().map(|node| client_address(&self.addresses, *node)).collect();
        self.connect(endpoints, retries, attempt_timeout).await
    }

    fn recorder(&self, retries: u32, counts: bool) -> Recorder {
        Recorder {
            client: self.name.clone(),
            policy: Arc::clone(&self.default_bucket),
            history: self.history.clone(),
            trace: self.trace.clone(),
            retries,
            nodes: self.nodes,
            counts,
        }
    }

    async fn connect(
        &self,
        endpoints: impl Fn() -> Vec<String>,
        retries: u32,
        attempt_timeout: Option<Duration>,
    ) -> Client {
        let entropy = self.next_entropy();
        let mut has_met_a_stranger = false;
        loop {
            let mut builder = self.builder_with(&entropy).endpoints(endpoints()).retries(retries);
            // Only a name helps a client whose first reply is a stranger's. All other clients have to remember.
            if has_met_a_stranger {
                builder = builder.cluster(CLUSTER);
            }
            let builder =
                attempt_timeout.into_iter().fold(builder, |builder, timeout| builder.attempt_timeout(timeout));
            // The nodes are starting as well.
            match builder.build().await {
                Ok(client) if client.cluster_id() == CLUSTER => return client,
                Ok(_) => has_met_a_stranger = true,
                Err(_) => tokio::time::sleep(START_EVERY).await,
            }
        }
    }

    /// A builder for the nodes that may serve.
    pub fn builder(&self) -> ClientBuilder {
        let endpoints = self.serving().into_iter().map(|node| client_address(&self.addresses, node));
        self.builder_with(&self.next_entropy()).endpoints(endpoints).cluster(CLUSTER)
    }

    fn builder_with(&self, entropy: &str) -> ClientBuilder {
        let connect = SimulatedConnect { host: self.host.clone(), wires: self.wires.clone(), tap: self.tap.clone() };
        Client::builder().connect(connect).entropy(Dice::new(self.seed, entropy)).hedging(self.has_hedging)
    }

    /// Request ids come from it, so that no two clients may have the same.
    fn next_entropy(&self) -> String {
        format!("{} client {}", self.name, self.history.borrow_mut().next_client())
    }

    /// The same cluster for somebody of another name: each client of a run has its own, or two
    /// would draw the same random numbers.
    pub fn named(&self, name: impl Into<String>) -> Self {
        let name = name.into();
        Self { name, ..self.clone() }
    }

    /// The name of the client.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// How many nodes there are; they count from 1.
    pub fn nodes(&self) -> u64 {
        self.nodes
    }

    /// The nodes that may serve: all but those that were declared lost, and know it.
    pub(crate) fn serving(&self) -> Vec<u64> {
        let history = self.history.borrow();
        (1..=self.nodes).filter(|node| !history.lost.contains(node)).collect()
    }

    /// Random numbers from the seed and the client's name: the same each time it is called.
    pub fn dice(&self) -> Dice {
        Dice::new(self.seed, &self.name)
    }

    /// The members as a node knows them; `None` until it serves. A crashed node leaves its last list.
    pub fn members(&self, node: u64) -> Option<Members> {
        self.members.of(node)
    }

    /// Whether all nodes have the same member list.
    pub fn members_agree(&self) -> bool {
        self.members.agree()
    }

    /// The bytes that some nodes have sent to some other nodes since the run began.
    pub fn bytes_sent(&self, from: &[u64], to: &[u64]) -> u64 {
        let pairs = crate::faults::links(from, to);
        pairs.iter().map(|(from, to)| self.wires.bytes_sent(from, to)).sum()
    }

    /// The simulated time since the run began.
    pub fn now(&self) -> Duration {
        now()
    }

    /// Waits.
    pub async fn sleep(&self, duration: Duration) {
        tokio::time::sleep(duration).await;
    }

    /// Waits for a time since the run began.
    pub async fn until(&self, time: Duration) {
        self.sleep(time.saturating_sub(now())).await;
    }

    /// Repeats a request of the plain client until it succeeds, or fails with an error that no retry can cure.
    pub async fn retry<T>(
        &self,
        mut request: impl AsyncFnMut() -> Result<T, cartwheel_client::Error>,
    ) -> Result<T, cartwheel_client::Error> {
        use cartwheel_client::ErrorKind::{OutcomeUnknown, Retry, RetryElsewhere};
        loop {
            match request().await {
                Err(error) if matches!(error.kind(), Retry | RetryElsewhere | OutcomeUnknown) => {
                    self.sleep(Duration::from_millis(100)).await;
                }
                outcome => return outcome,
            }
        }
    }

    /// These nodes lose power in the next step, as by [`Fault::Crash`], until all is healed.
    pub fn crash(&self, nodes: &[u64]) {
        self.progress.crashes.borrow_mut().extend(nodes);
    }

    /// Plans a fault for a time since the run began, for a client that chooses the fault by the cluster's state. The
    /// client must work until that time.
    pub fn inject(&self, at: Duration, fault: Fault) {
        let mut injected = self.progress.injected.borrow_mut();
        injected.push((at, fault));
        injected.sort_by_key(|(at, _)| *at);
    }

    /// Starts the node that has been off since the run began.
    pub(crate) fn start_latecomer(&self) -> NodeId {
        self.addresses.give_seeds(self.nodes + 1);
        self.progress.starts.borrow_mut().push(self.nodes + 1);
        NodeId(self.nodes + 1)
    }

    /// Notes the result of an operator's command, and counts the command if it has succeeded.
    pub(crate) fn command<T>(
        &self,
        what: &'static str,
        details: &str,
        result: Result<T, cartwheel_client::Error>,
    ) -> Option<T> {
        match &result {
            Ok(_) => self.happened(what),
            Err(error) => self.note(&format!("{what} {details} has failed: {error}")),
        }
        result.inspect(|_| self.note(&format!("{what} {details}"))).ok()
    }

    /// Notes in the trace what happened.
    pub fn note(&self, what: &str) {
        self.trace.note(now(), &format!("{}: {what}", self.name));
    }

    /// Notes that something happened that must happen sometimes.
    pub fn happened(&self, what: &'static str) {
        self.history.borrow_mut().happened(what);
    }

    /// Fails the run, and lets it go on.
    pub fn fail(&self, why: impl Into<String>) {
        self.trace.fail(format!("{}: {}", self.name, why.into()));
    }
}

impl Cluster {
    /// Requests an erasure after the delete of a value. The run fails if a store has the value once it reports the end
    /// of the erasure.
    pub async fn erase(&self, deleted: &str) -> ClientResult {
        let erasure = self.builder().build().await?.erase().await?;
        self.happened("command: erase");
        self.history.borrow_mut().erasures.push((WallTime(erasure.before_ms), deleted.to_owned()));
        Ok(())
    }

    /// Pauses, resumes or throttles a kind of job.
    pub async fn change_jobs(&self, kind: JobKind, change: JobChange) -> ClientResult {
        self.builder().build().await?.change_jobs(kind, change).await?;
        Ok(())
    }
}
