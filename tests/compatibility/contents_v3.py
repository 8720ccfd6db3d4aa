"""What the fixtures have from cluster version 3 on."""

BUCKETS = {
    "parties": {"type": "map"},
    "invoices": {"linearizable": True, "history": "366d"},
}


def buckets(client):
    """Creates the buckets, and fails if one exists with another policy."""
    return [client.create_bucket(name, **options) for name, options in BUCKETS.items()]


def write(client):
    parties, invoices = buckets(client)
    parties.map("ada").update(set={"game": b"tag", "place": b"park"}, increment={"guests": 2})
    invoices.put("1", b"open")
    client.transact([invoices.item("1").put(b"sent"), invoices.item("2").put(b"open")])


def write_more(client):
    """The writes after a restart, which stay in the write-ahead log."""
    parties, invoices = buckets(client)
    parties.map("ada").update(remove=["place"], increment={"guests": 1})
    invoices.delete("2")


def check(client):
    parties, invoices = buckets(client)
    assert parties.map("ada").get() == {"game": b"tag", "guests": 3}
    assert [invoices.get(key).values for key in "12"] == [[b"sent"], []]

    # The old records take new writes. The old changes may have expired, but their history goes on.
    assert parties.map("ada").increment("guests") == 4
    invoices.put("1", b"paid")
    changes = (change for batch in invoices.history(key="1") for change in batch.changes)
    assert next(change for change in changes if change.new.value() == b"paid").old.value() == b"sent"
