"""Runs the snippets of the documents, in their order.

A comment `# prints: TEXT` is the next line that its snippet must print.
A Python snippet that begins with `# test_NAME.py` is run by pytest.
"""

import contextlib
import io
import os
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from support import PACKAGE, PASSWORD, PATIENCE, ROOT

from cartwheel_client.testing import LocalCluster


def section(text: str, title: str) -> str:
    found = re.search(rf"^## {title}\n.*?(?=^## |\Z)", text, re.MULTILINE | re.DOTALL)
    assert found, f"no section {title}"
    return found[0]


class Reader:
    """Someone who tries a document on a new cluster."""

    def __init__(self, cluster: LocalCluster, directory: Path) -> None:
        self._directory, self._installed = directory, directory / "installed"
        self._names: dict[str, Any] = {"__name__": "__main__"}
        self.addresses = {f"127.0.0.1:74{n}0": at for n, at in enumerate(cluster.endpoints)}
        self.addresses["http://127.0.0.1:7402"] = cluster.http_urls[0]
        programs = [Path(sys.executable).parent, Path(cluster.program).parent, os.environ["PATH"]]
        self._environment = os.environ | {
            "PATH": os.pathsep.join(map(str, programs)),
            "CARTWHEEL": cluster.program,
            "CARTWHEEL_ENDPOINTS": ",".join(cluster.endpoints),
            "PYTHONPATH": str(self._installed),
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
            if language in ("ini", "rust"):
                continue
            for written, real in self.addresses.items():
                code = code.replace(written, real)
            printed = {"python": self._python, "sh": self._shell}[language](code)
            if expected := re.findall(r"# prints: (.*)", code):
                assert printed.splitlines() == expected, code

    def _python(self, code: str) -> str:
        if name := re.match(r"# (test_\w+\.py)\n", code):
            assert (self._installed / "cartwheel_client" / "py.typed").exists()
            (self._directory / name[1]).write_text(code)
            return self._shell(f"python -m pytest --basetemp=inner {name[1]}")
        with contextlib.redirect_stdout(io.StringIO()) as printed:
            exec(code, self._names)
        return printed.getvalue()

    def _shell(self, code: str) -> str:
        done = subprocess.run(
            ["bash", "-euo", "pipefail", "-c", code.replace("./clients/python", str(PACKAGE))],
            cwd=self._directory,
            env=self._environment,
            capture_output=True,
            text=True,
            timeout=3 * PATIENCE,
        )
        assert done.returncode == 0, f"{code}\n{done.stdout}\n{done.stderr}"
        return done.stdout


@pytest.fixture
def reader(
    cartwheel_cluster: LocalCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Reader:
    monkeypatch.setenv("CARTWHEEL_URL", f"cartwheel://{','.join(cartwheel_cluster.endpoints)}")
    return Reader(cartwheel_cluster, tmp_path)


def test_the_guide(reader: Reader) -> None:
    reader.follow((ROOT / "docs/using/GUIDE.md").read_text())


def test_the_data_types(reader: Reader) -> None:
    reader.follow((ROOT / "docs/using/DATA_TYPES.md").read_text())


def test_the_linearizable_buckets(reader: Reader) -> None:
    reader.follow((ROOT / "docs/using/LINEARIZABLE.md").read_text())


def test_the_change_feed(reader: Reader, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    text = (ROOT / "docs/using/WATCH.md").read_text()
    assert len(section(text, "Keep a copy").split("```")[1].splitlines()) < 30
    reader.follow(text)


def test_the_http_api(reader: Reader) -> None:
    reader.follow((ROOT / "docs/using/HTTP.md").read_text())


def test_the_readme_of_the_project(reader: Reader) -> None:
    text = (ROOT / "README.md").read_text()
    reader.follow(section(text, "First requests"))
    reader.follow(section(text, "Siblings, a lock and a watch"))


def test_each_dynamodb_table_of_the_documents_has_a_name_of_its_own() -> None:
    """The other tests share a cluster, and so find a clash of two buckets, but create no table."""
    guides = ("DATA_TYPES", "DYNAMODB", "GUIDE", "HTTP", "LINEARIZABLE", "WATCH")
    pages = [ROOT / "README.md", PACKAGE / "README.md"]
    pages += [ROOT / "docs/using" / f"{guide}.md" for guide in guides]
    text = "".join(page.read_text() for page in pages)
    tables = re.findall(r"create-table --table-name ([\w.-]+)", text)
    buckets = re.findall(r'(?:create_bucket\("|bucket create )([\w.-]+)', text)
    assert tables
    assert [table for table in tables if [*tables, *buckets].count(table) > 1] == []


def test_the_readme_of_the_client(
    reader: Reader, secure_node: LocalCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    reader.addresses["db-1:7400"] = secure_node.endpoints[0]
    reader.addresses["/etc/shop/cartwheel"] = str(secure_node.directory / "ca-only")
    monkeypatch.setenv("SHOP_PASSWORD", PASSWORD)
    reader.follow((PACKAGE / "README.md").read_text())
