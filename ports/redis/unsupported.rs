//! The commands that Valkey 9.1 has, and this port or its scripts lack. Only these names may reach logs and metrics: any
//! other first word may be a mistyped password.

const NAMES: &str = "\
    acl asking bgrewriteaof bgsave bitcount bitfield bitfield_ro bitop bitpos blmove blmpop blpop brpop brpoplpush \
    bzmpop bzpopmax bzpopmin cluster clusterscan commandlog dbsize debug dump failover fcall fcall_ro flushall \
    flushdb function geoadd geodist geohash geopos georadius georadius_ro georadiusbymember georadiusbymember_ro \
    geosearch geosearchstore hexpire hexpireat hexpiretime hgetex hpersist hpexpire hpexpireat hpexpiretime hpttl \
    hsetex httl info keys lastsave lcs lolwut migrate module monitor move object pfadd pfcount pfdebug pfmerge \
    pfselftest psync publish pubsub randomkey replconf replicaof reset restore restore-asking role save scan \
    select shutdown slaveof sort sort_ro spublish ssubscribe sunsubscribe swapdb sync wait waitaof xack xadd \
    xautoclaim xclaim xdel xgroup xinfo xlen xpending xrange xread xreadgroup xrevrange xsetid xtrim";

/// The name under which logs and metrics count an unknown command: its own if Valkey has it, and otherwise `other`.
pub fn label_of(word: &[u8]) -> &'static str {
    NAMES.split(' ').find(|name| word.eq_ignore_ascii_case(name.as_bytes())).unwrap_or("other")
}
