"""The chart of deploy/helm, rendered by Helm, and checked without Kubernetes."""

import json
import re
import shutil

import kubernetes_validate
import pytest
import tomllib
import yaml

from chart import KUBERNETES, LEAST, helm, needs_helm, pod_of, render, run
from documents import ROOT, read
from machines import PROGRAM

pytestmark = needs_helm

VARIABLE = {"name": "TZ", "value": "UTC"}
POD = {"extraEnv": [VARIABLE], "serviceAccountName": "shop"}
FOLLOW = {"follow": {"enabled": True}}
MOST = LEAST | {
    "nodes": [{"id": node, "zone": f"zone-{node}"} for node in (1, 3, 4)],
    "settings": {"repair": {"hint_bytes_max": 1 << 31}, "listen": {"drain_ms": 9000}, "memory": {"budget": "60%"}},
    "storage": {"className": "ssd"},
    "redis": {"enabled": True},
    "dynamodb": {"enabled": True},
    "networkPolicy": {"clients": []},
    "podMonitor": {"enabled": True, "labels": {"release": "prometheus"}},
    "backup": {"enabled": True, "target": "/backups/shop", "claim": "backups", "envSecret": "s3", **FOLLOW, **POD},
    "cli": {"enabled": True, "claim": "backups", "envSecret": "s3", **POD},
    "antiAffinity": "preferred",
    **POD,
}
each_values = pytest.mark.parametrize("values", [LEAST, MOST], ids=["least", "most"])


@each_values
def test_the_chart_passes_the_linter_and_the_schemas_of_kubernetes(values):
    helm(values, "lint", "--strict")
    for each in render(values):
        # The schema of a PodMonitor comes with the Prometheus Operator.
        if each["kind"] != "PodMonitor":
            kubernetes_validate.validate(each, KUBERNETES, strict=True)


@each_values
def test_each_pod_has_a_valid_configuration_and_only_its_own_key(values, tmp_path):
    hosts = [f"cartwheel-{node}-0.cartwheel.db.svc" for node in (1, 2, 3, 4)]
    run(PROGRAM, "cluster", "init", "--tls", "--dir", tmp_path, *hosts)
    [configs], nodes = render(values, "ConfigMap"), render(values, "StatefulSet")
    assert len(nodes) == 3
    for node in nodes:
        name = node["metadata"]["name"]
        volume = pod_of(node)["spec"]["volumes"][0]
        config, secret = volume["projected"]["sources"]
        assert secret["secret"]["name"] == name
        (mount := tmp_path / name).mkdir()
        for item in secret["secret"]["items"]:
            shutil.copy(tmp_path / name.replace("cartwheel", "node") / item["key"], mount / item["path"])
        for item in config["configMap"]["items"]:
            (mount / item["path"]).write_text(configs["data"][item["key"]])
        run(PROGRAM, "check-config", mount / "cartwheel.toml")


def test_the_values_of_an_old_cluster_give_no_founding_version():
    assert "\n    cluster.founding_version = 2\n" in helm(LEAST, "template")
    assert "founding_version" not in helm({"cluster": {"id": LEAST["cluster"]["id"]}}, "template")


def test_the_default_image_has_the_version_of_the_program():
    chart = yaml.safe_load((ROOT / "deploy/helm/Chart.yaml").read_text())
    assert f'version = "{chart["appVersion"]}"' in (ROOT / "Cargo.toml").read_text().splitlines()


def test_an_empty_list_of_clients_does_not_admit_everyone():
    [policy] = render(MOST, "NetworkPolicy")
    assert all(rule["from"] for rule in policy["spec"]["ingress"])


@pytest.mark.parametrize(("protocol", "port"), [("redis", "7403"), ("dynamodb", "7404")])
def test_an_optional_port_is_opened_everywhere_or_nowhere(protocol, port):
    def kinds(values):
        return {each["kind"] for each in render(values) if re.search(rf"\b{port}\b", json.dumps(each))}

    assert kinds(LEAST) == set()
    assert kinds(LEAST | {protocol: {"enabled": True}}) == {"ConfigMap", "StatefulSet", "Service", "NetworkPolicy"}


def test_each_port_accepts_both_address_families_and_nodes_advertise_names():
    [configs] = render(MOST, "ConfigMap")
    for config in map(tomllib.loads, configs["data"].values()):
        listeners = [config["listen"][name] for name in ("client", "bridge", "http", "redis", "dynamodb")]
        assert listeners == [f"[::]:{port}" for port in range(7400, 7405)]
        for node in (config["node"], *config["cluster"]["members"]):
            assert node["client"].endswith(".svc:7400") and node["bridge"].endswith(".svc:7401")


def test_each_service_has_the_address_families_of_the_cluster():
    services = [each["spec"] for each in render(MOST, "Service")]
    assert {(each.get("ipFamilyPolicy"), each.get("ipFamilies")) for each in services} == {("PreferDualStack", None)}


def test_flags_reach_all_nodes_or_one_node():
    nodes = [{"id": 1}, {"id": 2, "extraArgs": ["--accept-lost-writes"]}]
    workloads = render(LEAST | {"nodes": nodes, "extraArgs": ["--log", "text"]}, "StatefulSet")
    first, second = (pod_of(each)["spec"]["containers"][0]["args"] for each in workloads)
    assert first[2:] == ["--log", "text"]
    assert second == [*first, "--accept-lost-writes"]


def test_each_pod_takes_variables_and_a_service_account():
    for each in render(MOST):
        if each["kind"] in ("StatefulSet", "Deployment", "CronJob"):
            pod = pod_of(each)["spec"]
            assert pod["serviceAccountName"] == "shop"
            assert VARIABLE in pod["containers"][0]["env"]


def test_no_variable_overrides_the_setting_of_the_shards():
    assert "NODE__SHARDS" not in helm(LEAST | {"settings": {"node": {"shards": 1}}}, "template")


def test_nodes_share_a_machine_only_on_request():
    for values, rule in ((LEAST, "required"), (MOST, "preferred")):
        affinity = pod_of(render(values, "StatefulSet")[0])["spec"]["affinity"]
        assert list(affinity["podAntiAffinity"]) == [f"{rule}DuringSchedulingIgnoredDuringExecution"]


def test_a_larger_disk_changes_only_the_claims_which_helm_never_deletes():
    before = render(LEAST)
    changed = [each for each in render(LEAST | {"storage": {"size": "80Gi"}}) if each not in before]
    assert [each["kind"] for each in changed] == ["PersistentVolumeClaim"] * 3
    for claim in changed:
        assert claim["metadata"]["annotations"]["helm.sh/resource-policy"] == "keep"


def test_the_command_line_reaches_nodes_that_are_not_ready():
    objects = {(each["kind"], each["metadata"]["name"]): each for each in render(MOST)}
    cli, service = pod_of(objects["Deployment", "cartwheel-cli"]), objects["Service", "cartwheel"]["spec"]
    assert cli["spec"]["containers"][0]["env"][0]["value"].startswith("cartwheel-1-0.cartwheel.db.svc:7400,")
    assert service["publishNotReadyAddresses"]
    labels = cli["metadata"]["labels"]
    assert not service["selector"].items() <= labels.items()
    rules = objects["NetworkPolicy", "cartwheel"]["spec"]["ingress"]
    [rule] = [rule for rule in rules if rule["from"] == [{"podSelector": {"matchLabels": labels}}]]
    assert {"port": 7400} in rule["ports"]


def test_a_stuck_backup_ends_before_the_next_daily_backup():
    [backup] = render(MOST, "CronJob")
    assert 0 < backup["spec"]["jobTemplate"]["spec"]["activeDeadlineSeconds"] < 24 * 3600


def test_the_follower_is_admitted_as_a_backup_and_selects_no_pod_of_the_cron_job():
    objects = {each["metadata"]["name"]: each for each in render(MOST)}
    follower, job = objects["cartwheel-backup-follow"], pod_of(objects["cartwheel-backup"])
    pod = pod_of(follower)
    assert job["metadata"]["labels"].items() <= pod["metadata"]["labels"].items()
    assert not follower["spec"]["selector"]["matchLabels"].items() <= job["metadata"]["labels"].items()
    assert pod["spec"]["volumes"] == job["spec"]["volumes"]
    assert render(LEAST | {"backup": {"enabled": True, "target": "s3://backups/shop"}}, "Deployment") == []


@pytest.mark.parametrize("interval", ["1m 30s", "0.5 Seconds"])
def test_the_interval_of_the_follower_is_a_duration_of_the_command_line(interval):
    backup = MOST["backup"] | {"follow": {"enabled": True, "interval": interval}}
    assert f'--interval, "{interval}"' in helm(LEAST | {"backup": backup}, "template")


def test_nested_settings_become_inline_tables():
    counter = {"bucket": "carts", "rules": [{"a.b": 1 << 31}, {}]}
    [configs] = render(LEAST | {"settings": {"extensions": {"counter": counter}}}, "ConfigMap")
    line = 'extensions.counter = {"bucket" = "carts", "rules" = [{"a.b" = 2147483648}, {}]}'
    assert line in configs["data"]["node-1.toml"].splitlines()


def test_unready_pods_can_be_evicted():
    [budget] = render(LEAST, "PodDisruptionBudget")
    assert budget["spec"]["unhealthyPodEvictionPolicy"] == "AlwaysAllow"


def test_a_sole_founder_beside_other_nodes_never_founds_a_second_cluster():
    assert "--bootstrap" not in json.dumps(render({"cluster": LEAST["cluster"] | {"founders": [1]}}))


def test_the_schema_has_each_section_of_the_settings():
    sections = json.loads(read("deploy/helm/values.schema.json"))["properties"]["settings"]["properties"]
    assert set(sections) == set(re.findall(r"^\[(\w+)\]", read("config/default.toml"), re.M))


@pytest.mark.parametrize(
    ("values", "error"),
    [
        ({}, "cluster.id is empty"),
        (LEAST | {"nodes": [{"id": 1, "zone": "a"}, {"id": 2}]}, "only some nodes have a zone"),
        (LEAST | {"backup": {"enabled": True, "target": "/backups/shop"}}, "with backup.claim"),
        (LEAST | {"backup": FOLLOW}, "needs backup.enabled"),
        (LEAST | {"backup": {"follow": {"interval": 10}}}, "backup.follow.interval"),
        (LEAST | {"replicas": 5}, "replicas"),
        (LEAST | {"storage": {"classname": "ssd"}}, "classname"),
        (LEAST | {"storage": {"size": "50GB"}}, "storage.size"),
        (LEAST | {"redis": {"enabled": "false"}}, "redis.enabled"),
        (LEAST | {"dynamodb": {"enabled": "false"}}, "dynamodb.enabled"),
        (LEAST | {"settings": {"repairs": {"interval_ms": 1000}}}, "repairs"),
    ],
)
def test_the_chart_refuses_incomplete_or_mistyped_values(values, error):
    with pytest.raises(AssertionError, match=error):
        render(values)
