//! Errors of `cartwheel redis`. They name a server by its address, never by its URL, which could hold a password.

#[derive(Debug, thiserror::Error)]
pub enum CopyError {
    #[error(
        "the URL is invalid ({cause}): write redis://[USER@]HOST[:PORT][/DATABASE], rediss://… for TLS, or \
         unix:///PATH?db=DATABASE"
    )]
    BadUrl { cause: redis::RedisError },
    #[error(
        "the URL has a password, which other users of this machine can read: pass --redis-password-file FILE, or set \
         REDISCLI_AUTH"
    )]
    PasswordInUrl,
    #[error("only a unix:// URL takes parameters after `?`: write redis://[USER@]HOST[:PORT][/DATABASE]")]
    QueryInUrl,
    #[error("the URL names a user, who needs a password: pass --redis-password-file FILE, or set REDISCLI_AUTH")]
    NoPassword,
    #[error("--redis-tls is unusable ({cause}): give it a directory with ca.crt, and a URL that begins with rediss://")]
    BadTls { cause: redis::RedisError },
    #[error("the connection to Redis at {address} failed ({cause}): check the URL, and whether the server needs TLS")]
    Unreachable { address: String, cause: redis::RedisError },
    #[error("Redis at {address} refused the connection ({cause}): check the user, the password and the database")]
    Login { address: String, cause: redis::RedisError },
    #[error("Redis refused {command} ({reply}): {}", advice_on(.reply))]
    Refused { command: &'static str, reply: String },
    #[error("the reply to {command} is not that of Redis or Valkey: connect to the server itself, without a proxy")]
    BadReply { command: &'static str },
    #[error(
        "Redis at {address} runs in {mode} mode, so it does not have all keys of a database: give the URL of a \
         standalone server"
    )]
    NotStandalone { address: String, mode: String },
    #[error("Redis at {address} has restarted or failed over, so the copy may lack keys: run the command again")]
    Restarted { address: String },
    #[error(
        "Redis at {address} is a replica that is not in sync, so the copy may lack keys: wait for its sync, or give \
         the URL of the primary"
    )]
    StaleReplica { address: String },
    #[error(
        "Redis at {address} has evicted {keys} keys during the export: raise the server's maxmemory, and run the \
         command again"
    )]
    Evicted { address: String, keys: u64 },
    #[error("no bucket is the Redis database {number}: name a bucket with --bucket")]
    NoDatabase { number: i64 },
    #[error(
        "no bucket is the Redis database {number}, and the bucket {name} exists already: name a bucket with --bucket, \
         or run `cartwheel bucket update {name} --redis-database {number}`"
    )]
    NameTaken { number: i64, name: String },
    #[error(
        "the bucket {name} can't be a Redis database: name a linearizable or last-writer-wins bucket of plain values \
         that is not partitioned"
    )]
    UnfitBucket { name: String },
}

impl CopyError {
    /// Whether the arguments are wrong, and nothing was copied.
    pub fn is_usage(&self) -> bool {
        !matches!(
            self,
            Self::Unreachable { .. }
                | Self::Login { .. }
                | Self::Refused { .. }
                | Self::BadReply { .. }
                | Self::Restarted { .. }
                | Self::StaleReplica { .. }
                | Self::Evicted { .. }
        )
    }
}

fn advice_on(reply: &str) -> &'static str {
    match reply.split(' ').next() {
        Some("NOAUTH") => "pass --redis-password-file FILE, or set REDISCLI_AUTH",
        Some("NOPERM") => "give the Redis user the permissions that docs/using/REDIS.md lists",
        Some("READONLY") => "give the URL of the primary",
        Some("OOM") => "raise the server's maxmemory, and run the command again",
        _ => "remove the cause, and run the command again",
    }
}
