"""Random commands whose results depend neither on chance nor on their exact time.

Of the differences in docs/using/REDIS.md, the commands avoid those under "Transactions", the limits, and
hexadecimal floats.
"""

import hashlib
import random

MAX = 2**63 - 1
INTEGERS = [0, 1, -1, 2, 7, -30, 1000, MAX, -MAX, -MAX - 1]
FLOATS = ["0.1", "-2.5", "1e3", ".5", "3.", "1E-5", "+4", "1e30", "-1e30", "inf", "-0", "1e-20", "123456.789", 3]
SCORES = [0, 1, 1, 1, 2, 2, 3, -1, "-0", "0.1", "0.2", "-2.5", ".5", "3.", "+4", "1E3", "inf", "+inf", "-inf"]
SCORES += ["1e15", "1e17", "1e21", "-1e30", "1.7e308", "1e-4", "1e-7", "2.5e-300", "5e-324", "1798761600.123456"]
SCORES += [1798761600123, 2**53 + 1, MAX, "0.30000000000000004"]
# No junk is a short time to live.
JUNK = ["", "junk", "01", "+1", "-0", "1.5", " 1", "nan", 0, -1, MAX, -MAX - 1, 2**64, "NX", "xx", "GET"]
WORDS = {
    "value": ["", "a", "hello world", b"\xff\r\n", "w" * 70, "010", "2.5", *INTEGERS],
    "integer": INTEGERS,
    "float": FLOATS,
    "index": [0, 1, 2, 5, 100, -1, -2, -5, -100],
    "field": ["", "a", "b", "ab", "c*", 1, 2, b"\xfe"],
    "pattern": ["*", "a*", "?", "[a-b]", "[^a]*", "c\\*", "*b", "[", "", "[b-a]?", "\\"],
    "all": [0, 100],
    "element": ["", "a", "a", "a", "b", "b", 1, "01", b"\xff\r\n", "w" * 70],
    "count": [0, 1, 1, 2, 2, 3, 100, -1],
    "rank": [1, 2, 3, -1, -2, 0],
    "score": SCORES,
    "weight": [1, 2, -1, 0, "0.1", "1e308", "inf", "-inf"],
    "low": ["-inf", "-inf", "(-inf", "-1e30", -1, 0, "-0", "(0", "0.1", "(0.1", 1, "(1", "inf"],
    "high": ["+inf", "inf", "(inf", "1e30", 3, 2, "(2", 1, "(1", "0.3", 0, "(-0", "-inf"],
    "first": ["-", "-", "-", "[", "(", "[1", "[a", "(a", "[aa", "(b", "+"],
    "last": ["+", "+", "+", b"[\xfe", b"(\xfe", "[c", "[b", "(b", "[ab", "(a", "[", "-"],
}
EXPIRY = "EX,seconds|PX,ms|EXAT,at|PXAT,at_ms"
# A bar separates alternatives, a comma joins words, and a word in lower case is drawn at random.
# `other` is a key of any kind, and `peer` is mostly one of the same kind as `key`.
STRINGS = [
    "GET|GET|STRLEN|GETDEL|INCR|DECR key",
    "SET|SET|SETNX|GETSET|APPEND|DELIFEQ key value",
    f"SET key value ||NX|XX|IFEQ,value ||GET |KEEPTTL|{EXPIRY}",
    f"SET key value KEEPTTL|NX|IFEQ,value|{EXPIRY} XX|GET|KEEPTTL|IFEQ,value|{EXPIRY}",
    "SETEX,key,seconds|PSETEX,key,ms value",
    f"GETEX key |PERSIST|{EXPIRY} ||||PERSIST|EX,seconds",
    "INCRBY|DECRBY key integer",
    "INCRBYFLOAT key float",
    "GETRANGE|SUBSTR key index index",
    "SETRANGE key index value",
    "GETBIT key index",
    "SETBIT key index 0|1|1|2",
]
HASHES = [
    "HSET|HMSET key field value |field,value",
    "HSET|HSETNX key field value",
    "HGET|HEXISTS|HSTRLEN key field",
    "HMGET|HDEL key field |field",
    "HGETALL|HKEYS|HVALS|HLEN key",
    "HINCRBY,key,field,integer|HINCRBYFLOAT,key,field,float",
    "HGETDEL key FIELDS 1,field|2,field,field",
    "HRANDFIELD key all |WITHVALUES",
    "HSCAN key 0 |MATCH,pattern |COUNT,100 |NOVALUES",
]
SETS = [
    "SADD key field |field,field",
    "SADD|SREM|SMISMEMBER key field |field",
    "SISMEMBER,key,field|SMEMBERS,key|SCARD,key",
    "SPOP|SRANDMEMBER key all",
    "SSCAN key 0 |MATCH,pattern |COUNT,100",
    "SADD key field field field",
    "SMOVE key peer field",
    "SUNION|SINTER|SDIFF key |peer|peer|peer,peer",
    "SUNIONSTORE|SINTERSTORE|SDIFFSTORE peer key |peer|peer|peer,peer",
    "SINTERCARD 1,key|2,key,peer|3,key,peer,peer |LIMIT,count",
]
LISTS = [
    "LPUSH|RPUSH key element element |element,element",
    "LPUSH|RPUSH key element element |element,element",
    "LPUSH|RPUSH|LPUSHX|RPUSHX key element |element",
    "LPOP|RPOP key |count",
    "LLEN,key|LINDEX,key,index",
    "LRANGE|LRANGE|LTRIM key index index",
    "LREM|LSET key index element",
    "LINSERT key BEFORE|AFTER|After element element",
    "LPOS key element |RANK,rank |COUNT,count ||MAXLEN,count",
    "LMOVE key peer LEFT|RIGHT LEFT|RIGHT|Left",
    "RPOPLPUSH key peer",
    "LMPOP 1,key|2,key,peer|3,peer,key,peer LEFT|RIGHT |COUNT,count",
]
LIMIT = "||LIMIT,index,index|LIMIT,count,count"
SORTED_SETS = [
    "ZADD key score field score field |score,field,score,field",
    "ZADD key score field score field |score,field,score,field",
    "ZADD key |CH score field score field",
    "ZADD key ||NX|XX ||GT|LT |CH score field |score,field",
    "ZADD key ||NX|XX ||GT|LT ||CH INCR score field",
    "ZADD key NX|XX|GT|LT|INCR|Ch NX|XX|GT|LT|INCR score field |score,field",
    "ZINCRBY key score field",
    "ZREM|ZMSCORE key field |field",
    "ZCARD,key|ZSCORE,key,field|ZCOUNT,key,low,high",
    "ZRANK|ZREVRANK key field |WITHSCORE",
    "ZRANGE|ZRANGE|ZREVRANGE key index index ||REV |WITHSCORES |||||LIMIT,count,index",
    f"ZRANGE key low,high,BYSCORE|high,low,BYSCORE,REV|high,low,REV,BYSCORE {LIMIT} |WITHSCORES",
    f"ZRANGEBYSCORE,key,low,high|ZREVRANGEBYSCORE,key,high,low |WITHSCORES {LIMIT} |||||||REV|BYSCORE",
    "ZREMRANGEBYRANK,key,index,index|ZREMRANGEBYSCORE,key,low,high",
    "ZPOPMIN|ZPOPMAX key |count",
    "ZMPOP 1,key|2,key,peer|3,peer,key,peer MIN|MAX |COUNT,count",
    "ZRANDMEMBER key all |WITHSCORES",
    "ZSCAN key 0 |MATCH,pattern |COUNT,100 |NOSCORES",
    "ZRANGESTORE peer key index,index|low,high,BYSCORE|high,low,BYSCORE,REV ||||LIMIT,count,index|REV|WITHSCORES",
    # A sum of three scores would depend on their order.
    "ZUNION|ZINTER 2 key peer |WEIGHTS,weight,weight ||AGGREGATE,SUM|AGGREGATE,MIN|AGGREGATE,MAX |WITHSCORES",
    "ZUNION|ZINTER 1,key|3,key,peer,peer AGGREGATE MIN|MAX |||WEIGHTS,2 |WITHSCORES",
    "ZUNIONSTORE|ZINTERSTORE peer 2 key peer |WEIGHTS,weight,weight ||AGGREGATE,MIN|AGGREGATE,MAX|WITHSCORES",
    "ZDIFF|ZDIFFSTORE,peer 1,key|2,key,peer|3,key,peer,peer ||||WITHSCORES|WITHSCORES|WEIGHTS,1",
    "ZINTERCARD 1,key|2,key,peer|3,key,peer,peer |LIMIT,count",
]
# A lexical range is defined only among equal scores, so no other command gives this key a score.
LEXICAL = [
    "ZADD key 0 field 0 field |0,field,0,field",
    "ZADD key 0 field 0 field |0,field,0,field",
    "ZLEXCOUNT|ZLEXCOUNT|ZREMRANGEBYLEX key first last",
    f"ZRANGEBYLEX,key,first,last|ZREVRANGEBYLEX,key,last,first {LIMIT} |||||WITHSCORES",
    f"ZRANGE|ZRANGE|ZRANGESTORE,other key first,last,BYLEX|last,first,BYLEX,REV {LIMIT} |||||WITHSCORES|BYSCORE",
]
ANY_TYPE = [
    "TYPE|TTL|PTTL|EXPIRETIME|PEXPIRETIME|PERSIST|DEL|EXISTS key",
    "EXPIRE,key,seconds|PEXPIRE,key,ms|EXPIREAT,key,at|PEXPIREAT,key,at_ms ||NX|XX|GT|LT ||||XX|GT",
]
SEVERAL_KEYS = [
    "DEL|UNLINK|EXISTS|TOUCH|MGET key other |other",
    "MSET|MSETNX key value |peer,value|peer,value,other,value",
    f"MSETEX 1,key,value|2,key,value,peer,value|3,key,value,peer,value,other,value |NX|XX |KEEPTTL|{EXPIRY}",
    "RENAME|RENAMENX key peer ||||||||junk",
    "COPY key peer |||REPLACE|REPLACE|REPLACE|REPLACE,REPLACE|junk",
    "PING|PING,value|ECHO,value|NOSUCH,1|GET|RENAME,key|COPY,key",
]
# The first form of a collection fills it.
KINDS = [STRINGS] * 4 + [HASHES] * 2 + [SETS] * 3 + [LISTS] * 2 + [SORTED_SETS] * 3 + [LEXICAL]
ONLY_KEYS = {"DEL", "EXISTS", "SUNION", "SINTER", "SDIFF", "SUNIONSTORE", "SINTERSTORE", "SDIFFSTORE"}
BY_CHANCE = {"SPOP", "SRANDMEMBER", "HRANDFIELD", "ZRANDMEMBER", "HSCAN", "SSCAN", "ZSCAN"}

# These take a command as their arguments. The first two return its reply.
CALL, PCALL = (f"return redis.{name}(unpack(ARGV))" for name in ("call", "pcall"))
WRAPPERS = [
    *[CALL, PCALL] * 2,
    "local r = redis.pcall(unpack(ARGV)) return {type(r), type(r) == 'table' and {r.ok or #r, r.err ~= nil}}",
    "local ok, r = pcall(redis.call, unpack(ARGV)) return {ok, type(r)}",
]
# These take two keys and a value. The key `made` is not declared.
MADE = "local made = KEYS[1]:match('^.*:') .. 'made' "
SCRIPTS = [
    "local n = redis.call('incr', KEYS[1]) if n == 1 then redis.call('pexpireat', KEYS[1], 8e12) end return n",
    "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0",
    "return {redis.call('type', KEYS[2]), redis.call('exists', KEYS[2]), redis.pcall('strlen', KEYS[2])}",
    "redis.call('append', KEYS[1], ARGV[1])\nreturn redis.call('incr', KEYS[2])",
    "redis.pcall('rpush', KEYS[1], ARGV[1], 1.5) redis.pcall('sadd', KEYS[2], 'a') error('after two writes')",
    "local a, b = unpack(redis.call('mget', unpack(KEYS))) return redis.call('mset', KEYS[1], b, KEYS[2], a)",
    "local moved = redis.pcall('lpop', KEYS[1]) return {moved, redis.pcall('rpush', KEYS[2], moved)}",
    "local top = redis.call('zpopmax', KEYS[1]) return redis.call('zadd', KEYS[2], (top[2] or 1) / 3, top[1] or 'a')",
    # Valkey gives an error table a field for its own statistics.
    "local a, b = redis.pcall('zrange', KEYS[1], 0, -1, 'withscores'), redis.pcall('lindex', KEYS[2], 0) "
    "return cjson.encode({a.err or a, type(b) == 'table' and b.err or b})",
    MADE + "return {redis.pcall('append', made, ARGV[1]), redis.call('type', made)}",
    MADE + "return {redis.call('copy', KEYS[1], made, 'replace'), redis.call('type', made)}",
    MADE + "redis.call('rename', KEYS[1], made) redis.pcall('rename', KEYS[2], KEYS[1]) "
    "return redis.call('rename', made, KEYS[2])",
]
LOADS = [["SCRIPT", "LOAD", script] for script in WRAPPERS + SCRIPTS]


def sha1(script):
    return hashlib.sha1(script.encode()).hexdigest()


def unwrapped(command):
    """The command whose reply a script returns, or else the command itself."""
    is_wrapped = command[0].startswith("EVAL") and command[1] in (CALL, PCALL, sha1(CALL), sha1(PCALL))
    return command[3 + command[2] :] if is_wrapped else command


class Commands:
    """One pipeline, on keys of its own. It needs the scripts of `LOADS`."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.kinds = {f"{seed}:{number}": kind for number, kind in enumerate(KINDS)}
        self.keys = [*self.kinds, f"{seed}:made"]
        self.others = [key for key, kind in self.kinds.items() if kind is not LEXICAL]
        # GT and LT on two equal times to live would compare the moments of their commands.
        self.hours = self.random.sample(range(1, 10_000), 2000)

    def word(self, name, key):
        choice = self.random.choice
        if name in ("seconds", "ms"):
            return self.hours.pop() * (3600 if name == "seconds" else 3_600_000)
        if name in ("at", "at_ms"):
            seconds = choice([1, 5 * 10**9, 6 * 10**9, 7 * 10**9])
            return seconds if name == "at" else seconds * 1000 + choice([0, 499, 500])
        if name == "peer":
            peers = [other for other in self.others if self.kinds[other] is self.kinds[key]]
            return choice(peers if self.random.random() < 0.93 else self.others)
        return choice({"key": [key], "other": self.others}.get(name) or WORDS.get(name, [name]))

    def expand(self, forms, key):
        parts = [self.random.choice(part.split("|")) for part in self.random.choice(forms).split()]
        return [self.word(name, key) for part in parts if part for name in part.split(",")]

    def on_key(self, key):
        own = self.kinds[key]
        foreign = STRINGS if own is LEXICAL else STRINGS + HASHES + SETS + LISTS + SORTED_SETS
        words = self.expand(self.random.choices([own, ANY_TYPE, foreign], [32, 6, 1])[0], key)
        is_kept = words[0] in ONLY_KEYS or (own is LEXICAL and words[0] == "ZADD")
        return self.spoil(words) if self.random.random() < 0.15 and not is_kept else words

    def spoil(self, words):
        at, junk = self.random.randint(2, len(words)), self.random.choice(JUNK)
        if words[0] in BY_CHANCE and at == 2:
            return [*words[:2], "junk"]
        # Junk would be a key that other pipelines share, so the number of keys is spoiled instead.
        if at < len(words) and words[at] in self.keys:
            return self.random.choice([words[:at], [junk if word in (2, 3) else word for word in words]])
        # Valkey 9.1.0 takes any word for FIELDS, and 9.1.2 does not.
        at += words[0] == "HGETDEL" and at == 2
        return self.random.choice([words[:at], [*words[:at], junk, *words[at + 1 :]], [*words, junk]])

    def evaluate(self, script, keys, arguments):
        name = self.random.choice(["EVAL", "EVALSHA"] * 4 + ["EVAL_RO", "EVALSHA_RO"])
        return [name, sha1(script) if "SHA" in name else script, len(keys), *keys, *arguments]

    def wrap(self, words):
        """A few scripts declare no key, or one that they leave alone."""
        keys = [word for word in words if word in self.keys]
        keys = self.random.choices([keys, [], [self.random.choice(self.keys), *keys]], [8, 1, 1])[0]
        return self.evaluate(self.random.choice(WRAPPERS), keys, words)

    def command(self, key):
        is_several = key in self.others and self.random.random() < 0.06
        words = self.expand(SEVERAL_KEYS, key) if is_several else self.on_key(key)
        return self.wrap(words) if self.random.random() < 0.15 else words

    def on_any_key(self):
        if self.random.random() < 0.03:
            *keys, value = self.expand(["key peer value"], self.random.choice(self.others))
            return self.evaluate(self.random.choice(SCRIPTS), keys, [value])
        return self.command(self.random.choice([*self.kinds]))

    def transaction(self):
        choice = self.random.choice
        keys, count = self.random.choices([*self.kinds], k=choice([1, 1, 2, 3])), self.random.randrange(6)
        body = [self.command(choice(keys)) if self.random.random() < 0.5 else self.on_any_key() for _ in range(count)]
        transaction = [["MULTI"], *body, [choice(["EXEC"] * 7 + ["DISCARD"])]]
        if self.random.random() < 0.5:
            return transaction
        watches = choice([[["WATCH", *keys]], [["WATCH", key] for key in keys]])
        change = self.command(choice(keys))
        return [*watches, *choice([[], [change], [change], [change, ["UNWATCH"]]]), *transaction]

    def refill(self):
        """Otherwise most collections would soon be empty, or have become strings."""
        key = self.random.choice([key for key, kind in self.kinds.items() if kind is not STRINGS])
        return [["DEL", key], *(self.expand(self.kinds[key][:1], key) for _ in range(2))]

    def pipeline(self, count):
        commands, draws = [], [lambda: [self.on_any_key()], self.transaction, self.refill]
        while len(commands) < count:
            commands += self.random.choices(draws, [90, 3, 7])[0]()
        return commands

    def reads(self):
        forms = ["TYPE", "GET", "HGETALL", "SMEMBERS", "LRANGE 0 -1", "ZRANGE 0 -1 WITHSCORES", "PEXPIRETIME"]
        return [[name, key, *rest] for key in self.keys for name, *rest in map(str.split, forms)]
