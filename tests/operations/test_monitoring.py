"""Metrics, alert rules and the dashboard, against real nodes and a real Prometheus."""

import json
import re
import shutil
import subprocess
import urllib.parse
import urllib.request

import pytest

from documents import MONITORING, OPERATIONS, ROOT, read, sections
from machines import PATIENCE, PROMETHEUS, eventually

CURL = "curl -fsS --cacert ca/ca.crt --cert prometheus/client.crt --key prometheus/client.key"
DASHBOARD = "deploy/grafana/dashboard.json"
VARIABLES = {"$job": "cartwheel", "$node": ".*", "$__rate_interval": "5m"}


def needs(tool):
    return pytest.mark.skipif(not shutil.which(tool), reason=f"{tool} is not installed")


@pytest.fixture(scope="module")
def monitored(cluster):
    cluster.follow(OPERATIONS, "monitoring")
    for node in (1, 2, 3):
        eventually(lambda node=node: cluster.run(f"{CURL} https://db-{node}:7402/metrics"))
    return cluster


@pytest.fixture(scope="module")
def metrics(monitored):
    return monitored.run(f"{CURL} https://db-1:7402/metrics")


@pytest.fixture(scope="module")
def prometheus(monitored):
    """The address of a Prometheus with our configuration, which scrapes more often."""
    folder = monitored.root / "machines/monitor/etc/prometheus"
    config = monitored.localized(read("deploy/prometheus/prometheus.yml"))
    (folder / "prometheus.yml").write_text(config.replace("15s", "1s"))
    shutil.copy(ROOT / "deploy/prometheus/alerts.yml", folder)
    address = f"{monitored.host(9)}:{PROMETHEUS}"
    flags = ["--config.file=prometheus.yml", "--storage.tsdb.path=data", f"--web.listen-address={address}"]
    with subprocess.Popen(["prometheus", *flags], cwd=folder) as process:
        yield address
        process.kill()


def ask(address, path, **parameters):
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with direct.open(f"http://{address}/api/v1/{path}?{urllib.parse.urlencode(parameters)}", timeout=PATIENCE) as reply:
        return json.load(reply)["data"]


def numbers(address, query):
    for name, value in VARIABLES.items():
        query = query.replace(name, value)
    values = [series["value"][1] for series in ask(address, "query", query=query)["result"]]
    return [float(value) for value in values if value != "NaN"]


def labels_by_metric(text):
    """The labels of each metric that has a series, without `node` and `le`."""
    histograms = re.findall(r"^# TYPE (\w+) histogram", text, re.M)
    found = {}
    for name, labels in re.findall(r"^(cartwheel_\w+)\{(.*)\}", text, re.M):
        stem = name.rsplit("_", 1)[0]
        found[stem if stem in histograms else name] = set(re.findall(r'(\w+)="', labels)) - {"node", "le"}
    return found


def test_the_probes_answer(monitored):
    assert '"verdict"' in eventually(lambda: monitored.follow(MONITORING, "probes"))
    for path, login in re.findall(r"^\| `(/\S+)` \| ([^|]+) \|", sections(MONITORING)["probes"], re.M):
        eventually(lambda path=path: monitored.run(f"{CURL} https://db-2:7402{path}"))
        anonymous = monitored.attempt(f"curl -fsS --cacert ca/ca.crt https://db-2:7402{path}")
        assert (anonymous.returncode == 0) == (login == "none"), path


def test_the_documented_metrics_and_labels_are_those_of_a_node(metrics):
    rows = re.findall(r"^\| `(cartwheel_\w+)` \|([^|]*)\|", read(MONITORING), re.M)
    # These nodes have no extension; tests/process/asked_extension.rs checks this series.
    of_extensions = {"cartwheel_extension_lag_seconds": {"extension"}}
    assert {name: set(re.findall(r"\w+", labels)) for name, labels in rows} == labels_by_metric(metrics) | of_extensions


@pytest.mark.parametrize("path", ["deploy/prometheus/alerts.yml", DASHBOARD, MONITORING, OPERATIONS])
def test_each_metric_that_a_file_names_exists(metrics, path):
    known = set(re.findall(r"^(?:# TYPE )?(cartwheel_\w+)", metrics, re.M))
    named = set(re.findall(r"\bcartwheel_\w+", read(path)))
    assert named and named - known == set()


def test_each_label_value_that_an_alert_selects_exists(metrics):
    for metric, selector in re.findall(r"(cartwheel_\w+)\{(.*?)\}", read("deploy/prometheus/alerts.yml")):
        for label, values in re.findall(r'(\w+)[!=~]+"(.*?)"', selector):
            for value in values.split("|"):
                assert re.search(rf'^{metric}\{{.*{label}="{value}"', metrics, re.M), (metric, label, value)


@needs("promtool")
def test_promtool_accepts_the_metrics(metrics):
    subprocess.run(["promtool", "check", "metrics"], input=metrics, text=True, check=True)


@needs("prometheus")
def test_each_query_of_the_dashboard_returns_data(monitored, prometheus):
    panels = json.loads(read(DASHBOARD))["panels"]
    queries = [target["expr"] for panel in panels for target in panel.get("targets", [])]
    assert queries
    eventually(lambda: monitored.run("cartwheel backup create ./backups"))

    def check():
        # A percentile needs requests between two scrapes.
        monitored.run("cartwheel put default seen yes; cartwheel get default seen; cartwheel delete default seen")
        assert numbers(prometheus, "sum(up)") == [3]
        assert [query for query in queries if not numbers(prometheus, query)] == []

    eventually(check)


@needs("prometheus")
def test_a_healthy_cluster_raises_no_alert_and_a_dead_node_does(monitored, prometheus):
    def assert_alerts(expected):
        rules = [rule for group in ask(prometheus, "rules", type="alert")["groups"] for rule in group["rules"]]
        assert {rule["health"] for rule in rules} == {"ok"}
        # A slow machine can raise these.
        slow = {"CartwheelSlowRequests", "CartwheelRequestsFailing"}
        assert {rule["name"] for rule in rules if rule["alerts"]} - slow == expected

    eventually(lambda: assert_alerts(set()))
    monitored.run("ssh db-2 systemctl kill -s KILL cartwheel")
    try:
        eventually(lambda: assert_alerts({"CartwheelNodeDown"}))
    finally:
        monitored.run("ssh db-2 systemctl start cartwheel")
        monitored.await_health()
