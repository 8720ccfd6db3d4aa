"""Runs the snippets of the documents, as a reader does who follows all pages on one cluster.

The pages run in one order on one cluster, and in the reverse order on another, so that each page
runs after each other page.
A comment `# prints: TEXT` is the next line that its snippet must print.
A Python snippet that begins with `# test_NAME.py` is run by pytest.
"""

import contextlib
import io
import multiprocessing
import os
import re
import subprocess
import sys
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from typing import Any

from support import PACKAGE, PASSWORD, PATIENCE, ROOT

from cartwheel_client.testing import LocalCluster

# The snippets of PROTOCOL.md are bytes, which a golden test checks.
GUIDES = sorted(page for page in (ROOT / "docs/using").glob("*.md") if page.name != "PROTOCOL.md")
CLIENT_README = "clients/python/README.md"
PAGES = ["README.md", CLIENT_README, *(f"docs/using/{page.name}" for page in GUIDES)]

# Stands in for `redis-cli -p PORT WORD...`, which few machines have.
REDIS_CLI = """
import socket, sys
words = [word.encode() for word in sys.argv[3:]]
with socket.create_connection(("127.0.0.1", int(sys.argv[2]))) as link:
    bulks = (b"$%d\\r\\n%s\\r\\n" % (len(word), word) for word in words)
    link.sendall(b"*%d\\r\\n" % len(words) + b"".join(bulks))
    reply = link.makefile().readline().strip()
print(reply[1:]) if reply[0] in "+:" else sys.exit(reply)
"""


def read(page: str) -> str:
    return (ROOT / page).read_text()


class Reader:
    """Someone who follows one page, in the working directory."""

    def __init__(self, cluster: LocalCluster, installed: Path, installs: bool) -> None:
        self._installed, self._installs = installed, installs
        self._names: dict[str, Any] = {"__name__": "__main__"}
        self.addresses = {"http://127.0.0.1:7402": cluster.http_urls[0]}
        for n, endpoint in enumerate(cluster.endpoints):
            self.addresses[f"127.0.0.1:74{n}0"] = endpoint
            self.addresses[f"-p 74{n}3 "] = f"-p {int(endpoint.rpartition(':')[2]) + 3} "
        programs = [Path(sys.executable).parent, Path(cluster.program).parent, os.environ["PATH"]]
        self._environment = os.environ | {
            "PATH": os.pathsep.join(map(str, programs)),
            "CARTWHEEL": cluster.program,
            "CARTWHEEL_ENDPOINTS": ",".join(cluster.endpoints),
            "PYTHONPATH": str(self._installed),
            "REDIS_CLI": REDIS_CLI,
            "no_proxy": "*",
            # `pip install` builds the wheel and installs it here, without a network.
            "PIP_TARGET": str(self._installed),
            "PIP_NO_INDEX": "1",
            "PIP_NO_DEPS": "1",
            "PIP_NO_BUILD_ISOLATION": "0",
        }

    def follow(self, text: str) -> None:
        snippets = re.findall(r"^```(\w*)\n(.*?)^```$", text, re.MULTILINE | re.DOTALL)
        assert snippets
        for language, code in snippets:
            # The AWS command line is no requirement of the tests.
            needs_aws = language == "hcl" or re.search("^(aws|export AWS)", code, re.M)
            if language in ("", "rust", "toml") or needs_aws:
                continue
            # These snippets are slow, and don't touch the reader's cluster, so one run is enough.
            if code.startswith(("pip install", "# test_")) and not self._installs:
                continue
            for written, real in self.addresses.items():
                code = code.replace(written, real)
            printed = {"python": self._python, "sh": self._shell}[language](code)
            if expected := re.findall(r"# prints: (.*)", code):
                assert printed.splitlines() == expected, f"{code}\n{printed}"

    def _python(self, code: str) -> str:
        if name := re.match(r"# (test_\w+\.py)\n", code):
            assert (self._installed / "cartwheel_client" / "py.typed").exists()
            (Path(name[1])).write_text(code)
            return self._shell(f"python -m pytest --basetemp=inner {name[1]}")
        with contextlib.redirect_stdout(io.StringIO()) as printed:
            exec(code, self._names)
        return printed.getvalue()

    def _shell(self, code: str) -> str:
        script = code.replace("./clients/python", str(PACKAGE))
        script = script.replace("redis-cli ", 'python -S -c "$REDIS_CLI" ')
        done = subprocess.run(
            ["bash", "-euo", "pipefail", "-c", script],
            env=self._environment,
            capture_output=True,
            text=True,
            timeout=3 * PATIENCE,
        )
        assert done.returncode == 0, f"{code}\n{done.stdout}\n{done.stderr}"
        return done.stdout


def follow_all(pages: list[str], directory: Path, secure: dict[str, str], installs: bool) -> None:
    """Needs a process of its own, since snippets use the working directory and the environment."""
    with LocalCluster(directory / "cluster") as cluster:
        os.chdir(directory)
        os.environ["CARTWHEEL_URL"] = f"cartwheel://{','.join(cluster.endpoints)}"
        os.environ["SHOP_PASSWORD"] = PASSWORD
        for page in pages:
            reader = Reader(cluster, directory / "installed", installs and page == CLIENT_README)
            reader.addresses |= secure
            try:
                reader.follow(read(page))
            except Exception as error:
                raise AssertionError(f"{page}, after {pages[: pages.index(page)]}") from error


def test_each_page_works_after_each_other_page(secure_node: LocalCluster, tmp_path: Path) -> None:
    secure = {
        "db-1:7400": secure_node.endpoints[0],
        "/etc/shop/cartwheel": str(secure_node.directory / "ca-only"),
    }
    with ProcessPoolExecutor(2, multiprocessing.get_context("spawn")) as readers:
        forwards = readers.submit(follow_all, PAGES, tmp_path / "forwards", secure, True)
        backwards = readers.submit(follow_all, PAGES[::-1], tmp_path / "backwards", secure, False)
        forwards.result()
        backwards.result()


def test_the_snippets_that_are_not_run_here_have_names_of_their_own() -> None:
    pages = [*PAGES, "clients/rust/README.md", "docs/internals/EXTENDING.md"]
    text = "".join(map(read, pages))
    tables = re.findall(r"create-table --table-name ([\w.-]+)", text)
    of_extensions = re.findall(r"-- bucket create ([\w.-]+)", text)
    buckets = re.findall(r'(?:create_bucket\("|bucket create )([\w.-]+)', text)
    assert tables
    assert of_extensions
    assert [name for name in tables + of_extensions if (tables + buckets).count(name) > 1] == []

    [key_in_rust] = re.findall(r'\.update\("(.*?)"', read("clients/rust/README.md"))
    assert [page for page in PAGES if key_in_rust in read(page)] == []


def test_the_copy_by_a_change_feed_has_under_30_lines() -> None:
    program = read("docs/using/WATCH.md").split("\n## Keep a copy\n")[1].split("```")[1]
    assert len(program.splitlines()) < 30
