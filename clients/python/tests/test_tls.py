"""TLS and users, against a real node."""

import shutil
import socket
import ssl
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any
from urllib.parse import quote

import pytest
from fake_node import FakeNode, echo
from support import PASSWORD, PATIENT, Connect, eventually

import cartwheel_client as cw
from cartwheel_client.testing import LocalCluster


def tls(node: LocalCluster, name: str = "ca-only") -> cw.Tls:
    return cw.Tls.from_directory(node.directory / name)


def test_login_by_certificate(connect: Connect, secure_node: LocalCluster, key: str) -> None:
    bucket = connect(secure_node.endpoints[0], tls=tls(secure_node, "admin")).bucket("default")
    value = bytes(range(256)) * 4000
    bucket.put(key, value)
    assert bucket.get(key).value() == value


def test_login_by_password(connect: Connect, secure_node: LocalCluster, key: str) -> None:
    context = ssl.create_default_context(cafile=secure_node.directory / "admin" / "ca.crt")
    # The default since Python 3.13.
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    client = connect(secure_node.endpoints[0], tls=context, user="shop", password=PASSWORD)
    client.bucket("default").put(key, b"v")
    secure_node.run("bucket", "create", "private")
    with pytest.raises(cw.Forbidden):
        client.bucket("private").get(key)


def test_refused_logins(connect: Connect, secure_node: LocalCluster) -> None:
    endpoint, trust = secure_node.endpoints[0], tls(secure_node)
    with pytest.raises(cw.TlsRequired):
        connect(endpoint).bucket("default").get("k")
    with pytest.raises(cw.Unauthenticated):
        connect(endpoint, tls=trust).bucket("default").get("k")
    with pytest.raises(cw.Unauthenticated) as refused:
        connect(endpoint, tls=trust, user="shop", password="guesswork").bucket("default").get("k")
    assert len(refused.value.attempts) == 1
    assert "guesswork" not in repr(refused.value)


def test_a_revoked_login_is_renewed(connect: Connect, secure_node: LocalCluster) -> None:
    secure_node.run("user", "add", "temp", "--role=read", stdin=PASSWORD)
    client = connect(secure_node.endpoints[0], tls=tls(secure_node), user="temp", password=PASSWORD)

    def is_served() -> bool:
        try:
            client.bucket("default").get("k")
        except cw.Unauthenticated:
            return False
        return True

    assert is_served()
    secure_node.run("user", "delete", "temp")
    eventually(lambda: not is_served())
    secure_node.run("user", "add", "temp", "--role=read", stdin=PASSWORD)
    eventually(is_served)
    secure_node.run("user", "delete", "temp")


def test_a_url_logs_in_by_password_or_certificate(secure_node: LocalCluster) -> None:
    host, files = secure_node.endpoints[0], secure_node.directory / "admin"
    for url in (
        f"cartwheels://shop:{quote(PASSWORD)}@{host}?ca={files}/ca.crt",
        f"cartwheels://{host}?ca={files}/ca.crt&cert={files}/client.crt&key={files}/client.key",
    ):
        with cw.Client.from_url(url, **PATIENT) as client:
            assert not client.bucket("default").get("missing")


def test_each_new_connection_asks_for_credentials(
    connect: Connect, secure_node: LocalCluster
) -> None:
    passwords = ["guesswork", PASSWORD]
    bucket = connect(
        secure_node.endpoints, tls=tls(secure_node), credentials=lambda: ("shop", passwords.pop(0))
    ).bucket("default")
    with pytest.raises(cw.Unauthenticated):
        bucket.get("k")
    # The second request uses the connection of the first.
    assert not bucket.get("k")
    assert not bucket.get("k")
    assert not passwords


def test_a_failure_of_the_callback_is_a_failed_login(
    connect: Connect, secure_node: LocalCluster
) -> None:
    client = connect(
        secure_node.endpoints, tls=tls(secure_node), credentials=lambda: Path("/none").read_text()
    )
    with pytest.raises(cw.Unauthenticated, match="`credentials` raised FileNotFoundError"):
        client.bucket("default").get("k")


def test_a_user_has_two_passwords_until_the_old_one_is_dropped(secure_node: LocalCluster) -> None:
    def logs_in(password: str) -> bool:
        login: Any = {"tls": tls(secure_node), "user": "twice", "password": password}
        with cw.Client(secure_node.endpoints, **login, **PATIENT) as client:
            try:
                return not client.bucket("default").get("k")
            except cw.Unauthenticated:
                return False

    secure_node.run("user", "add", "twice", "--role=read", stdin=PASSWORD)
    secure_node.run("user", "passwd", "twice", "--keep-old", stdin="battery staple")
    assert (logs_in(PASSWORD), logs_in("battery staple")) == (True, True)
    secure_node.run("user", "drop-old-password", "twice")
    assert (logs_in(PASSWORD), logs_in("battery staple")) == (False, True)


def test_a_node_of_another_ca_is_not_trusted(
    connect: Connect, secure_node: LocalCluster, tmp_path: Path
) -> None:
    secure_node.run("cert", "ca", f"--dir={tmp_path / 'ca'}")
    client = connect(secure_node.endpoints[0], tls=cw.Tls.from_directory(tmp_path / "ca"))
    with pytest.raises(cw.Unreachable, match="CERTIFICATE_VERIFY_FAILED"):
        client.bucket("default").get("k")


def test_the_host_name_is_verified(
    connect: Connect, secure_node: LocalCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    resolve = socket.getaddrinfo
    monkeypatch.setattr(socket, "getaddrinfo", lambda _, *rest: resolve("127.0.0.1", *rest))
    endpoint = secure_node.endpoints[0].replace("127.0.0.1", "impostor.test")
    with pytest.raises(cw.Unreachable, match="mismatch"):
        connect(endpoint, tls=tls(secure_node, "admin")).bucket("default").get("k")


def test_a_password_is_never_sent_without_tls() -> None:
    with pytest.raises(ValueError, match="needs `tls`"):
        cw.Client("localhost:7400", user="shop", password=PASSWORD)
    with pytest.raises(ValueError, match="needs `tls`"):
        cw.Client("localhost:7400", credentials=lambda: ("shop", PASSWORD))
    with pytest.raises(TypeError, match="`tls` must be"):
        cw.AsyncClient("localhost:7400", tls=False, user="shop", password=PASSWORD)  # type: ignore[arg-type]


@pytest.mark.skipif(shutil.which("openssl") is None, reason="needs openssl")
def test_an_intermediate_ca_is_enough_to_trust(
    connect: Connect, fake: Callable[..., FakeNode], tmp_path: Path
) -> None:
    new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    for name, options in {
        "root": "",
        "ca": "-CA root.crt -CAkey root.key",
        "node": "-CA ca.crt -CAkey ca.key -addext subjectAltName=DNS:localhost",
    }.items():
        command = f"{new} -subj /CN={name} -keyout {name}.key -out {name}.crt {options}"
        subprocess.run(command.split(), cwd=tmp_path, check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "node.crt", tmp_path / "node.key")
    endpoint = fake(echo, tls=context).endpoint.replace("127.0.0.1", "localhost")
    client = connect(endpoint, tls=cw.Tls.from_directory(tmp_path))
    assert client.bucket("b").get("k").value() == b"k"
