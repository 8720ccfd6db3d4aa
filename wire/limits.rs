//! Limits, each with its reason.

use std::time::Duration;

/// The longest key by default: DynamoDB's and S3's, and small enough for an index block.
pub const KEY_LEN_MAX: u32 = 1024;

/// The longest key a bucket may allow.
pub const KEY_LEN_CEILING: u32 = 16 * 1024;

/// The largest value by default; the paper's objects are "usually less than 1 MB" (2.3).
pub const VALUE_LEN_MAX: u32 = 1024 * 1024;

/// The largest value a bucket may allow: it must fit a record together with its siblings.
pub const VALUE_LEN_CEILING: u32 = 8 * 1024 * 1024;

/// The most siblings a put may leave, by default: Riak's limit.
pub const SIBLINGS_MAX: u32 = 100;

/// The most siblings a bucket may allow.
pub const SIBLINGS_CEILING: u32 = 1000;

/// The largest record a put may leave; merges may exceed it.
pub const RECORD_LEN_MAX: usize = 16 * 1024 * 1024;

/// The largest record that moves between nodes: a merge of full records from the most owners, plus one more for dots
/// and counters. Each owner takes puts until its own record is full, whatever the other owners hold, and a value that
/// it has minted is live elsewhere only if it is live in its own record. So n owners make at most n full records, in
/// any order of merges. Only an owner that has lost its record takes as much again.
pub const RECORD_LEN_CEILING: usize = (N_MAX as usize + 1) * RECORD_LEN_MAX;

/// Content type and metadata of one value together, with two bytes for each pair: S3's limit
/// for user metadata.
pub const ATTRIBUTES_LEN_MAX: usize = 2 * 1024;

/// The longest bucket name.
pub const BUCKET_NAME_LEN_MAX: usize = 64;

/// The most owners a key may have.
pub const N_MAX: u8 = 15;

/// The default replication factor: the paper's common choice (6.1).
pub const N_DEFAULT: u8 = 3;

/// The longest encoded context: a thousand origins; more means that no client ever read the key.
pub const CONTEXT_LEN_MAX: usize = 64 * 1024;

/// The format byte and the seal of a context that is not empty.
pub const CONTEXT_LEN_MIN: usize = 17;

/// The most items of a client's batch.
pub const BATCH_ITEMS_MAX: usize = 1024;

/// The longest name of a client, in bytes.
pub const CLIENT_NAME_LEN_MAX: usize = 255;

/// The longest first frame of a connection: a name of 255 bytes, and credentials long enough for a
/// token. A connection gets no more memory than that before the handshake.
pub const HELLO_FRAME_LEN_MAX: u32 = 4 * 1024;

/// The longest frame accepted from a client: a value of the ceiling, its key and context.
pub const CLIENT_FRAME_LEN_MAX: u32 = 10 * 1024 * 1024;

/// The most bytes of values in one reply: those of three full records, so that with three owners every
/// record can be read whole.
pub const ANSWER_VALUES_LEN_MAX: usize = 3 * RECORD_LEN_MAX;

/// The longest frame sent to a client: the most values, the contexts of a whole batch, and an `Explain`. Items of a
/// batch that would not fit get `AnswerTooLarge`.
pub const ANSWER_FRAME_LEN_MAX: u32 = 64 * 1024 * 1024;

/// The longest frame between nodes; longer ones are split into chunks.
pub const CHUNK_LEN: usize = 64 * 1024;

/// The longest message between nodes after its chunks are joined, and the most bytes of chunks that one
/// link may hold: the largest record with its key.
pub const MESSAGE_LEN_MAX: usize = RECORD_LEN_CEILING + 1024 * 1024;

/// The most messages whose chunks may arrive interleaved on one link.
pub const CHUNK_STREAMS_MAX: usize = 8;

/// The most items of a batch between nodes: without a cap, p99 rose to 161 ms.
pub const REPLICA_BATCH_ITEMS_MAX: usize = 256;

/// The most bytes of records in a batch between nodes; a larger record goes alone.
pub const REPLICA_BATCH_LEN_MAX: usize = 48 * 1024;

/// The wait that an overloaded node tells its clients, in milliseconds: a few round trips, since
/// capacity comes back with each reply.
pub const RETRY_AFTER_MS: u32 = 50;

/// The longest deadline of a client's request. A request that holds a slot for longer is a mistake.
pub const REQUEST_TIMEOUT_MAX: Duration = Duration::from_secs(60);

/// The most requests in flight on one connection before the node stops reading its socket.
pub const SESSION_REQUESTS_MAX: u32 = 1024;

/// The most bytes of requests and replies in flight on one connection.
pub const SESSION_BYTES_MAX: usize = 32 * 1024 * 1024;

/// Bytes of replies that one client has not read, after which large ones are refused: a few records of
/// full size.
pub const SESSION_ANSWER_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Bytes of replies over [`UNREAD_SHARE_BYTES`] that all clients of a node together have not read, after
/// which each client with such bytes gets no more large replies.
pub const UNREAD_BYTES_MAX: usize = 512 * 1024 * 1024;

/// Bytes of unread replies that a connection may hold outside that limit: with all connections a
/// gigabyte.
pub const UNREAD_SHARE_BYTES: usize = 256 * 1024;

/// Bytes of an unfinished request that a connection may hold outside the node's budget: the size of one
/// read, so that small requests are never refused for lack of capacity.
pub const UNFINISHED_SHARE_BYTES: usize = 64 * 1024;

/// The most operations in flight in one coordinator.
pub const OPERATIONS_MAX: usize = 16 * 1024;

/// The longest time by which a reply precedes the sender's deadline: its travel time to the sender, on a busy machine
/// or from the next data centre.
pub const REPLY_TRAVEL_TIME: Duration = Duration::from_millis(10);

/// The divisor that bounds the travel time of a short request: a timeout of 50 ms keeps 45 ms.
pub const REPLY_TRAVEL_SHARE: u32 = 10;

/// The time after its deadline in which a forwarded write is still accepted. Two nodes measure its age, and they know
/// the cluster time only to within half of a round trip.
pub const FORWARD_AGE_TOLERANCE: Duration = Duration::from_millis(500);

/// The most bytes held by the operations of one coordinator: values to be written, and records read for
/// clients that still wait.
pub const OPERATION_BYTES_MAX: usize = 128 * 1024 * 1024;

/// The most bytes of records that a replica sends in one burst: a thousand requests of a few bytes each
/// may request as many full records. The first is always sent.
pub const BURST_ANSWER_BYTES_MAX: usize = 128 * 1024 * 1024;

/// The size from which records are read in turns: copying a thousand smaller ones takes a shard some
/// tens of milliseconds, the longest acceptable delay for other requests.
pub const LARGE_RECORD_LEN: usize = 64 * 1024;

/// Bytes of large records after which a burst postpones the others to the next one: a few milliseconds
/// of a shard.
pub const BURST_LARGE_BYTES: usize = 4 * 1024 * 1024;

/// The most keys that a shard remembers as large. Beyond that it clears the list, and reads each of them
/// once out of turn.
pub const LARGE_KEYS_MAX: usize = 1024;

/// Replica requests in flight from one shard to one peer.
pub const REPLICA_CREDITS: u32 = 8 * 1024;

/// Bytes of replica requests in flight from one shard to one peer.
pub const REPLICA_CREDIT_BYTES: usize = 64 * 1024 * 1024;

/// Forwarded requests in flight from one shard to one peer.
pub const FORWARD_CREDITS: u32 = 4 * 1024;

/// Bytes of forwarded requests in flight from one shard to one peer: half of the limit for replica
/// requests, since a forward carries one value and not a whole record.
pub const FORWARD_CREDIT_BYTES: usize = 32 * 1024 * 1024;

/// Calls in flight from one node to one peer, and from a peer's connection to this node: Paxos, listings, and every
/// other single request with one reply.
pub const BACKGROUND_CREDITS: u32 = 64;

/// Hinted records in flight to one owner, unless client load throttles them: enough to share the syncs of its disk, and
/// few compared with the credits of its clients.
pub const HANDOFFS_MAX: u16 = 256;

/// The most hints that a node reads at once to count them.
pub const HINT_SCAN_ENTRIES_MAX: usize = 16 * 1024;

/// Bytes of hints after which such a scan ends: listings wait a few milliseconds for the reader.
pub const HINT_SCAN_BYTES_MAX: usize = 1024 * 1024;

/// Calls to extensions in flight from one node to one peer, and from a peer's connection to this node: a separate
/// class, so that a silent extension does not block Paxos.
pub const EXTENSION_CREDITS: u32 = 64;

/// Dedup ids in one record, and in one context. Beyond that the oldest is dropped: then a superseded or deleted value
/// may come back, but nothing is lost. Each id costs 8 bytes of every write to its key. In 300 000 random schedules
/// with retries, a value came back permanently in two with 4 ids, and in none with 8.
pub const DEDUP_IDS_MAX: usize = 8;

/// The most dedup ids of retried writes that a record keeps in addition, each until tombstone GC has passed its write.
/// Each costs 24 bytes of every write to its key.
pub const RETRIED_DEDUP_IDS_MAX: usize = 256;

/// Finished requests that a shard remembers, so that a retry gets its first reply.
pub const FINISHED_REQUESTS_MAX: usize = 4096;

/// Corrupt keys that a shard remembers, so that each costs it one origin only. Beyond that it clears the
/// list: a superfluous origin does no harm.
pub const CORRUPT_KEYS_MAX: usize = 1024;

/// Counters that a record may keep without being pruned. A restart of all nodes adds one for each owner.
pub const COUNTERS_KEPT_MAX: usize = 16;

/// The node starts that a store remembers, and also the most earlier stores of its node that it remembers.
pub const STARTS_KEPT_MAX: usize = 64;

/// Keys that a shard tracks for pruning. Other keys wait for a free slot.
pub const PRUNING_KEYS_MAX: usize = 1024;

/// Bytes of records that wait for the committer in one shard before more are refused.
pub const UNWRITTEN_BYTES_MAX: usize = 256 * 1024 * 1024;

/// Records that one shard loads from disk at once; more are refused, so that no shard ever blocks on the
/// readers' queue.
pub const LOADS_MAX: usize = 512;

/// Bytes of Merkle leaves that a starting shard reads at once: the leaves of ten million keys take seven megabytes.
pub const LEAF_LOAD_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Tree nodes whose children a peer reads at once: their sums take 36 KiB.
pub const TREE_NODES_MAX: usize = 1024;

/// Bytes of records that an owner reads for one anti-entropy request: a tenth of a second of a slow disk.
pub const COMPARED_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Bytes of fingerprints in an anti-entropy request. A single tree node may exceed the limit.
pub const FINGERPRINTS_LEN_MAX: usize = CHUNK_LEN;

/// Operations that wait for one key to be loaded.
pub const QUEUED_PER_KEY_MAX: usize = 1024;

/// The most links to one peer (rule 11: min(shards, 4)).
pub const LINKS_PER_PEER_MAX: u16 = 4;

/// The most records that an owner reads for one reply of a listing, with their values: keys of other
/// buckets are skipped.
pub const RANGE_ENTRIES_MAX: usize = 128;

/// Bytes of records after which such a range ends. The last record may exceed it, so that one range
/// holds at most this and a record of full size.
pub const RANGE_BYTES_MAX: usize = 1024 * 1024;

/// Time in which ranges are read for one page of a listing, one after the other: then it ends with the
/// keys found so far, and a cursor. A tenth of a client's default timeout, so that the last range may
/// take its time, over slow links too; a client with a timeout under a second gets half of its time. A
/// bucket in many partitions then has several pages, of which some may be empty.
pub const LIST_PAGE_TIME: Duration = Duration::from_millis(500);

/// Time that a listing waits for an owner before it asks another. A healthy owner reads a range in a few
/// milliseconds, a mebibyte from a slow disk included; a page pays this once for a frozen owner.
pub const LIST_HEDGE: Duration = Duration::from_millis(100);

/// The most keys in one page of a listing.
pub const LIST_LIMIT_MAX: u32 = 1000;

/// Time that a client has to send one frame, counted while the node reads: the longest frame at 3
/// Mbit/s. An unfinished frame holds memory and a connection.
pub const HALF_FRAME_TIMEOUT: Duration = Duration::from_secs(30);

/// Connections over the limit of a listener that are still being closed or refused before the next one
/// is accepted: each takes a moment and a file.
pub const CONNECTIONS_CLOSING_MAX: usize = 64;

/// Connections to the port for nodes, from members and strangers: four links from each of 128 members,
/// and as many that broke unnoticed.
pub const BRIDGE_CONNECTIONS_MAX: usize = 1024;

/// The most entries of the member list: 128 members at a time, and thirty times as many that were removed.
/// The digest of a full list has 180 KiB.
pub const MEMBERS_MAX: usize = 4096;

/// Bytes of members in one gossip message: one chunk, so that requests never wait for a long list.
pub const GOSSIP_LEN_MAX: usize = CHUNK_LEN;

/// Intervals between heartbeats that a node remembers of each member: a minute, so that the suspicion
/// follows a change of the network within that time.
pub const BEAT_INTERVALS_MAX: usize = 64;

/// Bytes of requests for unknown buckets that a node holds while it asks its peers: as many as one connection may hold.
/// Such requests are rare, since a new bucket is announced to all nodes at once.
pub const UNKNOWN_BUCKET_BYTES_MAX: usize = SESSION_BYTES_MAX;

/// Bytes that each such request counts in addition to its key and value.
pub const UNKNOWN_BUCKET_REQUEST_LEN: usize = 1024;

/// The most buckets of a cluster: every node keeps them all in memory.
pub const BUCKETS_MAX: usize = 1024;

/// Bytes of records queued for one observer of an extension, in addition to its own limit on their number.
pub const OBSERVED_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The most notices in one batch for an observer of an extension.
pub const OBSERVED_AT_ONCE_MAX: usize = 256;

/// Requests of one extension in flight on its node: reads and writes of keys, and pages of listings.
/// Clients come first.
pub const EXTENSION_REQUESTS_MAX: usize = 64;

/// Batches of one extension in the committer: as many as a shard writes in a burst or two.
pub const EXTENSION_WRITES_MAX: usize = 64;

/// The most bytes of keys and values in one batch of an extension: a round of the committer.
pub const EXTENSION_BATCH_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The most bytes of keys and values in all batches of one extension in the committer: a few of the
/// largest, so that the writes of clients wait for no more than that.
pub const EXTENSION_WRITE_BYTES_MAX: usize = 4 * EXTENSION_BATCH_BYTES_MAX;

/// Requests in flight of one extension on a node: the credits of four peers. A slot is free again when
/// the handler has ended, even if the sender stopped waiting.
pub const EXTENSION_CALLS_MAX: usize = 256;

/// Encoded bytes of the requests in flight of one extension on a node. The first request always fits.
pub const EXTENSION_CALL_BYTES_MAX: usize = 64 * 1024 * 1024;

/// The delay before an extension restarts after the first failure within its window. Each further
/// failure doubles it.
pub const EXTENSION_DELAY_MIN: Duration = Duration::from_millis(100);

/// The longest delay: an extension restarts at the latest this long after the cause of its failures has
/// ended.
pub const EXTENSION_DELAY_MAX: Duration = Duration::from_secs(10);

/// The longest name of a zone: every node keeps the zones of all others.
pub const ZONE_LEN_MAX: usize = 64;

/// The greatest ratio between the shares of two nodes: more is probably a wrong unit.
pub const CAPACITY_MAX: u32 = 1_000_000;

/// The layout changes that the history keeps: every node has it in memory, and each layout carries it.
pub const EPOCHS_KEPT_MAX: usize = 50;

/// The epoch numbers that a new lineage skips: more than force-removed members can commit on their own before they
/// learn of their removal.
pub const EPOCHS_PER_LINEAGE: u64 = 1_000_000;
