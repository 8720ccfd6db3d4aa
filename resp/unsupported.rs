//! The commands that Valkey 9.1 has, and this port lacks. Only these names may reach logs and metrics: any other first
//! word may be a mistyped password.

const NAMES: &str = "\
    acl asking bgrewriteaof bgsave bitcount bitfield bitfield_ro bitop bitpos blmove blmpop blpop brpop brpoplpush \
    bzmpop bzpopmax bzpopmin cluster clusterscan command commandlog config copy debug dump eval_ro evalsha_ro \
    failover fcall fcall_ro flushall function geoadd geodist geohash geopos georadius georadius_ro \
    georadiusbymember georadiusbymember_ro geosearch geosearchstore hexpire hexpireat hexpiretime hgetex hpersist \
    hpexpire hpexpireat hpexpiretime hpttl hsetex httl lastsave latency lcs lindex linsert llen lmove lmpop lolwut \
    lpop lpos lpush lpushx lrange lrem lset ltrim memory migrate module monitor move object pfadd pfcount pfdebug \
    pfmerge pfselftest psync publish pubsub randomkey readonly readwrite rename renamenx replconf replicaof reset \
    restore restore-asking role rpop rpoplpush rpush rpushx save sdiff sdiffstore shutdown sinter sintercard \
    sinterstore slaveof slowlog smove sort sort_ro spublish ssubscribe sunion sunionstore sunsubscribe swapdb sync \
    wait waitaof xack xadd xautoclaim xclaim xdel xgroup xinfo xlen xpending xrange xread xreadgroup xrevrange \
    xsetid xtrim zadd zcard zcount zdiff zdiffstore zincrby zinter zintercard zinterstore zlexcount zmpop zmscore \
    zpopmax zpopmin zrandmember zrange zrangebylex zrangebyscore zrangestore zrank zrem zremrangebylex \
    zremrangebyrank zremrangebyscore zrevrange zrevrangebylex zrevrangebyscore zrevrank zscan zscore zunion \
    zunionstore";

/// The name under which logs and metrics count an unknown command: its own if Valkey has it, and otherwise `other`.
pub fn label_of(word: &[u8]) -> &'static str {
    NAMES.split(' ').find(|name| word.eq_ignore_ascii_case(name.as_bytes())).unwrap_or("other")
}
