import os
import shutil
import subprocess
from pathlib import Path

import pytest

os.environ.setdefault("CARTWHEEL", str(Path(__file__).resolve().parents[2] / "target/debug/cartwheel"))


@pytest.fixture(scope="session")
def cluster(tmp_path_factory):
    from cartwheel_client.testing import LocalCluster

    with LocalCluster(tmp_path_factory.mktemp("cluster"), settings={"listen.drain_ms": 0}) as cluster:
        yield cluster


@pytest.fixture(scope="session")
def endpoint(request):
    """The URL of a DynamoDB port without TLS: DYNAMODB_ENDPOINT, or else that of a new cluster."""
    if "DYNAMODB_ENDPOINT" in os.environ:
        return os.environ["DYNAMODB_ENDPOINT"]
    client_port = int(request.getfixturevalue("cluster").endpoints[0].rpartition(":")[2])
    return f"http://127.0.0.1:{client_port + 4}"


@pytest.fixture(scope="session", autouse=True)
def aws_environment():
    """The SDKs have their defaults, and never the keys or the endpoint of a real account."""
    with pytest.MonkeyPatch.context() as patch:
        for name in list(os.environ):
            if name.startswith("AWS_"):
                patch.delenv(name)
        for name in ("AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE"):
            patch.setenv(name, os.devnull)
        for name in ("AWS_REGION", "AWS_DEFAULT_REGION"):
            patch.setenv(name, "us-east-1")
        for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"):
            patch.setenv(name, "any")
        yield


@pytest.fixture(scope="session")
def node_packages(tmp_path_factory):
    """Puts the packages of package-lock.json on NODE_PATH."""
    if not shutil.which("npm") or int(subprocess.check_output(["node", "-v"])[1:].split(b".")[0]) < 26:
        pytest.skip("Node.js 26 or later, with npm, is not installed")
    folder = tmp_path_factory.mktemp("node")
    for name in ("package.json", "package-lock.json"):
        shutil.copy(Path(__file__).with_name(name), folder)
    subprocess.run(["npm", "ci", "--ignore-scripts", "--prefer-offline", "--no-audit"], cwd=folder, check=True)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("NODE_PATH", str(folder / "node_modules"))
        yield


@pytest.fixture
def run_javascript(node_packages):
    def run(library, url, table, **variables):
        environment = os.environ | {"AWS_ENDPOINT_URL_DYNAMODB": url} | variables
        script = Path(__file__).with_name("libraries.cjs")
        subprocess.run(["node", script, library, table], env=environment, check=True, timeout=120)

    return run


@pytest.fixture(scope="session")
def client(cluster):
    from sdk import connect, url_of

    return connect(url_of(cluster))


@pytest.fixture
def run(cluster):
    """Runs a command at the node of `client`, which therefore knows its effect."""
    return lambda *words: cluster.run(*map(str, words), f"--endpoint={cluster.endpoints[0]}", "--timeout=30s")


@pytest.fixture
def table(client):
    from sdk import create_table

    name = create_table(client)
    yield name
    client.delete_table(TableName=name)


@pytest.fixture(autouse=True)
def dynalite_for_its_tests(request):
    if "dynalite" in request.node.name:
        probe = ["node", "-e", "require.resolve('dynalite')"]
        if not shutil.which("node") or subprocess.run(probe, capture_output=True).returncode != 0:
            request.getfixturevalue("node_packages")
