"""A real one-node cluster with TLS and users."""

import os
import subprocess
from pathlib import Path

from support import PATIENCE, eventually

from cartwheel_client.testing import find_program, free_port

PASSWORD = "correct horse"


class SecureNode:
    """Has the user `shop`, who may write `default`, with a password, and `ca-only/ca.crt`."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.endpoint = f"127.0.0.1:{free_port()}"
        self._environment = {k: v for k, v in os.environ.items() if not k.startswith("CARTWHEEL_")}

    def __enter__(self) -> "SecureNode":
        data = self.directory / "data"
        self.run("cluster", "init", "--tls", "--dir=.", f"--data={data}", self.endpoint)
        config = self.directory / "node-1" / "cartwheel.toml"
        serve = ["serve", f"--config={config}", "--bootstrap", "--stop-on-stdin-close"]
        with open(self.directory / "log", "wb") as log:
            self._process = subprocess.Popen(
                [find_program(), *serve], env=self._environment, stdin=subprocess.PIPE, stderr=log
            )
        eventually(self._serves)
        self.add_user("shop", "--role=write", "--bucket=default")
        (self.directory / "ca-only").mkdir()
        (self.directory / "ca-only" / "ca.crt").symlink_to(self.directory / "admin" / "ca.crt")
        return self

    def __exit__(self, *_: object) -> None:
        self._process.communicate(timeout=PATIENCE)

    def add_user(self, name: str, *options: str) -> None:
        self.admin("user", "add", name, *options)

    def admin(self, *arguments: str) -> None:
        self.run(*arguments, "--tls=admin", f"--endpoint={self.endpoint}", "--timeout=30000")

    def run(self, *arguments: str) -> None:
        subprocess.run(
            [find_program(), *arguments],
            cwd=self.directory,
            env=self._environment,
            input=f"{PASSWORD}\n".encode(),
            check=True,
            timeout=PATIENCE,
        )

    def _serves(self) -> bool:
        assert self._process.poll() is None, (self.directory / "log").read_text()
        try:
            self.admin("bucket", "list")
        except subprocess.CalledProcessError:
            return False
        return True
