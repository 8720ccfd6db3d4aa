//! Usage errors that clap can't detect.

use cartwheel::node::NodeId;

/// Arguments that contradict each other, the standard streams, or the cluster.
#[derive(Debug, thiserror::Error)]
pub enum UsageError {
    #[error("{address} is the HTTP port of another node: the ports of nodes on one host must be at least 3 apart")]
    PortsOverlap { address: String },
    #[error("a member has the address {address} or the next port already: give the new node another host or port")]
    AddressTaken { address: String },
    #[error("node-1 still accepts plaintext (tls.mode): finish the move to TLS, and then add the node")]
    MovingToTls,
    #[error("--user needs a password: pass --password-file FILE, or set CARTWHEEL_PASSWORD")]
    NoPassword,
    #[error("no password: type it on a terminal, give it as a line on standard input, or pass --certificate")]
    NoNewPassword,
    #[error("the two passwords differ")]
    PasswordsDiffer,
    #[error("{name:?} is not a user's name: use 1 to 64 letters, digits, '-', '_' or '.', and not the name of a node")]
    UserName { name: String },
    #[error("no value: give it as an argument, with --file PATH, or on standard input")]
    NoValue,
    #[error(
        "the key holds a Redis collection: change it with a Redis client, or pass --replace to store a string in its place"
    )]
    PutOverCollection,
    #[error(
        "the input is a list of siblings, as `get` prints it: merge them into one value, and put that with --context"
    )]
    PutOfSiblings,
    #[error("the input is a report of `get -o json`, not a value: put what `get` prints without -o")]
    PutOfReport,
    #[error(transparent)]
    KeyOfTable(#[from] cartwheel_http::BadKey),
    #[error("`-` is a standard stream, not a directory tree; for a directory of that name write ./-")]
    TreeOfStream,
    #[error(
        "an export is JSON lines or a directory, and {path} names neither: use *.jsonl or --format jsonl, or write {path}/ for a directory"
    )]
    FileOrTree { path: String },
    #[error("the bucket is a DynamoDB table, whose items have their own keys: leave out --format tree and --prefix")]
    KeysOfTable,
    #[error("--plain writes JSON lines, not CSV: name the file *.json")]
    ExportOfCsv,
    #[error("--key does not apply here: {cause}")]
    KeyTemplate { cause: &'static str },
    #[error("{keys} keys are too few for {workers} workers (connections × depth): each worker needs at least one")]
    FewKeys { keys: u64, workers: u64 },
    #[error(
        "values of {len} bytes are over the limit of {limit} of the bucket {bucket:?}: choose a smaller --value-size, \
         or another --bucket"
    )]
    LongValues { len: usize, limit: u32, bucket: String },
    #[error("this would {effect}: confirm it on a terminal, or pass --yes")]
    NeedsConfirmation { effect: String },
    #[error("the answer does not confirm the command: nothing was changed")]
    NotConfirmed,
    #[error("--until is {until}, which is before --from, {from}: check both, with their dates; `--until 0s` is now")]
    TimesReversed { from: String, until: String },
    #[error("the prefix is empty: to delete all keys, use `cartwheel bucket truncate`")]
    EmptyPrefix,
    #[error("nothing to change: `cartwheel bucket update --help` lists the options")]
    EmptyUpdate,
    #[error("{node} is not a member: start it first; `cartwheel cluster` shows the members")]
    NoMember { node: NodeId },
    #[error("there is no bucket {name:?}: `cartwheel bucket list` shows the buckets")]
    NoBucket { name: String },
    #[error("there is no directory {name}: to restore a bucket from its history, write `--bucket {name}`")]
    NoBackupDirectory { name: String },

    #[error("repair is paused, so --wait would never end: run `cartwheel jobs resume repair`")]
    WaitForPause,
    #[error("{nodes} nodes starting at port {port} need ports over 65535")]
    PortsOver { nodes: u8, port: u16 },
    #[error("--set {key} is not possible: `cartwheel dev` sets it for each node")]
    OwnSetting { key: String },
}
