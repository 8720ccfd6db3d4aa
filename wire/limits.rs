//! Limits, each with its reason.

use std::time::Duration;

/// The default key length limit: the same as in DynamoDB and S3, and small enough for an index block.
pub const KEY_LEN_MAX: u32 = 1024;

/// The longest key a bucket may allow.
pub const KEY_LEN_CEILING: u32 = 16 * 1024;

/// The largest value by default; the paper's objects are "usually less than 1 MB" (2.3).
pub const VALUE_LEN_MAX: u32 = 1024 * 1024;

/// The largest value a bucket may allow: a value must fit into one record together with its siblings.
pub const VALUE_LEN_CEILING: u32 = 8 * 1024 * 1024;

/// The default limit of siblings after a put, the same as in Riak.
pub const SIBLINGS_MAX: u32 = 100;

/// The most siblings a bucket may allow.
pub const SIBLINGS_CEILING: u32 = 1000;

/// The largest size of a record after a put. Merges between replicas may exceed this limit.
pub const RECORD_LEN_MAX: usize = 16 * 1024 * 1024;

/// The largest record sent between nodes: `N_MAX` full records merged, plus one record's size for dots and counters.
/// Each owner accepts puts until its own record is full, whatever the other owners hold. A value is live elsewhere only
/// if the value is live on the owner that coordinated it. Merging the records of n owners, in any order, therefore
/// gives at most n full records. Only an owner that has lost its record can add another full record.
pub const RECORD_LEN_CEILING: usize = (N_MAX as usize + 1) * RECORD_LEN_MAX;

/// The most bytes of a value's content type and metadata together, counting two extra bytes per metadata pair. S3 has
/// the same limit for user metadata.
pub const ATTRIBUTES_LEN_MAX: usize = 2 * 1024;

/// The longest bucket name: that of a DynamoDB table.
pub const BUCKET_NAME_LEN_MAX: usize = 255;

/// The longest name of a user or a backup.
pub const PLAIN_NAME_LEN_MAX: usize = 64;

/// The most owners a key may have.
pub const N_MAX: u8 = 15;

/// The default replication factor: the paper's common choice (6.1).
pub const N_DEFAULT: u8 = 3;

/// The longest encoded context: enough for a thousand origins, which only a key that no client ever reads exceeds.
pub const CONTEXT_LEN_MAX: usize = 64 * 1024;

/// The longest context of a map, which has 40 bytes for each run of each counter: as long as the map itself may be.
pub const MAP_CONTEXT_LEN_MAX: usize = RECORD_LEN_MAX;

/// The longest name of a field of a map, in bytes. One byte of the stored field has the length.
pub const FIELD_NAME_LEN_MAX: usize = u8::MAX as usize;

/// The shortest non-empty context: a format byte and a signature.
pub const CONTEXT_LEN_MIN: usize = 17;

/// The most items of a client's batch.
pub const BATCH_ITEMS_MAX: usize = 1024;

/// The longest name of a client, in bytes.
pub const CLIENT_NAME_LEN_MAX: usize = 255;

/// The longest first frame of a connection: enough for a client name of 255 bytes, and a token as credentials. Before
/// the handshake, a connection gets no more memory than this limit.
pub const HELLO_FRAME_LEN_MAX: u32 = 4 * 1024;

/// The longest frame accepted from a client: enough for the largest allowed value with its key and context.
pub const CLIENT_FRAME_LEN_MAX: u32 = 10 * 1024 * 1024;

/// The most bytes of values in one reply: the size of three full records, so that with three owners every record can be
/// read whole.
pub const ANSWER_VALUES_LEN_MAX: usize = 3 * RECORD_LEN_MAX;

/// The longest frame sent to a client: enough for the values of one reply, the contexts of a whole batch, and an
/// `Explain`. Items of a batch that would not fit get `AnswerTooLarge`.
pub const ANSWER_FRAME_LEN_MAX: u32 = 64 * 1024 * 1024;

/// The longest frame between nodes; longer ones are split into chunks.
pub const CHUNK_LEN: usize = 64 * 1024;

/// The longest message between nodes after its chunks are joined, which is the largest record with its key. One link
/// may also buffer at most this many bytes of chunks.
pub const MESSAGE_LEN_MAX: usize = RECORD_LEN_CEILING + 1024 * 1024;

/// The most messages whose chunks may arrive interleaved on one link.
pub const CHUNK_STREAMS_MAX: usize = 8;

/// The most items of a batch between nodes. Without this cap, the p99 latency rose to 161 ms.
pub const REPLICA_BATCH_ITEMS_MAX: usize = 256;

/// The most bytes of records in a batch between nodes; a larger record is sent alone.
pub const REPLICA_BATCH_LEN_MAX: usize = 48 * 1024;

/// How long an overloaded node tells its clients to wait before a retry, in milliseconds. A few round trips are enough,
/// since each reply frees capacity.
pub const RETRY_AFTER_MS: u32 = 50;

/// The longest timeout of a client's request. A longer timeout is probably a mistake, and would tie up a slot.
pub const REQUEST_TIMEOUT_MAX: Duration = Duration::from_secs(60);

/// The most requests in flight on one connection before the node stops reading its socket.
pub const SESSION_REQUESTS_MAX: u32 = 1024;

/// The most bytes of requests and replies in flight on one connection.
pub const SESSION_BYTES_MAX: usize = 32 * 1024 * 1024;

/// Once a client has this many bytes of unread replies, the node refuses large replies to that client. The limit allows
/// a few records of full size.
pub const SESSION_ANSWER_BYTES_MAX: usize = 64 * 1024 * 1024;

/// The memory of a connection is counted in whole units of this size. A connection with less is never refused for
/// lack of memory, and touches no state that shards share; the limit of connections bounds such memory.
pub const MEMORY_UNIT: usize = 32 * 1024;

/// A shorter reply is sent even to a client that is over its share of memory. A connection has at most a thousand.
pub const LONG_REPLY_LEN: usize = 1024;

/// The bytes of large records that one connection reads at once, unless a single record is larger.
pub const SESSION_READ_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The most operations in flight in one coordinator.
pub const OPERATIONS_MAX: usize = 16 * 1024;

/// The most time that a node subtracts from a request's timeout, so that the reply can reach the sender in time, even
/// on a busy machine or from the next data centre.
pub const REPLY_TRAVEL_TIME: Duration = Duration::from_millis(10);

/// At most a request's timeout divided by this is reserved for the reply's travel: 45 ms remain of a 50 ms timeout.
pub const REPLY_TRAVEL_SHARE: u32 = 10;

/// How long after its deadline a forwarded write is still accepted. The write's age is computed from the clocks of two
/// nodes, and each node knows the cluster time only to within half a round trip.
pub const FORWARD_AGE_TOLERANCE: Duration = Duration::from_millis(500);

/// The most bytes held by the operations of one coordinator: values to be written, and records read for
/// clients that still wait.
pub const OPERATION_BYTES_MAX: usize = 128 * 1024 * 1024;

/// The most bytes of records that a replica sends in one burst, since a thousand tiny requests may ask for a thousand
/// full records. The first record of a burst is always sent.
pub const BURST_ANSWER_BYTES_MAX: usize = 128 * 1024 * 1024;

/// Records of this size or more are read a few per burst. Copying a thousand smaller records takes a shard some tens of
/// milliseconds, which is the longest acceptable delay for other requests.
pub const LARGE_RECORD_LEN: usize = 64 * 1024;

/// After reading this many bytes of large records, a shard postpones further large reads to the next burst. Reading
/// this much takes a few milliseconds.
pub const BURST_LARGE_BYTES: usize = 4 * 1024 * 1024;

/// The most keys that a shard remembers as having large records. Beyond this limit the shard clears the list, and the
/// next read of each of these keys is not postponed.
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

/// The most calls in flight from one node to one peer, and from a peer's connection to this node: Paxos, listings, and
/// every other single request with one reply.
pub const BACKGROUND_CREDITS: u32 = 64;

/// The most hinted records in flight to one owner; client load throttles handoff further. The limit is high enough for
/// the records to share disk syncs, and low compared with the credits for client requests.
pub const HANDOFFS_MAX: u16 = 256;

/// The most hints that one step of a hint scan reads.
pub const HINT_SCAN_ENTRIES_MAX: usize = 16 * 1024;

/// The most bytes that one step of a hint scan reads, so that listings wait only a few milliseconds for the reader.
pub const HINT_SCAN_BYTES_MAX: usize = 1024 * 1024;

/// The most calls to extensions in flight from one node to one peer, and from a peer's connection to this node. These
/// calls have their own credits, so that a silent extension does not block Paxos.
pub const EXTENSION_CREDITS: u32 = 64;

/// The most fetches of relayed records in flight on one link. One fetch serves a whole batch of writes.
pub const RELAY_CREDITS: u32 = 1024;

/// The most dedup ids in one record or context. Beyond this limit the oldest id is dropped: a superseded or deleted
/// value may come back, but no data is lost. Each id adds 8 bytes to every write of its key. In 300 000 random
/// schedules with retries, a value came back permanently in two schedules with a limit of 4, and in none with 8.
pub const DEDUP_IDS_MAX: usize = 8;

/// The most dedup ids of retried writes that a record keeps beyond [`DEDUP_IDS_MAX`]. Each id stays until the GC
/// watermark has passed its write, and adds 24 bytes to every write of its key.
pub const RETRIED_DEDUP_IDS_MAX: usize = 256;

/// The most pinned dedup ids of a record. The ids of retried removes and adds have room beyond those of values, which
/// one request on a set can use up.
pub const PINNED_DEDUP_IDS_MAX: usize = 2 * RETRIED_DEDUP_IDS_MAX;

/// How many finished requests a shard remembers, so that a retry gets the same reply as the original request.
pub const FINISHED_REQUESTS_MAX: usize = 4096;

/// How many corrupt keys a shard remembers, so that the shard changes its origin only once per corrupt key. Beyond this
/// limit the shard clears the list: a needless change of origin does no harm.
pub const CORRUPT_KEYS_MAX: usize = 1024;

/// A version vector with at most this many entries is not pruned. A restart of all nodes adds one entry per owner.
pub const COUNTERS_KEPT_MAX: usize = 16;

/// How many node starts a store remembers, and also how many earlier stores of the same node.
pub const STARTS_KEPT_MAX: usize = 64;

/// The most keys that a shard tracks for pruning. Further keys wait for a free slot.
pub const PRUNING_KEYS_MAX: usize = 1024;

/// The most bytes of records that wait for the committer in one shard. Further writes are refused.
pub const UNWRITTEN_BYTES_MAX: usize = 256 * 1024 * 1024;

/// The most records that one shard loads from disk at once. Further loads are refused, so that no shard ever blocks on
/// the queue of the reader threads.
pub const LOADS_MAX: usize = 512;

/// Bytes of Merkle leaves that a starting shard reads at once: the leaves of ten million keys take seven megabytes.
pub const LEAF_LOAD_BYTES_MAX: usize = 64 * 1024 * 1024;

/// The most Merkle tree nodes whose children are read in one request: the children's hashes take 36 KiB.
pub const TREE_NODES_MAX: usize = 1024;

/// The most bytes of records that an owner reads for one anti-entropy request: 0.1 seconds on a slow disk.
pub const COMPARED_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The most bytes of fingerprints in an anti-entropy request. A request for a single tree node may be longer.
pub const FINGERPRINTS_LEN_MAX: usize = CHUNK_LEN;

/// The most operations that wait for one key to be loaded from disk.
pub const QUEUED_PER_KEY_MAX: usize = 1024;

/// The most links to one peer (rule 11: min(shards, 4)).
pub const LINKS_PER_PEER_MAX: u16 = 4;

/// A range read of a listing ends after this many bytes of records. The last record may exceed the limit, so a range
/// holds at most this many bytes plus one record of full size.
pub const RANGE_BYTES_MAX: usize = 1024 * 1024;

/// The most keys whose records one request of a repair or a backup reads: a quarter of a second on a slow disk.
pub const KEYS_PER_READ_MAX: usize = 256;

/// How long a node keeps reading ranges for one page of a listing, before returning the keys found so far and a cursor.
/// The time is a tenth of a client's default timeout, so that the last range can finish even over slow links. If the
/// client's timeout is under a second, the page gets half of the timeout. A listing that can't read all partitions
/// within this time takes several pages, and some pages may be empty.
pub const LIST_PAGE_TIME: Duration = Duration::from_millis(500);

/// How long a listing waits for an owner before asking another owner. A healthy owner reads a range in a few
/// milliseconds, even a mebibyte from a slow disk. A frozen owner delays each page by this time only once.
pub const LIST_HEDGE: Duration = Duration::from_millis(100);

/// The most partitions that one page of a listing reads at once, with one request to each owner.
pub const LIST_PARTITIONS_MAX: usize = 4096;

/// An owner begins no further partition of one request after this time, so that its reply comes before the hedge.
pub const LIST_OWNER_TIME: Duration = Duration::from_millis(50);

/// The most elements or fields of one request on a set or a map. A record keeps as many dedup ids of retried adds.
pub const ELEMENTS_MAX: usize = RETRIED_DEDUP_IDS_MAX;

/// The most keys in one page of a listing.
pub const LIST_LIMIT_MAX: u32 = 1000;

/// How long a client may take to send one frame, counted only while the node is reading. The time is enough for the
/// longest frame at 3 Mbit/s. An unfinished frame holds memory and a connection.
pub const HALF_FRAME_TIMEOUT: Duration = Duration::from_secs(30);

/// How many connections over a listener's limit may still be closing before the listener stops accepting. Each closing
/// connection holds a file descriptor for a moment.
pub const CONNECTIONS_CLOSING_MAX: usize = 64;

/// The most members of a layout.
pub const LAYOUT_MEMBERS_MAX: usize = 512;

/// The most connections to the bridge port, from members and non-members: enough for all links of every member, and
/// for as many links that broke unnoticed.
pub const BRIDGE_CONNECTIONS_MAX: usize = 2 * LAYOUT_MEMBERS_MAX * LINKS_PER_PEER_MAX as usize;

/// The most entries of the member list: the members of a layout, and seven times as many removed members. The digest of
/// a full list has 180 KiB.
pub const MEMBERS_MAX: usize = 8 * LAYOUT_MEMBERS_MAX;

/// The most bytes of member entries in one gossip message: one chunk, so that a long list never delays requests.
pub const GOSSIP_LEN_MAX: usize = CHUNK_LEN;

/// How many heartbeat intervals the failure detector remembers for each member. The intervals span about a minute, so
/// the detector adapts to a change of the network within that time.
pub const BEAT_INTERVALS_MAX: usize = 64;

/// The most bytes of requests for unknown buckets that a node holds while asking its peers; the same as the limit of
/// one connection. Such requests are rare, since a new bucket is announced to all nodes at once.
pub const UNKNOWN_BUCKET_BYTES_MAX: usize = SESSION_BYTES_MAX;

/// The bytes charged for each request for an unknown bucket, in addition to the request's key and value.
pub const UNKNOWN_BUCKET_REQUEST_LEN: usize = 1024;

/// The most buckets of a cluster, without those that the nodes derive from them: every node keeps them all in memory.
pub const BUCKETS_MAX: usize = 3072;

/// The most ids of deleted buckets that the metadata keeps, at five bytes each. A node that is down during more deletions
/// than this has to start with an empty directory.
pub const DELETED_BUCKETS_MAX: usize = 16 * 1024;

/// The request ids of commands that the metadata remembers. A delayed attempt is recognized until this many further
/// commands have followed; each id takes nine bytes in every layout.
pub const COMMAND_IDS_MAX: usize = 256;

/// A counter's record has one version for each origin that has incremented it. Beyond this many, an owner folds them.
pub const COUNTER_VERSIONS_MAX: usize = 12;

/// The most users. Every node holds all users, and they travel with each layout.
pub const USERS_MAX: usize = 256;

/// The most buckets on which one user has a role.
pub const GRANTS_MAX: usize = 64;

/// The most access keys of a user: enough to rotate those of two deployments at once.
pub const ACCESS_KEYS_MAX: usize = 4;

/// The shortest password in bytes (NIST SP 800-63B, section 5.1.1.2).
pub const PASSWORD_LEN_MIN: usize = 8;

/// The longest password in bytes: a `Hello` and an HTTP header must have room for it.
pub const PASSWORD_LEN_MAX: usize = 1024;

/// The most data requests that one extension may have in flight on its node: reads, writes and pages of listings. The
/// limit is low because clients have priority.
pub const EXTENSION_REQUESTS_MAX: usize = 64;

/// The most batches of one extension in the committer's queue: about as many as a shard writes in two bursts.
pub const EXTENSION_WRITES_MAX: usize = 64;

/// The most bytes of keys and values in one batch of an extension: the size of one group commit.
pub const EXTENSION_BATCH_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The most bytes of keys and values that one extension may have queued in the committer. Client writes therefore wait
/// behind at most a few full batches of the extension.
pub const EXTENSION_WRITE_BYTES_MAX: usize = 4 * EXTENSION_BATCH_BYTES_MAX;

/// The most requests in flight to one extension on a node, equal to the credits of four peers. A request holds its slot
/// until the handler has ended, even if the sender has stopped waiting.
pub const EXTENSION_CALLS_MAX: usize = 256;

/// The most encoded bytes of requests in flight to one extension on a node. The first request always fits.
pub const EXTENSION_CALL_BYTES_MAX: usize = 64 * 1024 * 1024;

/// The delay before an extension restarts after the first failure within its restart window. Each further failure
/// doubles the delay.
pub const EXTENSION_DELAY_MIN: Duration = Duration::from_millis(100);

/// The longest delay before an extension restarts. Once the cause of its failures has ended, the extension runs again
/// within this time.
pub const EXTENSION_DELAY_MAX: Duration = Duration::from_secs(10);

/// The longest name of a zone: every node keeps the zones of all others.
pub const ZONE_LEN_MAX: usize = 64;

/// The largest capacity of a node, and so the largest ratio of two nodes' shares. More is probably a wrong unit.
pub const CAPACITY_MAX: u32 = 1_000_000;

/// How many layout changes the history keeps. Every node holds the history in memory, and each layout includes it.
pub const EPOCHS_KEPT_MAX: usize = 50;

/// How many epoch numbers a new lineage skips. Force-removed members can't commit this many layouts on their own before
/// they learn of their removal.
pub const EPOCHS_PER_LINEAGE: u64 = 1_000_000;

/// The default retention of a change feed: a reader that fails in the evening can go on the next day.
pub const FEED_RETENTION_DEFAULT_MS: u64 = 24 * 3600 * 1000;

/// A cursor must outlive a heartbeat, and the change log takes disk space for the whole retention.
pub const FEED_RETENTIONS_MS: std::ops::RangeInclusive<u64> = 10_000..=366 * FEED_RETENTION_DEFAULT_MS;

/// The memory of a watch that waits, without its cursors.
pub const WATCH_LEN: usize = 8 * 1024;

/// The most pages of watches that a node assembles at once.
pub const WATCH_READS_MAX: usize = 16;

/// The bytes of the events of one reply, unless its only event is larger.
pub const WATCH_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The memory for the newest entries of the members' change logs: a second of 50 000 writes, which idle watches skip.
pub const TAIL_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The reads of change logs in flight to one peer: a long poll for each bucket, and pages that may have timed out.
pub const FEED_CREDITS: u32 = (BUCKETS_MAX + HISTORIES_MAX + DELETED_STREAMS_MAX + 4 * WATCH_READS_MAX) as u32;

/// The most words of a Redis command or transaction.
pub const REDIS_ARGUMENTS_MAX: usize = 128 * 1024;

/// The largest Redis hash, set, list or sorted set, with ten bytes for each item. Each change writes the whole record.
pub const REDIS_COLLECTION_LEN_MAX: usize = 1024 * 1024;

/// The longest Lua script. Each call takes the text to the proposer of its key.
pub const REDIS_SCRIPT_LEN_MAX: usize = 64 * 1024;

/// The replies to the Redis commands on one key in one batch, after which no further command runs.
pub const REDIS_REPLY_LEN_MAX: usize = 32 * 1024 * 1024;

/// The bytes of keys and values at which the page of a query is full, as in DynamoDB. The last item may exceed them.
pub const QUERY_PAGE_BYTES: usize = 1024 * 1024;

/// The calls in flight on one link for queries and for probes of transactions. The memory of clients bounds their bytes.
pub const QUERY_CREDITS: u32 = 1024;

/// The keys of a transaction or a snapshot read. Each key is blocked until the last is prepared.
pub const TRANSACTION_KEYS_MAX: usize = 1000;

/// The bytes of the keys and values of a transaction or a snapshot read: twice DynamoDB's limit, and within one frame.
pub const TRANSACTION_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The keys of all transactions that one node coordinates at once: as many as a shard has operations.
pub const TRANSACTION_KEYS_IN_FLIGHT_MAX: usize = OPERATIONS_MAX;

/// The time for which a transaction record keeps the outcome for retries, as DynamoDB keeps a client token.
pub const TRANSACTION_OUTCOME_KEPT: Duration = Duration::from_secs(600);

/// A resolver aborts a transaction that has made no progress for this long.
pub const TRANSACTION_PATIENCE: Duration = Duration::from_secs(2);

/// The records from which a Merkle leaf is compared in parts, as the leaf of a large partition key is.
pub const LEAF_PART_RECORDS: usize = 4096;

/// The time for closing a history, or for finding a time in it. Either takes dozens of round trips between the nodes.
pub const HISTORY_REQUEST_TIME: Duration = Duration::from_secs(20);

/// How long a bucket may keep its history.
pub const HISTORY_RETENTIONS_MS: std::ops::RangeInclusive<u64> = FEED_RETENTIONS_MS;

/// The most buckets with a history, with the deleted ones that can be restored. One node may drain them all.
pub const HISTORIES_MAX: usize = BUCKETS_MAX;

/// The most deleted tables whose streams stay readable. A further deletion purges the oldest.
pub const DELETED_STREAMS_MAX: usize = 512;

/// The most temporary histories. Each takes the place of a deleted bucket's id when it ends.
pub const TEMPORARY_HISTORIES_MAX: usize = 128;

/// The most backups and exports that hold temporary histories at a time, and the most bulk loads. Every revision of the
/// metadata has them all.
pub const LEASES_MAX: usize = 64;

/// The most of these for the same buckets, so that a role on one bucket can't block all backups and restores.
pub const LEASES_OF_BUCKET_MAX: usize = 16;

/// A temporary history ends if its command has not renewed it for this long.
pub const HISTORY_LEASE: Duration = Duration::from_secs(120);

/// A load is dropped if its command has not renewed it for this long. Until then the command can resume it.
pub const LOAD_LEASE: Duration = Duration::from_secs(3600);

/// The longest time for which the end of a load keeps clients from writing an empty bucket.
pub const SEAL_LEASE: Duration = Duration::from_secs(10);

/// The most items of a load: their numbers become ballots, dots and timestamps.
pub const LOAD_ITEMS_MAX: u64 = 1 << 36;

/// The size from which a key's outbox refuses writes. Every write of the key replicates the whole outbox.
pub const OUTBOX_LEN_MAX: usize = 1024 * 1024;

/// The `value_len_max` of a bucket of segments, which only nodes of release 1.2 enforce. A segment may have a full outbox
/// and two values of `VALUE_LEN_CEILING`.
pub const SEGMENT_LEN_MAX: u32 = 12 * 1024 * 1024;
