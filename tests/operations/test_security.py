"""The commands of SECURITY.md, and what it promises about them."""

import http.client
import ssl

from documents import SECURITY, blocks
from machines import HTTP, eventually


def assert_refused(site, command, reason):
    def check():
        done = site.attempt(f"cartwheel {command}")
        assert done.returncode == 3 and reason in done.stderr, done

    eventually(check)


def test_a_role_on_a_missing_bucket_gets_a_note(cluster):
    typo = cluster.attempt("cartwheel user add typist --certificate --role read --bucket defalut")
    corrected = cluster.attempt("cartwheel user grant typist read --bucket default; cartwheel user delete typist")
    assert (typo.returncode, 'no bucket "defalut"' in typo.stderr) == (0, True)
    assert (corrected.returncode, corrected.stderr) == (0, "")


def test_users_get_and_lose_their_roles_in_the_audit_log(cluster):
    with_certificate, with_password, changes, rotation = blocks(SECURITY, "users-and-roles")
    ada = "--tls trust --user ada --password-file ada.password"
    cluster.run(with_certificate)
    assert_refused(cluster, "get default greeting --tls shop", "shop")
    assert cluster.run(with_password).count("milk") == 2
    assert_refused(cluster, f"put carts cart:1001 eggs {ada}", "ada")

    cluster.run(changes)
    assert_refused(cluster, "bucket list --tls shop", "shop")
    assert_refused(cluster, f"bucket list {ada}", "password")

    cluster.run(rotation)

    audit = cluster.follow(SECURITY, "audit-log")
    assert any("admin" in line and "shop" in line for line in audit.splitlines()), audit
    password = (cluster.home / "ada.password").read_text().strip()
    for node in (1, 2, 3):
        assert password not in (cluster.machine(node) / "log").read_text()


def test_a_cluster_runs_on_certificates_by_openssl(site):
    (openssl,) = blocks(SECURITY, "certificates-by-openssl")
    site.create_cluster(after_init=f"cp -r admin first-admin\n{openssl}")
    assert eventually(lambda: site.run("cartwheel get default greeting -r all")) == "hello"
    assert site.attempt("cartwheel status --tls first-admin --timeout 500").returncode != 0


def connect(cluster, certificate):
    """A connection to node 1 that is never opened again."""
    context = ssl.create_default_context(cafile=cluster.home / "ca/ca.crt")
    context.check_hostname = False
    context.load_cert_chain(cluster.home / certificate / "client.crt", cluster.home / certificate / "client.key")
    connection = http.client.HTTPSConnection(cluster.host(1), HTTP, context=context)
    connection.connect()
    connection.auto_open = 0
    return connection


def read_greeting(connection):
    connection.request("GET", "/v1/buckets/default/keys/greeting")
    return connection.getresponse().read()


def has_ended(connection):
    try:
        read_greeting(connection)
    except OSError:
        return True
    return False


def test_a_revocation_ends_the_open_connections_of_that_certificate_alone(cluster):
    cluster.run("cartwheel user add bystander --certificate --role read && cartwheel cert client bystander")
    leaked, other = connect(cluster, "admin"), connect(cluster, "bystander")
    assert read_greeting(leaked) == b"hello"
    cluster.follow(SECURITY, "revoke-a-certificate")

    def check():
        assert read_greeting(other) == b"hello"
        assert has_ended(leaked)

    eventually(check)
    assert read_greeting(other) == b"hello"
    cluster.run("cartwheel user delete bystander")


def test_revoked_certificates_are_refused_and_a_renewed_one_is_not(cluster):
    leaked = ("first-admin", "second-admin")
    for name in leaked:
        cluster.run(f"cp -r admin {name} && cartwheel bucket list --tls {name}")
        cluster.follow(SECURITY, "revoke-a-certificate")

    def check():
        for name in leaked:
            done = cluster.attempt(f"cartwheel bucket list --tls {name} --timeout 2000")
            assert done.returncode != 0 and "revoked" in done.stderr.lower(), done

    eventually(check)
    assert cluster.run("cartwheel get default greeting -r all") == "hello"
    assert "revoked" in cluster.attempt("openssl verify -crl_check -CAfile ca/ca.crt leaked.crt").stderr
    cluster.run("cartwheel cert ca --dir other-ca")
    assert "another CA" in cluster.attempt("cartwheel cert revoke admin/client.crt --ca other-ca").stderr
