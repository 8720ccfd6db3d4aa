"""Random commands whose results depend neither on chance nor on their exact time.

Of the differences in docs/REDIS.md, the commands avoid those under "Transactions", the limits, and hexadecimal floats.
"""

import random

MAX = 2**63 - 1
INTEGERS = [0, 1, -1, 2, 7, -30, 1000, MAX, -MAX, -MAX - 1]
FLOATS = ["0.1", "-2.5", "1e3", ".5", "3.", "1E-5", "+4", "1e30", "-1e30", "inf", "-0", "1e-20", "123456.789", 3]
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
}
EXPIRY = "EX,seconds|PX,ms|EXAT,at|PXAT,at_ms"
# A bar separates alternatives, a comma joins words, and a word in lower case is drawn at random.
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
]
ANY_TYPE = [
    "TYPE|TTL|PTTL|EXPIRETIME|PEXPIRETIME|PERSIST|DEL|EXISTS key",
    "EXPIRE,key,seconds|PEXPIRE,key,ms|EXPIREAT,key,at|PEXPIREAT,key,at_ms ||NX|XX|GT|LT ||||XX|GT",
]
SEVERAL_KEYS = [
    "DEL|UNLINK|EXISTS|TOUCH|MGET key other |other",
    "MSET key value |other,value",
    "MSETNX key value",
    f"MSETEX 1 key value |NX|XX |KEEPTTL|{EXPIRY}",
    f"MSETEX 2 key value other value |KEEPTTL|{EXPIRY}",
    "PING|PING,value|ECHO,value|NOSUCH,1|GET",
]


class Commands:
    """One pipeline, on keys of its own."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.keys = [f"{seed}:{number}" for number in range(12)]
        # GT and LT on two equal times to live would compare the moments of their commands.
        self.hours = self.random.sample(range(1, 10_000), 2000)

    def word(self, name, key):
        choice = self.random.choice
        if name in ("seconds", "ms"):
            return self.hours.pop() * (3600 if name == "seconds" else 3_600_000)
        if name in ("at", "at_ms"):
            seconds = choice([1, 5 * 10**9, 6 * 10**9, 7 * 10**9])
            return seconds if name == "at" else seconds * 1000 + choice([0, 499, 500])
        return choice({"key": [key], "other": self.keys}.get(name) or WORDS.get(name, [name]))

    def expand(self, forms, key):
        parts = [self.random.choice(part.split("|")) for part in self.random.choice(forms).split()]
        return [self.word(name, key) for part in parts if part for name in part.split(",")]

    def on_key(self, key):
        own = [STRINGS, STRINGS, HASHES, SETS][self.keys.index(key) % 4]
        forms = self.random.choices([own, ANY_TYPE, STRINGS + HASHES + SETS], [15, 4, 1])[0]
        words = self.expand(forms, key)
        return self.spoil(words) if self.random.random() < 0.15 and words[0] not in ("DEL", "EXISTS") else words

    def spoil(self, words):
        at, junk = self.random.randint(2, len(words)), self.random.choice(JUNK)
        if words[0] in ("SPOP", "SRANDMEMBER", "HRANDFIELD", "HSCAN", "SSCAN") and at == 2:
            return [*words[:2], "junk"]
        # Valkey 9.1.0 takes any word for FIELDS, and 9.1.2 does not.
        at += words[0] == "HGETDEL" and at == 2
        return self.random.choice([words[:at], [*words[:at], junk, *words[at + 1 :]], [*words, junk]])

    def on_any_key(self):
        key = self.random.choice(self.keys)
        return self.expand(SEVERAL_KEYS, key) if self.random.random() < 0.04 else self.on_key(key)

    def transaction(self):
        key, count = self.random.choice(self.keys), self.random.randrange(6)
        end = [self.random.choice(["EXEC"] * 7 + ["DISCARD"])]
        if self.random.random() < 0.5:
            return [["MULTI"], *(self.on_any_key() for _ in range(count)), end]
        between = self.random.choice([[], [self.on_key(key)], [self.on_key(key)], [self.on_key(key), ["UNWATCH"]]])
        return [["WATCH", key], *between, ["MULTI"], *(self.on_key(key) for _ in range(count)), end]

    def pipeline(self, count):
        commands = []
        while len(commands) < count:
            commands += self.transaction() if self.random.random() < 0.015 else [self.on_any_key()]
        return commands

    def reads(self):
        return [[name, key] for key in self.keys for name in ("TYPE", "GET", "HGETALL", "SMEMBERS", "PEXPIRETIME")]
