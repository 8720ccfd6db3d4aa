"""Every command of the guides is run by a test, or at least parsed; every link has a target."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

from documents import DEPLOY, GUIDES, OPERATIONS, ROOT, anchor, blocks, inline_code, read, sections

# The simulation plays the first two through: tests/simulation/cases. The last needs Kubernetes.
ONLY_PARSED = [
    (OPERATIONS, "cancel-a-layout-change"),
    (OPERATIONS, "recover-from-the-loss-of-a-majority"),
    (DEPLOY, "kubernetes"),
]


@pytest.mark.parametrize("guide", [guide for guide in GUIDES if guide != DEPLOY])
def test_a_test_names_each_section_with_commands(guide):
    tests = "".join(path.read_text() for path in Path(__file__).parent.glob("*.py"))
    assert [name for name in sections(guide) if blocks(guide, name) and f'"{name}"' not in tests] == []


@pytest.mark.parametrize(("guide", "section"), ONLY_PARSED)
def test_commands_that_are_not_run_parse(site, guide, section):
    commands = re.findall(r"^cartwheel .*", "".join(blocks(guide, section)), re.M)
    assert commands
    for command in commands:
        if " cluster init " not in command:
            command = command.replace("cartwheel cluster", "cartwheel cluster --endpoint db-1:7400 --timeout 50")
        done = site.attempt(command)
        assert done.returncode in (0, 4), f"{command}\n{done.stderr}"


@pytest.mark.parametrize("guide", GUIDES)
def test_commands_in_sentences_parse(site, guide):
    commands = {code for code in inline_code(read(guide)) if code.startswith("cartwheel ")}
    assert commands
    # The parser refuses unknown words before it gets to --help, and asks for no missing ones.
    site.run("\n".join(f"{command.replace('NODE', '1')} --help" for command in commands))


@pytest.mark.parametrize("guide", GUIDES)
def test_links_have_targets(guide):
    for path, fragment in re.findall(r"\]\(([^)#]*)#?([^)]*)\)", read(guide)):
        target = (ROOT / guide).parent / path if path else ROOT / guide
        assert target.exists(), path
        assert not fragment or fragment in sections(target), f"{path}#{fragment}"


def test_each_alert_has_its_section_and_its_test():
    rules = read("deploy/prometheus/alerts.yml")
    alerts = re.findall(r"- alert: (\w+)", rules)
    anchors = [anchor(alert) for alert in alerts]
    assert re.findall(r"runbook: docs/operating/MONITORING.md#(\w+)", rules) == anchors
    assert [name for name in sections("docs/operating/MONITORING.md") if name.startswith("cartwheel")] == anchors
    assert set(re.findall(r'alertname="(\w+)"', read("deploy/prometheus/alerts.test.yml"))) == set(alerts)


@pytest.mark.skipif(not shutil.which("promtool"), reason="promtool is not installed")
def test_the_alert_rules_pass_their_tests():
    subprocess.run(["promtool", "test", "rules", ROOT / "deploy/prometheus/alerts.test.yml"], check=True)
