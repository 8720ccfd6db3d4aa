"""The systemd units and the Compose file, which no test can run as they are."""

import pytest
import yaml

from documents import ROOT, read


@pytest.mark.parametrize("unit", sorted((ROOT / "deploy/systemd").glob("*.service")), ids=lambda unit: unit.stem)
def test_a_stop_sends_sigterm_only_to_the_main_process(unit):
    assert "KillMode=mixed" in unit.read_text().splitlines()


def test_the_ports_that_compose_adds_accept_both_address_families():
    variables = yaml.safe_load(read("deploy/docker/compose.yaml"))["x-node"]["environment"]
    assert {value.rpartition(":")[0] for name, value in variables.items() if "_LISTEN__" in name} == {"[::]"}
