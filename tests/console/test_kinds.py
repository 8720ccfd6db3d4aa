"""Maps, Redis collections and partitioned buckets."""

import socket

from browsing import PASSWORD, log_in, press, query, read_key, section
from playwright.sync_api import expect

MARKUP = "<img src=x onerror=alert(1)>"


def update_field(page, operation, name, value):
    page.get_by_label("Operation").select_option(operation)
    page.get_by_label("Field", exact=True).fill(name)
    page.get_by_label("Value or number").fill(value)
    press(page, "Apply")


def test_the_fields_of_a_map_are_set_incremented_and_removed(open_cluster, page):
    open_cluster.create_bucket("baskets", "--type=map")
    page.goto(f"{open_cluster.url()}/#keys/baskets")
    read_key(page, "ada")
    fields = section(page, "Fields")
    rows = fields.locator("tbody tr")
    expect(fields).to_contain_text("not found")

    update_field(page, "set", MARKUP, MARKUP)
    expect(rows).to_have_text([f"{MARKUP}value{MARKUP}EditRemove"])
    update_field(page, "increment", "milk", str(2**53 + 1))
    expect(rows.filter(has_text="milk")).to_have_text(f"milkcounter{2**53 + 1}Remove")
    update_field(page, "increment", "milk", "1.5")
    expect(fields.get_by_role("alert")).to_contain_text("whole number")
    update_field(page, "increment", "milk", "-2")
    expect(rows.filter(has_text="milk")).to_contain_text(str(2**53 - 1))
    press(page, f"Remove {MARKUP}")
    expect(rows.filter(has_text=MARKUP)).to_contain_text("removed")
    assert open_cluster.run("get", "baskets", "ada").strip() == f"milk\t{2**53 - 1}"


def test_only_a_user_who_may_write_is_offered_changes(cluster, page):
    cluster.create_bucket("stock", "--type=map")
    cluster.run("map", "update", "stock", "shelf", "--increment", "milk=2")
    cluster.run("user", "add", "stocker", "--role", "write", "--bucket", "stock", stdin=PASSWORD)
    fields = section(page, "Fields")
    log_in(page, f"{cluster.url()}/#keys/stock")
    read_key(page, "shelf")
    expect(fields).to_contain_text("milkcounter2")
    expect(fields.get_by_role("button")).to_have_count(0)
    press(page, "Log out")

    log_in(page, f"{cluster.url()}/#keys/stock", "stocker")
    read_key(page, "shelf")
    update_field(page, "increment", "milk", "1")
    expect(fields).to_contain_text("milkcounter3")


def test_redis_collections_are_decoded(open_cluster, page):
    open_cluster.create_bucket("cache", "--linearizable", "--redis-database=0")
    shown = {
        "HSET hash name ada": '{ "name": "ada" }',
        "RPUSH list b a": '[ "b", "a" ]',
        "SADD set a": '[ "a" ]',
        # JavaScript would put these members in the order of their names.
        "ZADD zset 2.5 7 1 30 inf 1": '{ "30": 1, "7": 2.5, "1": "inf" }',
        "SET text plain": "plain",
        "SET null null": "null",
    }
    host, _, port = open_cluster.endpoints[0].rpartition(":")
    page.goto(f"{open_cluster.url()}/#keys/cache")
    with socket.create_connection((host, int(port) + 3), timeout=60) as redis, redis.makefile("rb") as replies:
        for command, text in shown.items():
            redis.sendall(f"{command}\r\n".encode())
            assert not replies.readline().startswith(b"-")
            read_key(page, command.split()[1])
            expect(page.locator("pre")).to_have_text(text)


def test_a_partitioned_bucket_is_queried_by_partition_key_and_prefix(open_cluster, page):
    open_cluster.create_bucket("mail", "--linearizable", "--partitioned")
    for key in ["ada/in-1", "ada/in-2", "ada/out-1", "bob/in-1"]:
        open_cluster.run("put", "mail", key, f"of {key}")
    page.goto(f"{open_cluster.url()}/#keys/mail")
    page.get_by_label("Sort key prefix").fill("in-")
    query(page, "ada")
    expect(section(page, "Query").locator("tbody tr")).to_have_text(["ada/in-1of ada/in-1", "ada/in-2of ada/in-2"])
    page.get_by_role("combobox", name="Bucket").select_option("default")
    expect(section(page, "Query")).to_be_hidden()


def test_the_list_of_buckets_names_each_kind(open_cluster, page):
    options = {
        "siblings": [],
        "lww": ["--conflict=lww"],
        "linearizable": ["--linearizable"],
        "redis": ["--linearizable", "--redis-database=9"],
    } | {kind: [f"--type={kind}"] for kind in ["set", "counter", "map"]}
    page.goto(f"{open_cluster.url()}/#buckets")
    for number, flags in enumerate(options.values()):
        open_cluster.create_bucket(f"kind-{number}", *flags)
    for number, kind in enumerate(options):
        expect(section(page, "Buckets")).to_contain_text(f"kind-{number}{kind}")


def test_an_extension_is_shown_with_its_lag(open_cluster, page):
    def with_extensions(route):
        members = route.fetch().json()
        members[0]["reply"]["extensions"] = [
            {"name": "tally", "restarts": 0, "state": {"Shown": []}, "lag_ms": 65_000},
            {"name": "counter", "restarts": 0, "state": "Silent"},
        ]
        route.fulfill(json=members)

    page.route("**/api/v1/status", with_extensions)
    page.goto(f"{open_cluster.url()}/#nodes")
    expect(section(page, "node-1")).to_contain_text("Extension tallylag 1 min 5 s runningExtension countersilent")
    page.unroute_all(behavior="ignoreErrors")
