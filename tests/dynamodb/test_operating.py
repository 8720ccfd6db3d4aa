"""A table as a bucket: the commands, limits and metrics of an operator."""

import base64
import gzip
import hashlib
import json
import re
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest
from cartwheel_client.testing import LocalCluster

from sdk import ONE_ATTEMPT, by_id, connect, create_table, error_of, get, item, put, query_index, refused, scan, url_of
from wire import eventually

ITEMS = [item(number, color="red", total=number) for number in range(6)]


def lines_of(items):
    return "".join(json.dumps({"Item": one}) + "\n" for one in items)


def test_an_import_brings_back_what_was_exported_before_a_truncation(run, client, table, tmp_path):
    file = tmp_path / "orders.json"
    binary = item("é/\n", color="red") | {"raw": {"B": b"\0\xff"}}
    put(client, table, *ITEMS, binary)
    run("export", table, file)
    exported = by_id(json.loads(line)["Item"] for line in file.read_bytes().splitlines())
    assert exported == [*ITEMS, binary | {"raw": {"B": "AP8="}}]

    run("bucket", "truncate", table, "--yes")
    assert scan(client, table) == query_index(client, table, "red") == []
    put(client, table, item(0, color="blue"))
    assert query_index(client, table, "blue") == [item(0, color="blue")]

    run("import", table, file)
    assert scan(client, table) == [*ITEMS, binary]
    assert query_index(client, table, "blue") == []
    eventually(lambda: query_index(client, table, "red") == [*ITEMS, binary])


def test_an_export_to_a_gz_file_is_compressed_and_can_be_imported(run, client, table, tmp_path):
    file = tmp_path / "orders.json.gz"
    put(client, table, *ITEMS)
    run("export", table, file)
    assert by_id(json.loads(line)["Item"] for line in gzip.decompress(file.read_bytes()).splitlines()) == ITEMS
    run("bucket", "truncate", table, "--yes")
    run("import", table, file)
    assert scan(client, table) == ITEMS


def test_an_uncompressed_gz_file_of_an_earlier_release_can_be_imported(run, client, table, tmp_path):
    file = tmp_path / "orders.json.gz"
    file.write_text(lines_of(ITEMS))
    run("import", table, file)
    assert scan(client, table) == ITEMS


def write_export_of_aws(directory, **last_entry):
    """The format of "DynamoDB table export output format" in the developer guide. Returns the last data file."""
    prefix = "shop/AWSDynamoDB/01767312000000-1a2b3c4d"
    (directory / "data").mkdir()
    entries = []
    for name, items in (("first", ITEMS[:2]), ("empty", []), ("last", ITEMS[2:])):
        file = directory / f"data/{name}.json.gz"
        file.write_bytes(gzip.compress(lines_of(items).encode()))
        checksum = base64.b64encode(hashlib.md5(file.read_bytes()).digest()).decode()
        key = f"{prefix}/data/{file.name}"
        entries.append({"itemCount": len(items), "md5Checksum": checksum, "etag": "0-1", "dataFileS3Key": key})
    entries[-1] |= last_entry
    summary = {
        "version": "2020-06-30",
        "s3Prefix": "shop",
        "s3SseKmsKeyId": None,
        "manifestFilesS3Key": f"{prefix}/manifest-files.json",
        "itemCount": sum(entry["itemCount"] for entry in entries),
        "outputFormat": "DYNAMODB_JSON",
    }
    (directory / "manifest-summary.json").write_text(json.dumps(summary))
    (directory / "manifest-files.json").write_text("".join(json.dumps(entry) + "\n" for entry in entries))
    (directory / "_started").touch()
    return file


def test_an_import_reads_a_directory_in_the_layout_of_an_export_of_aws(run, client, table, tmp_path):
    write_export_of_aws(tmp_path)
    run("import", table, tmp_path)
    assert scan(client, table) == ITEMS
    eventually(lambda: query_index(client, table, "red") == ITEMS)


def test_an_import_reads_a_directory_without_manifests(run, client, table, tmp_path):
    write_export_of_aws(tmp_path)
    for manifest in tmp_path.glob("manifest-*"):
        manifest.unlink()
    run("import", table, tmp_path)
    assert scan(client, table) == ITEMS


@pytest.mark.parametrize("name", ["last.json.gz", "empty.json.gz", "manifest-files.json"])
def test_the_import_of_an_export_that_lacks_a_file_names_it_and_writes_nothing(run, client, table, tmp_path, name):
    write_export_of_aws(tmp_path)
    next(tmp_path.rglob(name)).unlink()
    with pytest.raises(RuntimeError, match=name):
        run("import", table, tmp_path)
    assert scan(client, table) == []


def test_the_import_of_an_export_with_a_wrong_checksum_names_the_file_and_writes_nothing(run, client, table, tmp_path):
    file = write_export_of_aws(tmp_path)
    file.write_bytes(gzip.compress(lines_of(ITEMS[2:]).replace("red", "tan").encode()))
    with pytest.raises(RuntimeError, match=file.name):
        run("import", table, tmp_path)
    assert scan(client, table) == []


def test_the_import_of_an_export_in_the_format_ion_is_refused(run, table, tmp_path):
    write_export_of_aws(tmp_path)
    for file in list(tmp_path.rglob("*.json.gz")):
        file.rename(file.with_name(file.name.replace(".json.", ".ion.")))
    manifest = tmp_path / "manifest-files.json"
    manifest.write_text(manifest.read_text().replace(".json.gz", ".ion.gz"))
    with pytest.raises(RuntimeError, match=r"DynamoDB\s+JSON"):
        run("import", table, tmp_path)


@pytest.mark.parametrize("count", [3, 5])
def test_the_import_of_an_export_with_a_wrong_item_count_names_the_file(run, table, tmp_path, count):
    file = write_export_of_aws(tmp_path, itemCount=count)
    with pytest.raises(RuntimeError, match=file.name):
        run("import", table, tmp_path)


def test_an_import_names_each_bad_line_and_takes_the_others(run, client, table, tmp_path):
    file = tmp_path / "orders.json"
    bad = [{}, {"id": {"N": "1"}}, item(""), item("b", text="x" * 410_000), item("c") | {"n": {"N": "x"}}]
    file.write_text(lines_of(ITEMS[:1]) + "no JSON\n" + lines_of(bad + ITEMS[1:]))
    with pytest.raises(RuntimeError, match="exited with 3") as raised:
        run("import", table, file)
    assert sorted(re.findall(r"failed line (\d+)", str(raised.value))) == list("234567")
    assert scan(client, table) == ITEMS


def test_an_imported_item_with_an_index_key_of_another_type_is_not_in_the_index(cluster, client, table):
    items = [item("a", color=7), item("b", color="7")]
    cluster.run("import", table, "-", f"--endpoint={cluster.endpoints[0]}", "--timeout=30s", stdin=lines_of(items))
    assert scan(client, table) == items
    assert eventually(lambda: scan(client, table, IndexName="by-color")) == items[1:]


def test_deletion_protection_also_holds_against_the_command_line(run, client):
    table = create_table(client, DeletionProtectionEnabled=True)
    put(client, table, *ITEMS)
    with refused("ValidationException", "protect"):
        client.delete_table(TableName=table)
    for command in ("truncate", "delete"):
        with pytest.raises(RuntimeError, match=r"deletion\s+protection"):
            run("bucket", command, table, "--yes")
    assert query_index(client, table, "red") == ITEMS

    client.update_table(TableName=table, DeletionProtectionEnabled=False)
    run("bucket", "delete", table, "--yes")
    with refused("ResourceNotFoundException"):
        get(client, table, 0)
    eventually(lambda: table not in run("bucket", "list", "-o", "json"))


def check_a_batch_fails_only_if_it_has_written_nothing(client, full):
    other = create_table(client)
    puts = [{"PutRequest": {"Item": item("new")}}]
    with refused("LimitExceededException", "quota"):
        client.batch_write_item(RequestItems={full: puts})
    assert client.batch_write_item(RequestItems={full: puts, other: puts})["UnprocessedItems"] == {full: puts}
    assert get(client, other, "new") == item("new")
    client.delete_table(TableName=other)


def test_a_table_over_its_quota_refuses_new_items_and_serves_reads_and_deletes(run, cluster, table):
    client = connect(url_of(cluster), config=ONE_ATTEMPT)
    put(client, table, item("small"), *[item(number, text="x" * 2000) for number in range(10)])
    run("bucket", "update", table, "--quota=1kB")

    # Each node learns the size at a time of its own, so all requests are for one key, which has one proposer.
    def create():
        client.delete_item(TableName=table, Key=item("new"))
        put(client, table, item("new"))

    error = eventually(lambda: error_of(create))
    assert error == "LimitExceededException"
    with refused("LimitExceededException", "quota"):
        client.transact_write_items(TransactItems=[{"Put": {"TableName": table, "Item": item("new")}}])
    check_a_batch_fails_only_if_it_has_written_nothing(client, table)
    assert get(client, table, "new") is None
    assert client.delete_item(TableName=table, Key=item("small"), ReturnValues="ALL_OLD")["Attributes"] == item("small")
    run("bucket", "update", table, "--quota=none")
    eventually(lambda: error_of(lambda: put(client, table, item("new"))) is None)


def test_a_put_over_the_rate_limit_is_throttled_and_has_no_effect(run, cluster, table):
    client = connect(url_of(cluster), config=ONE_ATTEMPT)
    run("bucket", "update", table, "--rate-limit=2")
    items = [item(number, color="red") for number in range(30)]
    with ThreadPoolExecutor(10) as threads:
        errors = list(threads.map(lambda one: error_of(lambda: put(client, table, one)), items))
    assert set(errors) == {None, "ThrottlingException"}
    run("bucket", "update", table, "--rate-limit=none")
    stored = by_id(one for one, error in zip(items, errors, strict=True) if error is None)
    assert scan(client, table) == query_index(client, table, "red") == stored


def test_a_watch_prints_the_items_and_then_their_changes(run, client, table, tmp_path):
    def changes():
        lines = run("watch", table, "--once", f"--cursor-file={tmp_path / 'cursor'}").splitlines()
        return [line.split("\t") for line in lines]

    put(client, table, ITEMS[0])
    kind, key, value = eventually(changes)[0]
    assert (kind, json.loads(value)) == ("put", {"id": "0", "color": "red", "total": 0})
    client.delete_item(TableName=table, Key=item(0))
    eventually(lambda: ["delete", key] in changes())


def test_a_native_put_stores_only_a_valid_item_under_its_own_key(run, client, table):
    put(client, table, ITEMS[0])
    [key] = eventually(lambda: run("list", table).splitlines())
    for value in ("milk", json.dumps(ITEMS[1])):
        with pytest.raises(RuntimeError, match=r"exited with [23]: .*item"):
            run("put", table, key, value)
    assert scan(client, table) == [ITEMS[0]]
    run("put", table, key, json.dumps(item(0, color="blue")))
    eventually(lambda: query_index(client, table, "blue") == [item(0, color="blue")])
    run("delete", table, key)
    assert get(client, table, 0) is None


def test_the_metrics_count_requests_by_operation_and_error(cluster, table):
    def metric(pattern):
        with urllib.request.urlopen(f"{cluster.http_urls[0]}/metrics", timeout=60) as reply:
            text = reply.read().decode()
        return [float(value) for value in re.findall(rf"\ncartwheel_dynamodb_{pattern}}} (.+)", text)]

    def gets(error):
        return sum(metric(f'requests_total.*operation="GetItem",error="{error}"'))

    client = connect(url_of(cluster), config=ONE_ATTEMPT)
    expected = (gets("none") + 3, gets("ResourceNotFoundException") + 1)
    for key in "abc":
        get(client, table, key)
    with refused("ResourceNotFoundException"):
        get(client, "missing", "a")
    eventually(lambda: (gets("none"), gets("ResourceNotFoundException")) == expected)
    assert len(metric("index_lag_seconds.*")) == 1


def set_time_to_live(client, table, enabled):
    specification = {"Enabled": enabled, "AttributeName": "expires"}
    client.update_time_to_live(TableName=table, TimeToLiveSpecification=specification)


def test_a_time_to_live_applies_to_the_items_that_exist(client, table):
    now = int(time.time())
    # DynamoDB ignores a time that is no number, or over five years ago.
    kept = [item(key, color="red", expires=when) for key, when in enumerate((now + 3600, str(now), 1))]
    put(client, table, *kept, *[item(when, color="red", expires=when) for when in (now - 60, now + 2)])
    assert len(scan(client, table)) == 5
    set_time_to_live(client, table, enabled=True)
    eventually(lambda: scan(client, table) == kept)
    assert query_index(client, table, "red") == kept


@pytest.mark.parametrize("delay_comes_first", [True, False])
def test_an_expired_item_stays_for_the_delay_of_its_table(run, client, table, delay_comes_first):
    steps = [lambda: run("bucket", "update", table, "--ttl-delay=1h"), lambda: set_time_to_live(client, table, True)]
    for step in steps if delay_comes_first else reversed(steps):
        step()
    now = int(time.time())
    late, kept = item("late", color="red", expires=now - 600), item("kept", color="red", expires=now + 3600)
    # The other owners hear of the delay a little later.
    eventually(lambda: put(client, table, late) or get(client, table, "late"))
    put(client, table, kept, item("gone", color="red", expires=now - 7200))
    eventually(lambda: scan(client, table) == [kept, late])
    assert query_index(client, table, "red") == [kept, late]
    run("bucket", "update", table, "--ttl-delay=5m")
    eventually(lambda: scan(client, table) == [kept])


def test_a_longer_delay_saves_the_items_that_are_stored(run, client, table):
    set_time_to_live(client, table, enabled=True)
    expires = int(time.time()) + 8
    put(client, table, item("a", expires=expires))
    run("bucket", "update", table, "--ttl-delay=1h")
    eventually(lambda: time.time() > expires + 3)
    assert scan(client, table) == [item("a", expires=expires)]


def test_only_a_table_has_a_delay_and_only_up_to_a_year(run, table):
    for bucket, delay, cause in (("default", "1h", "no DynamoDB table"), (table, "367d", "366 days")):
        with pytest.raises(RuntimeError, match=cause):
            run("bucket", "update", bucket, f"--ttl-delay={delay}")


def test_no_item_expires_after_the_time_to_live_is_disabled(client, table):
    set_time_to_live(client, table, enabled=True)
    expires = int(time.time()) + 10
    put(client, table, item("a", color="red", expires=expires))
    set_time_to_live(client, table, enabled=False)
    eventually(lambda: time.time() > expires + 2)
    assert scan(client, table) == query_index(client, table, "red") == [item("a", color="red", expires=expires)]


def test_a_salvage_brings_back_and_indexes_items_also_if_a_disabled_time_to_live_has_passed(tmp_path):
    with LocalCluster(tmp_path / "lost", nodes=2, settings={"listen.drain_ms": 0}) as lost:
        client = connect(url_of(lost))
        table = create_table(client, Tags=[{"Key": "team", "Value": "shop"}])
        eventually(lambda: "cursor/" in lost.run("list", "@tables"))
        set_time_to_live(client, table, enabled=True)
        expires = int(time.time()) + 12
        items = [*ITEMS, item("a", color="red", expires=expires)]
        put(client, table, *items)
        set_time_to_live(client, table, enabled=False)

    # The cluster is founded again without node 2, which is quicker than a force-removal.
    identity = (lost.directory / "cluster.toml").read_text()
    (tmp_path / "cluster.toml").write_text(identity.replace("nodes = 2", "nodes = 1"))
    with LocalCluster(tmp_path, nodes=1, settings={"listen.drain_ms": 0}) as cluster:
        client = connect(url_of(cluster))
        create_table(client, table)
        eventually(lambda: time.time() > expires + 2)
        listing = ("salvage", f"--config={lost.directory}/node-2/config.toml", "--timeout=30s")
        # Of the buckets that serve tables, only tags are a loss: no index entry, and no cursor of an indexer.
        assert re.findall(r"^@\S+\t\w*", cluster.run(*listing), re.MULTILINE) == ["@tables\ttags"]
        salvage = (*listing, table, "--write")
        # An absent item may have been deleted since.
        assert cluster.run(*salvage).count("1 missing but older, 0 written") == len(items)
        assert scan(client, table) == []
        cluster.run(*salvage, "--older", "--prefix=")
        assert scan(client, table) == items
        eventually(lambda: query_index(client, table, "red") == items)


def test_a_new_index_is_not_backfilled_while_the_job_is_paused(run, cluster, client, table):
    def paused_nodes():
        return len(re.findall(r"\bindex\W+paused\b", run("jobs", "-o", "table")))

    def status():
        indexes = client.describe_table(TableName=table)["Table"]["GlobalSecondaryIndexes"]
        return {index["IndexName"]: index["IndexStatus"] for index in indexes}["by-total"]

    index = {
        "IndexName": "by-total",
        "KeySchema": [{"AttributeName": "total", "KeyType": "HASH"}],
        "Projection": {"ProjectionType": "ALL"},
    }
    put(client, table, *ITEMS)
    try:
        run("jobs", "pause", "index")
        # Any node may be the table's indexer.
        eventually(lambda: paused_nodes() == len(cluster.endpoints))
        client.update_table(
            TableName=table,
            AttributeDefinitions=[{"AttributeName": "total", "AttributeType": "N"}],
            GlobalSecondaryIndexUpdates=[{"Create": index}],
        )
        time.sleep(3)
        assert status() == "CREATING"
        nodes = json.loads(run("jobs", "-o", "json"))
        backfills = [job for node in nodes for job in node["reply"]["jobs"] if job["kind"] == "Index" and job["total"]]
        assert backfills and all(job["done"] == 0 for job in backfills)
    finally:
        run("jobs", "resume", "index")
    eventually(lambda: status() == "ACTIVE")
    assert scan(client, table, IndexName="by-total") == ITEMS
    eventually(lambda: paused_nodes() == 0)


def test_a_name_has_up_to_255_characters(run, client):
    name = "Aa0_." * 51
    with refused("ValidationException", "255"):
        create_table(client, name + "a")
    put(client, create_table(client, name), ITEMS[0])
    client.transact_write_items(TransactItems=[{"Put": {"TableName": name, "Item": ITEMS[1]}}])
    assert query_index(client, name, "red") == ITEMS[:2]
    assert by_id(json.loads(line)["Item"] for line in run("export", name, "-").splitlines()) == ITEMS[:2]
    client.delete_table(TableName=name)


def test_a_name_in_use_says_whether_a_table_or_another_bucket_has_it(client, table):
    with refused("ResourceInUseException", f"Table already exists: {table}"):
        create_table(client, table)
    with refused("ResourceInUseException", "A bucket that is no table"):
        create_table(client, "default")


def test_partiql_is_refused_by_name(client):
    with refused("UnknownOperationException", "ExecuteStatement"):
        client.execute_statement(Statement="SELECT * FROM orders")


def test_a_table_takes_csv_plain_json_and_the_output_of_aws_and_exports_plain_objects(run, client, table, tmp_path):
    parts = tmp_path / "parts"
    parts.mkdir()
    (parts / "a.csv").write_text("id;color;zip\r\na;;007\r\n", encoding="utf-16")
    (parts / "b.json").write_text(json.dumps({"Items": [item("b", total=2)], "Count": 1}, indent=4))
    (parts / "c.jsonl.gz").write_bytes(gzip.compress(b'{"id":"c","total":3.50}'))
    (parts / "d.json").write_text(lines_of([item("d")]))
    (parts / "notes.txt").write_text("These are the orders of May.")
    with pytest.raises(RuntimeError, match=r"notes\.txt"):
        run("import", table, parts)
    assert scan(client, table) == []
    (parts / "notes.txt").unlink()
    for _ in range(2):
        run("import", table, parts, "--resume", parts / "journal")
    (tmp_path / "twice.csv").write_text("Item,id\nbolt,e\nnut,e\n")
    with pytest.raises(RuntimeError, match="line 3: an earlier one"):
        run("import", table, tmp_path / "twice.csv")
    client.delete_item(TableName=table, Key={"id": {"S": "e"}})
    run("export", table, tmp_path / "plain.json", "--plain")
    plain = sorted(map(json.loads, (tmp_path / "plain.json").read_text().splitlines()), key=lambda one: one["id"])
    assert plain == [{"id": "a", "zip": "007"}, {"id": "b", "total": 2}, {"id": "c", "total": 3.5}, {"id": "d"}]
