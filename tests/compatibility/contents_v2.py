"""What the fixtures have from cluster version 2 on, apart from their table."""

import hashlib

from contents import FAR

BUCKETS = {
    "gifts": {"partitioned": True},
    "accounts": {"partitioned": True, "linearizable": True},
}
SCRIPT = b"return redis.call('GET', KEYS[1]) .. ARGV[1]"
SCRIPT_SHA = hashlib.sha1(SCRIPT).hexdigest()


def buckets(client):
    """Creates the buckets, and fails if one exists with another policy."""
    return [client.create_bucket(name, **options) for name, options in BUCKETS.items()]


def transfer(client, amount):
    accounts = client.bucket("accounts")
    actions = [accounts.item("ada/balance").add(-amount, bound=0), accounts.item("bob/balance").add(amount)]
    return [result.total for result in client.transact(actions)]


def write(client, redis):
    gifts, accounts = buckets(client)
    for key, value in {"ada/3": b"kite", "ada/1": b"ball", "adam/1": b"book"}.items():
        gifts.put(key, value)
    accounts.put("ada/deleted", b"gone")
    actions = [
        accounts.item("ada/balance").put(b"100", if_absent=True),
        accounts.item("ada/deleted").delete(),
        client.bucket("bookings").item("receipt").put(b"paid", expires_at=FAR),
    ]
    client.transact(actions, request_id="opening")
    assert redis.pipeline("RPUSH list b c b", "ZADD ranks 1.5 ada -inf bob 7 removed") == [3, 3]
    assert redis(["SCRIPT", "LOAD", SCRIPT]) == SCRIPT_SHA.encode()


def write_more(client, redis):
    """The writes after a restart, which stay in the write-ahead log."""
    client.bucket("gifts").put("ada/2", b"drum")
    assert transfer(client, 30) == [70, 30]
    assert redis.pipeline("MULTI", "LPUSH list a", "ZREM ranks removed", "EXEC")[-1] == [4, 1]


def query(bucket, partition_key):
    return [(item.sort_key, item.object.value()) for item in bucket.query(partition_key)]


def check(client, redis):
    gifts, accounts = buckets(client)
    assert query(gifts, "ada") == [(b"1", b"ball"), (b"2", b"drum"), (b"3", b"kite")]
    assert gifts.get("adam/1").values == [b"book"]
    assert query(accounts, "ada") == [(b"balance", b"70")]
    balance, receipt = client.snapshot([accounts.item("bob/balance"), client.bucket("bookings").item("receipt")])
    assert (balance.value(), receipt.value(), receipt.siblings[0].expires_at) == (b"30", b"paid", FAR)
    assert redis("LRANGE list 0 -1") == [b"a", b"b", b"c", b"b"]
    assert redis("ZRANGE ranks 0 -1 WITHSCORES") == [b"bob", b"-inf", b"ada", b"1.5"]

    # The old records take new writes.
    assert transfer(client, 5) == [65, 35]
    assert redis.pipeline("RPUSH list d", "ZINCRBY ranks 1 ada") == [5, b"2.5"]


def check_script(redis):
    assert redis(f"EVALSHA {SCRIPT_SHA} 1 string ure") == b"texture"
