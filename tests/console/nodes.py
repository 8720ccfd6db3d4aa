"""A local cluster that is healthy again after each fault."""

import contextlib
import time

from cartwheel_client.testing import LocalCluster

DEADLINE_SECONDS = 60
# A small reserve, since a nearly full disk would make the verdict "degraded".
SETTINGS = {"node.shards": 1, "storage.reserve_bytes": 1_000_000, "listen.drain_ms": 0}


class Cluster(LocalCluster):
    def __init__(self, directory, settings=None, **options):
        super().__init__(directory, settings=SETTINGS | (settings or {}), **options)

    def url(self, node=1):
        return self.http_urls[node - 1]

    @contextlib.contextmanager
    def killed(self, node):
        self.kill(node)
        try:
            yield
        finally:
            self.restart(node)
            self.wait_until_healthy()

    @contextlib.contextmanager
    def frozen(self, node):
        try:
            with self.paused(node):
                yield
        finally:
            self.wait_until_healthy()

    def wait_until_healthy(self):
        deadline = time.monotonic() + DEADLINE_SECONDS
        while True:
            try:
                return [self.run("health", f"--endpoint={endpoint}") for endpoint in self.endpoints]
            except RuntimeError:
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.1)
