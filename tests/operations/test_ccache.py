"""The recipe for ccache in SETUP.md, with the real ccache."""

import os
import shlex
import shutil
import subprocess

import pytest
from cartwheel_client.testing import LocalCluster

from documents import BLOCK, OPERATIONS, sections
from machines import PROGRAM


@pytest.mark.skipif(not (shutil.which("ccache") and shutil.which("cc")), reason="ccache or cc is not installed")
def test_a_second_machine_gets_the_object_file_that_the_first_has_compiled(tmp_path, monkeypatch):
    recipe = dict(BLOCK.findall(sections(OPERATIONS)["ccache-over-http"]))
    (tmp_path / "answer.c").write_text("int answer(void) { return 42; }\n")

    def compile_on(machine, url):
        """Compiles with an empty local cache, and returns ccache's counters and the object file."""
        (tmp_path / machine).mkdir()
        (tmp_path / machine / "ccache.conf").write_text(recipe["ini"].replace("http://127.0.0.1:7402", url))
        environment = {"PATH": os.environ["PATH"], "CCACHE_DIR": str(tmp_path / machine)}
        script = f"ccache cc -c answer.c -o {machine}.o && ccache --print-stats"
        printed = subprocess.check_output(script, shell=True, cwd=tmp_path, env=environment, text=True)
        counters = {name: int(count) for name, count in map(str.split, printed.splitlines())}
        assert counters["remote_storage_error"] == counters["remote_storage_timeout"] == 0
        return counters, (tmp_path / f"{machine}.o").read_bytes()

    monkeypatch.setenv("CARTWHEEL", str(PROGRAM))
    with LocalCluster(tmp_path / "cluster", settings={"listen.drain_ms": 0}) as cluster:
        cluster.create_bucket(*shlex.split(recipe["sh"].removeprefix("cartwheel bucket create")))
        first, compiled = compile_on("first", cluster.http_urls[0])
        second, fetched = compile_on("second", cluster.http_urls[1])
    assert (first["cache_miss"], second["cache_miss"], second["direct_cache_hit"]) == (1, 0, 1)
    assert fetched == compiled
