"""The chart of deploy/helm, rendered by Helm."""

import json
import shutil
import subprocess

import pytest
import yaml

from documents import ROOT

needs_helm = pytest.mark.skipif(not shutil.which("helm"), reason="helm is not installed")

KUBERNETES = "1.34"
LEAST = {"cluster": {"id": "ab" * 16, "foundingVersion": 2}}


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


def pod_of(workload):
    """The pod template of a StatefulSet, a Deployment or a CronJob."""
    return workload["spec"].get("jobTemplate", workload)["spec"]["template"]
