"""The tasks that need a history: the continuous backup, and the runbook for damaged data."""

import json
import re
import shlex
import shutil
import subprocess
import time
import urllib.request
from datetime import datetime, timezone

import pytest
from cartwheel_client.testing import LocalCluster

from chart import LEAST, needs_helm, pod_of, render
from documents import OPERATIONS, blocks, read
from machines import PATIENCE, PROGRAM, eventually


@pytest.fixture(scope="module")
def backed_up(cluster):
    """The cluster with the user and the key of its backups."""
    cluster.run(blocks(OPERATIONS, "backup-and-restore")[0])
    cluster.run("cartwheel bucket create followed --linearizable --history 1h")
    return cluster


def assert_follows(site, command, variables, target):
    """A write after the follower's backup gets into a restore."""
    source, key = f"{target} --key-file backup.key", target.rpartition("/")[2]

    def restore():
        copy = f"copy-{time.time_ns()}"
        site.run(f"cartwheel restore {source} --bucket followed --as {copy}; cartwheel get {copy} {key}")

    with subprocess.Popen(command, env=site.env | variables, cwd="/") as follower:
        try:
            eventually(lambda: site.run(f"cartwheel backup verify {source}"))
            site.run(f"cartwheel put followed {key} later")
            eventually(restore)
        finally:
            follower.kill()


def test_the_unit_follows_with_the_documented_variables(backed_up):
    (script,) = blocks(OPERATIONS, "back-up-continuously")
    *install, enable = script.splitlines()
    backed_up.run("\n".join(install))
    etc = backed_up.root / "machines/vault/etc"
    unit = read(f"deploy/systemd/{enable.split()[-1]}.service")
    file = etc / re.search(r"^EnvironmentFile=/etc/(.*)", unit, re.M)[1]
    variables = dict(line.split("=", 1) for line in file.read_text().replace("/etc/", f"{etc}/").splitlines())
    command = ["bash", "-uc", "exec " + re.search(r"^ExecStart=/usr/bin/(.*)", unit, re.M)[1]]
    assert_follows(backed_up, command, variables | {"FOLLOW_FLAGS": "--interval 1s"}, "/mnt/backups/shop")


@needs_helm
def test_the_pod_of_the_chart_follows(backed_up):
    values = {"enabled": True, "target": "/backups/pod", "claim": "a", "follow": {"enabled": True, "interval": "1s"}}
    [follower] = render(LEAST | {"backup": values}, "Deployment")
    [container] = pod_of(follower)["spec"]["containers"]
    secret = backed_up.root / "secret"
    shutil.copytree(backed_up.home / "nightly", secret)
    shutil.copy(backed_up.home / "backup.key", secret)
    variables = {each["name"]: each["value"].replace("/etc/cartwheel", str(secret)) for each in container["env"]}
    variables["CARTWHEEL_ENDPOINTS"] = backed_up.localized("db-1:7400")
    command = ["cartwheel", *(word.replace("/backups", f"{backed_up.root}/backups") for word in container["args"])]
    assert_follows(backed_up, command, variables, "/mnt/backups/pod")


@pytest.fixture
def shop(site, tmp_path, monkeypatch):
    """A site with one node without TLS, whose DynamoDB port needs no signature."""
    monkeypatch.setenv("CARTWHEEL", str(PROGRAM))
    with LocalCluster(tmp_path / "node", nodes=1) as node:
        site.env["CARTWHEEL_ENDPOINTS"] = node.endpoints[0]
        yield site


def now():
    """A time that lies clearly between the writes before and after this call."""
    time.sleep(0.3)
    text = datetime.now(timezone.utc).isoformat(timespec="milliseconds").replace("+00:00", "Z")
    time.sleep(0.3)
    return text


def write(site, values):
    for key, value in values.items():
        words = ["delete", "--", "orders", key] if value is None else ["put", "--", "orders", key, value]
        site.run(shlex.join(["cartwheel", *words]))


def follow_the_runbook(site, variables, racing):
    """Writes the values `racing` just before the repair, and returns the keys that are left to the operator."""
    names, check, repair = blocks(OPERATIONS, "a-deploy-has-damaged-data")
    assert "damaged\t" in site.run(f"{names}{variables}\n{check}")
    write(site, racing)
    return sorted(line.split("\t")[1] for line in site.run(f"{names}{variables}\n{repair}").splitlines())


def test_the_runbook_repairs_a_bucket_and_keeps_all_later_writes(shop):
    odd = "-it's $(odd)"
    shop.run("cartwheel bucket create orders --linearizable --history 1h")
    write(shop, dict.fromkeys(["twice", "deleted", "untouched", "fixed", "raced", "gone", odd], "1"))
    shop.run("cartwheel put orders expiring 1 --ttl 1h")
    eventually(lambda: shop.run("cartwheel restore --bucket orders --at 0s --as begun"))
    began = now()
    write(shop, {"twice": "NaN", "deleted": None})
    write(shop, dict.fromkeys(["twice", "added", "fixed", "raced", "gone", "expiring", odd], "NaN!"))
    ended = now()
    write(shop, {"fixed": "3", "gone": None, "later": "NaN"})

    assert follow_the_runbook(shop, f"FROM={began} UNTIL={ended}", {"raced": "4"}) == ["fixed", "gone", "raced"]
    expected = dict.fromkeys(["twice", "deleted", "untouched", "expiring", odd], "1")
    expected |= {"fixed": "3", "raced": "4", "later": "NaN"}
    keys = shop.run("cartwheel list orders").splitlines()
    assert {key: shop.run(f"cartwheel get -- orders {shlex.quote(key)}") for key in keys} == expected
    assert shop.json("get orders expiring")["expires_ms"][0] / 1000 == pytest.approx(time.time() + 3600, abs=600)


def create_table(site):
    keys = [("customer", "S", "HASH"), ("order", "N", "RANGE")]
    table = {
        "TableName": "orders",
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": [{"AttributeName": name, "AttributeType": kind} for name, kind, _ in keys],
        "KeySchema": [{"AttributeName": name, "KeyType": role} for name, _, role in keys],
    }
    host, port = site.env["CARTWHEEL_ENDPOINTS"].split(":")
    headers = {"X-Amz-Target": "DynamoDB_20120810.CreateTable", "Content-Type": "application/x-amz-json-1.0"}
    request = urllib.request.Request(f"http://{host}:{int(port) + 4}/", json.dumps(table).encode(), headers)
    urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=PATIENCE).close()


def test_the_runbook_repairs_a_table_and_keeps_the_types_of_its_items(shop):
    def item(order, total):
        # Plain JSON would turn the set into a list.
        return {"customer": {"S": "ada"}, "order": {"N": str(order)}, "total": {"N": str(total)}, "tags": {"SS": ["a"]}}

    def items(totals):
        return {f"ada/{order}": json.dumps(item(order, total)) for order, total in totals.items()}

    create_table(shop)
    shop.run("cartwheel bucket update orders --history 1h")
    eventually(lambda: shop.run("cartwheel restore --bucket orders --at 0s --as begun"))
    write(shop, items({1: 10, 2: 20, 3: 30, 4: 40}))
    began = now()
    write(shop, items({1: 0, 3: 0, 5: 0}) | {"ada/2": None})
    variables = f"FROM={began} UNTIL={now()}"

    assert follow_the_runbook(shop, variables, items({3: 31})) == ['{"customer":"ada","order":3}']
    found = [json.loads(line)["Item"] for line in shop.run("cartwheel export orders -").splitlines()]
    found.sort(key=lambda each: each["order"]["N"])
    assert found == [item(1, 10), item(2, 20), item(3, 31), item(4, 40)]
