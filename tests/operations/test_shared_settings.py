"""`health` names the settings in which nodes differ."""

import json
import re
import subprocess

from cartwheel_client.testing import LocalCluster

from machines import PROGRAM, eventually

NEW_SECRET = "5ec2e7" * 5 + "00"


def test_health_names_a_setting_that_differs_and_never_a_secret(tmp_path, monkeypatch):
    monkeypatch.setenv("CARTWHEEL", str(PROGRAM))
    with LocalCluster(tmp_path, settings={"listen.drain_ms": 0, "ring.partitions": 16}) as nodes:
        config = tmp_path / "node-3/config.toml"
        original = config.read_text()
        secret = re.search(r'secret = "(\w+)"', original)[1]

        def differences_after(secrets, more, count):
            nodes.stop(3)
            config.write_text(original.replace(secret, secrets) + more)
            nodes.restart(3)
            return eventually(lambda: differences(count))

        def differences(count):
            command = [PROGRAM, "health", "-o", "json", "--endpoint", nodes.endpoints[0]]
            health = subprocess.run(command, capture_output=True, text=True)
            assert secret[:8] not in health.stdout and NEW_SECRET[:8] not in health.stdout
            causes = json.loads(health.stdout)["causes"]
            found = [cause["message"] for cause in causes if cause["kind"] == "setting_differs"]
            assert (len(found), health.returncode) == (count, 3), causes
            return found

        # A second secret that only this node accepts is the first step of a change, and no difference.
        assert differences_after(f"{secret},{NEW_SECRET}", "[lww]\nmax_offset_ms = 400\n", 1) == [
            "the setting lww.max_offset_ms differs: 400 on node-3; 500 on node-1, node-2"
        ]
        [message] = differences_after(f"{NEW_SECRET},{secret}", "", 1)
        assert message.startswith("the setting cluster.secret differs: digest ") and "on node-1, node-2" in message
