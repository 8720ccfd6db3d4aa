"""The chart of deploy/helm, rendered by Helm, and checked without Kubernetes."""

import json
import shutil
import subprocess

import kubernetes_validate
import pytest
import yaml

from documents import ROOT
from machines import PROGRAM

pytestmark = pytest.mark.skipif(not shutil.which("helm"), reason="helm is not installed")

KUBERNETES = "1.34"
LEAST = {"cluster": {"id": "ab" * 16}}
MOST = LEAST | {
    "nodes": [{"id": node, "zone": f"zone-{node}"} for node in (1, 3, 4)],
    "settings": {"repair": {"hint_bytes_max": 1 << 31}, "listen": {"drain_ms": 9000}, "memory": {"budget": "60%"}},
    "storage": {"className": "ssd"},
    "redis": {"enabled": True},
    "networkPolicy": {"clients": []},
    "podMonitor": {"enabled": True, "labels": {"release": "prometheus"}},
    "backup": {"enabled": True, "target": "/backups/shop", "claim": "backups", "envSecret": "s3"},
}
each_values = pytest.mark.parametrize("values", [LEAST, MOST], ids=["least", "most"])


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def helm(values, *words):
    flags = ["--namespace=db", f"--kube-version={KUBERNETES}.0", "--values=-"]
    return run("helm", *words, ROOT / "deploy/helm", *flags, input=json.dumps(values))


def render(values, kind=None):
    objects = yaml.safe_load_all(helm(values, "template", "cartwheel"))
    return [each for each in objects if kind in (None, each["kind"])]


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
        [volume] = node["spec"]["template"]["spec"]["volumes"]
        config, secret = volume["projected"]["sources"]
        assert secret["secret"]["name"] == name
        (mount := tmp_path / name).mkdir()
        for item in secret["secret"]["items"]:
            shutil.copy(tmp_path / name.replace("cartwheel", "node") / item["key"], mount / item["path"])
        for item in config["configMap"]["items"]:
            (mount / item["path"]).write_text(configs["data"][item["key"]])
        run(PROGRAM, "check-config", mount / "cartwheel.toml")


def test_the_default_image_has_the_version_of_the_program():
    chart = yaml.safe_load((ROOT / "deploy/helm/Chart.yaml").read_text())
    assert f'version = "{chart["appVersion"]}"' in (ROOT / "Cargo.toml").read_text().splitlines()


def test_an_empty_list_of_clients_does_not_admit_everyone():
    [policy] = render(MOST, "NetworkPolicy")
    assert all(rule["from"] for rule in policy["spec"]["ingress"])


@pytest.mark.parametrize(
    ("values", "error"),
    [
        ({}, "cluster.id is empty"),
        (LEAST | {"nodes": [{"id": 1, "zone": "a"}, {"id": 2}]}, "only some nodes have a zone"),
        (LEAST | {"backup": {"enabled": True, "target": "/backups/shop"}}, "with backup.claim"),
    ],
)
def test_the_chart_refuses_incomplete_values(values, error):
    with pytest.raises(AssertionError, match=error):
        render(values)
