//! Pulls the records under differing Merkle tree nodes from a peer, and serves such pulls for peers.

use bytes::Bytes;
use cartwheel::anti_entropy::merkle::TreeNode;
use cartwheel::anti_entropy::messages::{RecordsPull, RecordsPulled};
use cartwheel::anti_entropy::repair::{
    Contents, ContentsRead, Detail, Doubtful, Exchange, PullRounds, Pulling, RecordsReply,
};
use cartwheel::background::{ClientLoad, Delivered, RemoteLoad, StepReport};
use cartwheel::limits::LEAF_PART_RECORDS;
use cartwheel::message::client::{JobKind, RequestError};
use cartwheel::node::NodeId;
use cartwheel::replica::{Action, PulledRecord};
use cartwheel::store::StoredKey;
use cartwheel::version::Record;

use super::exchange::Exchanges;
use super::trees::Trees;
use crate::background::NodeContext;
use crate::background::exchange_error::{ExchangeError, REPLY_TIMEOUT};
use crate::background::local_records::LocalRecords;

/// The result of a pull.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pulled {
    /// How many records this node lacked, and how many of them it stored.
    pub(super) merged: Delivered,
    /// The number of local records read.
    pub(super) compared: u64,
    /// The bytes of the records that the peer has sent.
    pub(super) bytes: u64,
    /// The peer's counts of answered and of slow client requests, if the peer was asked for records.
    pub(super) requests: Option<(u64, u64)>,
    /// Whether the peer could read and send all requested records.
    pub(super) is_whole: bool,
}

impl Pulled {
    pub(super) fn nothing() -> Self {
        Self { merged: Delivered::default(), compared: 0, bytes: 0, requests: None, is_whole: true }
    }

    pub(super) fn report(&self, load: &mut RemoteLoad, delay_factor: u32) -> StepReport {
        StepReport {
            outcome: self.merged,
            read: self.compared,
            bytes: self.bytes,
            remote: self.requests.map(|requests| load.observe(requests)).unwrap_or_default(),
            delay_factor,
        }
    }

    /// Whether this node now has every record that the peer had.
    pub(super) fn is_complete(&self) -> bool {
        self.is_whole && self.has_stored_all()
    }

    /// Whether this node has stored every record that the peer could read.
    pub(super) fn has_stored_all(&self) -> bool {
        self.merged.delivered == self.merged.tried
    }
}

#[derive(Clone, Copy)]
pub(crate) struct RecordPulls<'a>(pub(crate) &'a NodeContext);

impl RecordPulls<'_> {
    /// Reads the records that a peer lacks.
    pub(crate) async fn records_pull(self, pull: RecordsPull) -> Result<RecordsPulled, RequestError> {
        let mut reply = RecordsReply::new(pull, self.0.partition_bits(), self.0.published.gc_watermark.current());
        while let Some(range) = reply.range() {
            reply.read(self.0.reader.read(range).await?);
        }
        let ClientLoad { answered, slow } = self.0.shards.client_load();
        Ok(RecordsPulled { requests: (answered, slow), ..reply.finish(Trees(self.0).origins_digest()) })
    }

    /// Pulls and merges the records that this node lacks under the given tree nodes.
    pub(super) async fn pull_records(
        self,
        (kind, peer): (JobKind, NodeId),
        nodes: &[TreeNode],
        exchange: &Exchange,
    ) -> Result<Pulled, ExchangeError> {
        let mut pulled = Pulled::nothing();
        let mut rounds = PullRounds::new(nodes);
        while let Some((detail, nodes)) = rounds.next_round() {
            let doubtful = self.pull_all((kind, peer), nodes, detail, exchange, &mut pulled);
            rounds.ended(doubtful.await?);
        }
        Ok(pulled)
    }

    /// Pulls the records under Merkle tree nodes, in as few messages as possible. Returns the records to pull again.
    async fn pull_all(
        self,
        (kind, peer): (JobKind, NodeId),
        nodes: Vec<TreeNode>,
        detail: Detail,
        exchange: &Exchange,
        pulled: &mut Pulled,
    ) -> Result<Doubtful, ExchangeError> {
        let mut doubtful = Doubtful::default();
        let mut pulling = Pulling::new(exchange.origins_digest);
        for node in nodes {
            let contents = self.contents((node, Bytes::new()), exchange, detail, pulled).await?;
            if !contents.is_part() {
                pulling.add(contents);
            } else if exchange.skips_large_leaves {
                pulled.is_whole = false;
            } else {
                doubtful.add(self.pull_parts((kind, peer), contents, detail, exchange, pulled).await?);
            }
            if pulling.is_full() {
                let full = std::mem::replace(&mut pulling, Pulling::new(exchange.origins_digest));
                doubtful.add(self.pull(peer, full, exchange, pulled).await?);
            }
        }
        doubtful.add(self.pull(peer, pulling, exchange, pulled).await?);
        Ok(doubtful)
    }

    /// Pulls a large tree node from its first part on. Each part is a step of the job, which the throttle can delay.
    async fn pull_parts(
        self,
        (kind, peer): (JobKind, NodeId),
        mut part: Contents,
        detail: Detail,
        exchange: &Exchange,
        pulled: &mut Pulled,
    ) -> Result<Doubtful, ExchangeError> {
        let (mut doubtful, mut load) = (Doubtful::default(), RemoteLoad::default());
        loop {
            let permit = self.0.scheduler.admit(kind).await?;
            let (node, through, mut step) = (part.node, part.through.clone(), Pulled::nothing());
            doubtful.add(self.pull(peer, Pulling::of_part(exchange.origins_digest, part), exchange, &mut step).await?);
            pulled.merged += step.merged;
            pulled.is_whole &= step.is_whole;
            let Some(through) = through else {
                return Ok(doubtful);
            };
            part = self.contents((node, through), exchange, detail, pulled).await?;
            permit.finish(step.report(&mut load, self.0.delay_factor(kind)));
        }
    }

    async fn pull(
        self,
        peer: NodeId,
        mut pulling: Pulling,
        exchange: &Exchange,
        pulled: &mut Pulled,
    ) -> Result<Doubtful, ExchangeError> {
        let mut received = 0;
        while let Some(pull) = pulling.next() {
            // A partition key may be large only at the peer.
            if received >= LEAF_PART_RECORDS {
                if exchange.skips_large_leaves {
                    pulled.is_whole = false;
                    return Ok(Doubtful::default());
                }
                Exchanges(self.0).check_disk(pull.nodes.iter().map(|contents| contents.node.slice))?;
            }
            let call = self.0.peers.call_within(peer, pull, REPLY_TIMEOUT);
            let reply: RecordsPulled = call.await?;
            received += reply.records.len();
            pulled.requests = Some(reply.requests);
            pulled.bytes += bytes_of(&reply.records);
            pulling.take(&reply, self.0.partition_bits())?;
            self.merge(peer, reply.records, exchange, pulled).await;
        }
        pulled.is_whole &= pulling.is_whole();
        let mut doubtful = pulling.doubtful(self.0.partition_bits());
        // Merging an empty record removes the values that the peer has superseded and purged.
        let nothing = Record::new().encode();
        let obsolete = std::mem::take(&mut doubtful.obsolete).into_iter();
        let obsolete = obsolete.map(|key| (key.as_bytes().clone(), nothing.clone()));
        self.merge(peer, obsolete.collect(), exchange, pulled).await;
        Ok(doubtful)
    }

    /// Reads the records under a tree node, or their part after a key.
    async fn contents(
        self,
        (node, after): (TreeNode, Bytes),
        exchange: &Exchange,
        detail: Detail,
        pulled: &mut Pulled,
    ) -> Result<Contents, RequestError> {
        let theirs = exchange.clock(node.slice);
        let contents = ContentsRead::new(node, self.0.partition_bits(), theirs);
        let mut contents = contents.telling(detail, exchange.own_clock(node.slice));
        // Read in parts only if a partitioned bucket exists, which proves that the peer supports parts.
        if self.0.shards.ring.read().has_partitioned_buckets() {
            contents = contents.part_after(after);
        }
        loop {
            let read = self.0.reader.read(contents.range()).await?;
            pulled.compared += read.entries.len() as u64;
            if let Some(contents) = contents.read(&read) {
                return Ok(contents);
            }
        }
    }

    /// Merges records of a peer into the replicas, and waits until the records are written.
    pub(super) async fn merge(
        self,
        peer: NodeId,
        mut records: Vec<(Bytes, Bytes)>,
        exchange: &Exchange,
        pulled: &mut Pulled,
    ) {
        let bucket = |key: &Bytes| Some(StoredKey::parse(key.clone()).ok()?.bucket());
        let gone = LocalRecords(self.0).gone(records.iter().filter_map(|(key, _)| bucket(key)), Some(peer)).await;
        records.retain(|(key, _)| bucket(key).is_none_or(|bucket| !gone.contains(&bucket)));
        let actions = records.iter().cloned().filter_map(|(key, record)| {
            let target = LocalRecords(self.0).target(key)?;
            let clock = exchange.clock(target.stored.slice());
            let exchanged = Box::new(PulledRecord { record, clock });
            Some((target, Action::Exchange(exchanged)))
        });
        let delivered = LocalRecords(self.0).execute(actions.collect()).await;
        if (delivered as usize) < records.len() {
            // No later pull could store a malformed record either, so it counts as one that the peer can't read.
            let all = records.len();
            records.retain(|(_, record)| Record::decode(record).is_ok());
            pulled.is_whole &= records.len() == all;
        }
        let tried = u32::try_from(records.len()).unwrap_or(u32::MAX);
        pulled.merged += Delivered { tried, delivered };
    }
}

fn bytes_of(entries: &[(Bytes, Bytes)]) -> u64 {
    entries.iter().map(|(key, record)| (key.len() + record.len()) as u64).sum()
}
