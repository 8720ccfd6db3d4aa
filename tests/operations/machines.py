"""An operator's shell and the machines db-1, db-2 and so on, on addresses of the loopback network."""

import json
import os
import random
import re
import ssl
import subprocess
import sys
import time
from pathlib import Path

from documents import OPERATIONS, ROOT, blocks

PROGRAM = Path(os.environ.get("CARTWHEEL", ROOT / "target/debug/cartwheel")).resolve()
# Each site has random addresses, so sites can share these ports. They lie below the ephemeral range.
CLIENT, BRIDGE, HTTP, PROMETHEUS, PROXY = range(17500, 17505)
PATIENCE = 90
# Small nodes that notice a failure and compare their data in seconds.
SETTINGS = {
    "CARTWHEEL_NODE__SHARDS": "1",
    "CARTWHEEL_RING__PARTITIONS": "16",
    "CARTWHEEL_MEMORY__BUDGET": "128MiB",
    "CARTWHEEL_GOSSIP__ROUND_MS": "100",
    "CARTWHEEL_REPAIR__INTERVAL_MS": "1000",
    "CARTWHEEL_STORAGE__RESERVE_BYTES": "1048576",
}


def eventually(check):
    """Repeats a check until it passes, and returns its result."""
    deadline = time.monotonic() + PATIENCE
    while True:
        try:
            return check()
        except (AssertionError, OSError):
            if time.monotonic() > deadline:
                raise
            time.sleep(0.2)


class Site:
    def __init__(self, root):
        self.root = root
        self.home = root / "operator"
        self.network = f"127.{random.randrange(1, 255)}.{random.randrange(256)}."
        for folder in (self.home, root / "bin", root / "backups", root / "machines/monitor/etc/prometheus"):
            folder.mkdir(parents=True)
        (self.home / "cartwheel.deb").touch()
        (root / "bin/cartwheel").symlink_to(PROGRAM)
        (root / "bin/python3").symlink_to(sys.executable)
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("CARTWHEEL")}
        path = f"{root}/bin:{Path(__file__).parent}/shims:{os.environ['PATH']}"
        self.env = {**inherited, **SETTINGS, "SITE": str(root), "PATH": path, "no_proxy": "*"}

    def host(self, node):
        return f"{self.network}{node}"

    def machine(self, node):
        return self.root / "machines" / self.host(node)

    def localized(self, text):
        """Puts this site's hosts, ports and data directory in the place of those of the documents."""
        text = re.sub(r"cluster init .*", self._localized_init, text)
        text = re.sub(r":740([012])\b", lambda port: f":{CLIENT + int(port[1])}", text)
        text = text.replace("DNS:db-", "IP:db-").replace("db-", self.network)
        return text.replace("/var/lib/cartwheel", f"{self.root}/data").replace("/mnt/backups", f"{self.root}/backups")

    @staticmethod
    def _localized_init(line):
        return re.sub(r"db-\d", r"\g<0>:7400", line[0]) + " --data /var/lib/cartwheel"

    def attempt(self, script):
        """Runs a script until its first failure. Its exports last, as in a terminal."""
        exports = self.root / "exports"
        exports.touch()
        script = f". {exports}\n{self.localized(script)}\nexport -p | sed -n '/ CARTWHEEL_/p' > {exports}"
        command = ["bash", "-e", "-o", "pipefail", "-c", script]
        streams = {"stdin": subprocess.DEVNULL, "capture_output": True, "text": True}
        return subprocess.run(command, cwd=self.home, env=self.env, timeout=PATIENCE, **streams)

    def run(self, script):
        done = self.attempt(script)
        assert done.returncode == 0, f"{script}\nexit code {done.returncode}\n{done.stdout}{done.stderr}"
        return done.stdout

    def json(self, command):
        return json.loads(self.run(f"cartwheel {command} -o json"))

    def follow(self, document, section):
        """Runs all scripts of a section."""
        scripts = blocks(document, section)
        assert scripts, f"{section} has no commands"
        return "".join(map(self.run, scripts))

    def create_cluster(self, after_init=""):
        start, first_key = blocks(OPERATIONS, "create-a-cluster")
        init, rest = start.split("\n", 1)
        for script in (init, after_init, rest):
            self.run(script)
        eventually(lambda: self.run(first_key))

    def await_health(self):
        eventually(lambda: self.run("cartwheel health"))

    def pids(self):
        return [(self.machine(node) / "pid").read_text() for node in (1, 2, 3)]

    def serves_its_certificate(self, node):
        """Asserts that a node presents the certificate in the operator's directory node-N."""
        served = ssl.get_server_certificate((self.host(node), HTTP), timeout=PATIENCE)
        issued = (self.home / f"node-{node}/node.crt").read_text()
        assert ssl.PEM_cert_to_DER_cert(served) == ssl.PEM_cert_to_DER_cert(issued)

    def close(self):
        for pid in self.root.glob("machines/*/pid"):
            self.run(f"ssh {pid.parent.name} systemctl kill -s KILL cartwheel")
