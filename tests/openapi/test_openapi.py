"""Generates requests from a node's OpenAPI document, and checks the responses against it.

`OPENAPI_EXAMPLES` sets the number of random requests per operation, and `OPENAPI_SEED` the seed.
"""

import os
import subprocess
import sys
from pathlib import Path

from cartwheel_client.testing import LocalCluster


def test_the_api_keeps_to_its_document(tmp_path: Path) -> None:
    with LocalCluster(tmp_path / "cluster", nodes=1, settings={"listen.drain_ms": 0}) as cluster:
        cluster.create_bucket("updated")
        command = [
            str(Path(sys.executable).with_name("schemathesis")),
            f"--config-file={Path(__file__).resolve().with_name('schemathesis.toml')}",
            "run",
            f"{cluster.http_urls[0]}/api/v1/openapi.json",
            f"--max-examples={os.environ.get('OPENAPI_EXAMPLES', '5')}",
            f"--seed={os.environ.get('OPENAPI_SEED', '1')}",
        ]
        done = subprocess.run(command, cwd=tmp_path, env=os.environ | {"no_proxy": "*"})
        assert done.returncode == 0, "schemathesis has found the faults above"
        # The node has survived.
        cluster.run("status")
