"""Access keys and roles with TLS, and the requests that a port refuses."""

import contextlib
import http.client
import json
import re
import ssl
from datetime import datetime, timedelta, timezone
from urllib.parse import urlsplit

import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from cartwheel_client.testing import LocalCluster, free_port

from sdk import (
    SMALL_CLUSTER,
    connect,
    create_table,
    error_of,
    get,
    increment,
    item,
    new_name,
    put,
    query_index,
    refused,
    scan,
    stream_of,
    url_of,
)

MIB = 1 << 20


class TlsNode(LocalCluster):
    def __init__(self, directory):
        self.address = f"127.0.0.1:{free_port()}"
        self.url = f"https://{self.address}"
        self.authority = str(directory / "admin/ca.crt")
        super().__init__(directory, nodes=1, tls=True, settings=SMALL_CLUSTER | {"listen.dynamodb": self.address})

    def add_user(self, roles):
        """`roles` maps tables to roles. Returns the user's name."""
        user = new_name()
        self.run("user", "add", user, "--certificate")
        for table, role in roles.items():
            self.run("user", "grant", user, role, f"--bucket={table}")
        return user

    def add_key(self, user):
        variables = dict(re.findall(r"(AWS_\w+)=(\S+)", self.run("user", "add-access-key", user)))
        return Credentials(variables["AWS_ACCESS_KEY_ID"], variables["AWS_SECRET_ACCESS_KEY"])

    def client(self, key, service="dynamodb"):
        secrets = {"aws_access_key_id": key.access_key, "aws_secret_access_key": key.secret_key}
        return connect(self.url, service, verify=self.authority, **secrets)


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with TlsNode(tmp_path_factory.mktemp("tls")) as node:
        yield node


@pytest.fixture(scope="module")
def admin_key(node):
    return node.add_key("admin")


@pytest.fixture(scope="module")
def admin(node, admin_key):
    return node.client(admin_key)


@pytest.fixture
def orders(admin):
    return create_table(admin)


@pytest.fixture
def connection(node):
    context = ssl.create_default_context(cafile=node.authority)
    with contextlib.closing(http.client.HTTPSConnection(node.address, context=context, timeout=60)) as connection:
        yield connection


@pytest.fixture
def plain_connection(cluster):
    with contextlib.closing(http.client.HTTPConnection(urlsplit(url_of(cluster)).netloc, timeout=60)) as connection:
        yield connection


def put_request(url, table, new, key=None):
    headers = {"X-Amz-Target": "DynamoDB_20120810.PutItem", "Content-Type": "application/x-amz-json-1.0"}
    request = AWSRequest("POST", url, headers, json.dumps({"TableName": table, "Item": new}))
    if key:
        SigV4Auth(key, "dynamodb", "eu-north-1").add_auth(request)
    return request


def send(connection, request):
    """The name of the error, or None."""
    connection.request("POST", "/", request.data, dict(request.headers))
    reply = connection.getresponse()
    body = json.load(reply)
    return None if reply.status == 200 else body["__type"].rpartition("#")[2]


def test_the_javascript_sdk_signs_with_an_access_key(run_javascript, node, admin, admin_key):
    key = {"AWS_ACCESS_KEY_ID": admin_key.access_key, "AWS_SECRET_ACCESS_KEY": admin_key.secret_key}
    run_javascript("sdk", node.url, "signed", NODE_EXTRA_CA_CERTS=node.authority, **key)
    assert admin.scan(TableName="signed")["Count"] == 6


def calls_by_least_role(client, table, arn):
    key = {"TableName": table, "Key": item("a")}
    check = key | {"ConditionExpression": "attribute_not_exists(absent)"}
    expiry = {"Enabled": True, "AttributeName": "expires"}
    recovery = {"PointInTimeRecoveryEnabled": True}
    return {
        None: [client.list_tables],
        "read": [
            lambda: client.get_item(**key),
            lambda: scan(client, table),
            lambda: scan(client, table, IndexName="by-color"),
            lambda: query_index(client, table, "red"),
            lambda: client.batch_get_item(RequestItems={table: {"Keys": [item("a")]}}),
            lambda: client.transact_get_items(TransactItems=[{"Get": key}]),
            lambda: client.transact_write_items(TransactItems=[{"ConditionCheck": check}]),
            lambda: client.describe_table(TableName=table),
            lambda: client.describe_time_to_live(TableName=table),
            lambda: client.list_tags_of_resource(ResourceArn=arn),
            lambda: client.describe_continuous_backups(TableName=table),
        ],
        "write": [
            lambda: put(client, table, item("b", color="red")),
            lambda: client.update_item(**increment(table, "a")),
            lambda: client.delete_item(**key),
            lambda: client.batch_write_item(RequestItems={table: [{"PutRequest": {"Item": item("c")}}]}),
            lambda: client.transact_write_items(TransactItems=[{"Delete": key}]),
        ],
        "admin": [
            lambda: client.tag_resource(ResourceArn=arn, Tags=[{"Key": "team", "Value": "shop"}]),
            lambda: client.untag_resource(ResourceArn=arn, TagKeys=["team"]),
            lambda: client.update_time_to_live(TableName=table, TimeToLiveSpecification=expiry),
            lambda: client.update_table(TableName=table, DeletionProtectionEnabled=False),
            lambda: client.update_continuous_backups(TableName=table, PointInTimeRecoverySpecification=recovery),
            lambda: client.update_table(TableName=table, **stream_of()),
            lambda: client.delete_table(TableName=table),
        ],
    }


@pytest.mark.parametrize("role", [None, "read", "write", "admin"])
def test_a_role_allows_its_operations_and_no_others(node, admin, orders, role):
    put(admin, orders, item("a", color="red"))
    arn = admin.describe_table(TableName=orders)["Table"]["TableArn"]
    client = node.client(node.add_key(node.add_user({orders: role} if role else {})))
    expected = None
    for least_role, calls in calls_by_least_role(client, orders, arn).items():
        assert [error_of(call) for call in calls] == [expected] * len(calls), least_role
        if least_role == role:
            expected = "AccessDeniedException"
    with refused("AccessDeniedException"):
        create_table(client)


@pytest.mark.parametrize(("role", "expected"), [(None, "AccessDeniedException"), ("read", None)])
def test_a_stream_needs_the_role_read_on_its_table_also_with_the_iterator_of_another_user(
    node, admin, admin_key, orders, role, expected
):
    table, admins = create_table(admin, **stream_of()), node.client(admin_key, "dynamodbstreams")
    arn = admin.describe_table(TableName=table)["Table"]["LatestStreamArn"]
    (shard,) = admins.describe_stream(StreamArn=arn)["StreamDescription"]["Shards"]
    start = {"StreamArn": arn, "ShardId": shard["ShardId"], "ShardIteratorType": "TRIM_HORIZON"}
    iterator = admins.get_shard_iterator(**start)["ShardIterator"]
    streams = node.client(node.add_key(node.add_user({table if role else orders: "read"})), "dynamodbstreams")
    calls = [
        lambda: streams.list_streams(TableName=table),
        lambda: streams.describe_stream(StreamArn=arn),
        lambda: streams.get_shard_iterator(**start),
        lambda: streams.get_records(ShardIterator=iterator),
    ]
    assert [error_of(call) for call in calls] == [expected] * len(calls)


def test_a_batch_or_a_transaction_needs_a_role_on_each_of_its_tables(node, admin, orders):
    prices = create_table(admin)
    hidden = create_table(admin)
    client = node.client(node.add_key(node.add_user({orders: "write", prices: "read"})))
    new = item("a", color="red")

    def put_after_a_check_of(table):
        check = {"TableName": table, "Key": item("a"), "ConditionExpression": "attribute_not_exists(id)"}
        actions = [{"Put": {"TableName": orders, "Item": new}}, {"ConditionCheck": check}]
        client.transact_write_items(TransactItems=actions)

    with refused("AccessDeniedException"):
        client.batch_write_item(RequestItems={table: [{"PutRequest": {"Item": new}}] for table in (orders, prices)})
    with refused("AccessDeniedException"):
        client.batch_get_item(RequestItems={table: {"Keys": [item("a")]} for table in (orders, hidden)})
    with refused("AccessDeniedException"):
        client.transact_write_items(TransactItems=[{"Update": increment(table, "a")} for table in (orders, prices)])
    with refused("AccessDeniedException"):
        put_after_a_check_of(hidden)
    assert scan(admin, orders) == scan(admin, prices) == []
    put_after_a_check_of(prices)
    assert query_index(client, orders, "red") == [new]


def test_an_item_that_a_user_may_only_read_decides_a_write_of_another_table(node, admin, orders):
    prices = create_table(admin)
    put(admin, prices, item("tea", price=3))
    client = node.client(node.add_key(node.add_user({orders: "write", prices: "read"})))

    def order_at(price):
        check = {"TableName": prices, "Key": item("tea"), "ConditionExpression": "price = :price"}
        check["ExpressionAttributeValues"] = {":price": {"N": str(price)}}
        actions = [{"ConditionCheck": check}, {"Put": {"TableName": orders, "Item": item(price)}}]
        client.transact_write_items(TransactItems=actions)

    with refused("TransactionCanceledException", "[ConditionalCheckFailed, None]"):
        order_at(2)
    order_at(3)
    assert scan(admin, orders) == [item(3)]
    assert scan(admin, prices) == [item("tea", price=3)]


def test_a_request_needs_a_known_key_and_its_secret(node, connection, admin, admin_key, orders):
    for key, error in (
        (None, "MissingAuthenticationTokenException"),
        (Credentials("unknown", admin_key.secret_key), "UnrecognizedClientException"),
        (Credentials(admin_key.access_key, "wrong"), "InvalidSignatureException"),
    ):
        assert send(connection, put_request(node.url, orders, item("a"), key)) == error
    assert scan(admin, orders) == []


def test_a_large_request_with_an_unknown_key_gets_its_error_at_the_first_attempt(node, connection, orders):
    request = put_request(node.url, orders, item("a", text="x" * 3 * MIB), Credentials("unknown", "wrong"))
    assert send(connection, request) == "UnrecognizedClientException"


def test_a_signature_covers_the_body(node, connection, admin, admin_key, orders):
    request = put_request(node.url, orders, item("signed"), admin_key)
    assert send(connection, request) is None
    request.data = request.data.replace("signed", "edited")
    assert send(connection, request) == "InvalidSignatureException"
    assert scan(admin, orders) == [item("signed")]


def test_a_signature_is_valid_for_15_minutes(node, connection, admin, admin_key, orders, monkeypatch):
    for minutes, error in ((-14, None), (-16, "InvalidSignatureException"), (16, "InvalidSignatureException")):
        date = datetime.now(timezone.utc) + timedelta(minutes=minutes)
        with monkeypatch.context() as patch:
            patch.setattr("botocore.auth.get_current_datetime", lambda date=date: date)
            assert send(connection, put_request(node.url, orders, item(minutes), admin_key)) == error
    assert scan(admin, orders) == [item(-14)]


class SignerWithDate(SigV4Auth):
    def __init__(self, key, date_format):
        super().__init__(key, "dynamodb", "eu-north-1")
        self.date_format = date_format

    def _set_necessary_date_headers(self, request):
        date = datetime.strptime(request.context["timestamp"], "%Y%m%dT%H%M%SZ")
        request.headers["Date"] = date.strftime(self.date_format)


@pytest.mark.parametrize("date_format", ["%Y%m%dT%H%M%SZ", "%a, %d %b %Y %H:%M:%S GMT"], ids=["iso", "http"])
def test_a_signature_may_have_its_time_in_the_header_date(
    node, connection, admin, admin_key, orders, monkeypatch, date_format
):
    for minutes, error in ((0, None), (-16, "InvalidSignatureException")):
        date = datetime.now(timezone.utc) + timedelta(minutes=minutes)
        request = put_request(node.url, orders, item(minutes))
        with monkeypatch.context() as patch:
            patch.setattr("botocore.auth.get_current_datetime", lambda date=date: date)
            SignerWithDate(admin_key, date_format).add_auth(request)
        assert "X-Amz-Date" not in request.headers
        assert send(connection, request) == error
    assert scan(admin, orders) == [item(0)]


def test_a_deleted_key_is_refused_on_an_open_connection(node, connection, admin, orders):
    user = node.add_user({orders: "write"})
    old = node.add_key(user)
    new = node.add_key(user)
    assert send(connection, put_request(node.url, orders, item("a"), old)) is None
    node.run("user", "delete-access-key", user, old.access_key)
    assert connection.sock is not None
    assert send(connection, put_request(node.url, orders, item("b"), old)) == "UnrecognizedClientException"
    assert send(connection, put_request(node.url, orders, item("c"), new)) is None
    node.run("user", "revoke", user, f"--bucket={orders}")
    assert send(connection, put_request(node.url, orders, item("d"), new)) == "AccessDeniedException"
    assert scan(admin, orders) == [item("a"), item("c")]


def test_a_key_is_valid_while_the_cluster_accepts_the_secret_that_signed_when_it_was_added(tmp_path):
    with TlsNode(tmp_path) as node:
        file = tmp_path / "node-1/cluster.secret"
        old = file.read_text().strip()
        new = "5a" * 16
        keys = [node.add_key(node.add_user({}))]
        for secrets, errors in (
            (f"{old},{new}", [None, None]),
            (f"{new},{old}", [None, None, None]),
            (new, ["InvalidSignatureException", "InvalidSignatureException", None, None]),
        ):
            node.stop(1)
            file.write_text(secrets)
            node.restart(1)
            keys.append(node.add_key(node.add_user({})))
            assert [error_of(node.client(key).list_tables) for key in keys] == errors


def test_a_port_with_tls_refuses_plaintext(node, admin, admin_key, orders):
    request = put_request(node.url, orders, item("a"), admin_key)
    with contextlib.closing(http.client.HTTPConnection(node.address, timeout=60)) as plain:
        plain.request("POST", "/", request.data.encode(), dict(request.headers))
        reply = plain.getresponse()
        assert reply.status == 400 and b"TLS" in reply.read()
    assert scan(admin, orders) == []


def test_no_log_store_or_backup_has_a_secret(node, orders, tmp_path):
    key = node.add_key(node.add_user({orders: "write"}))
    put(node.client(key), orders, item("a"))
    with refused("UnrecognizedClientException"):
        node.client(Credentials(key.secret_key, key.access_key)).list_tables()
    node.run("backup", "create", str(tmp_path))
    assert (node.directory / "node-1/log").stat().st_size > 0
    with node.paused(1):
        texts = [
            b"".join(file.read_bytes() for file in folder.rglob("*") if file.is_file())
            for folder in (node.directory, tmp_path)
        ]
    for text in (*texts, node.run("user", "list", "-o", "json").encode()):
        # The key's id shows that no compression hides the secret.
        assert (text.count(key.access_key.encode()) > 0, text.count(key.secret_key.encode())) == (True, 0)


def test_a_port_without_tls_refuses_a_web_page(cluster, plain_connection, client, table):
    request = put_request(url_of(cluster), table, item("a"))
    request.headers["Origin"] = "https://example.com"
    assert send(plain_connection, request) == "AccessDeniedException"
    assert get(client, table, "a") is None
    del request.headers["Origin"]
    assert send(plain_connection, request) is None


def test_a_body_has_at_most_16_mib(cluster, plain_connection, client, table):
    request = put_request(url_of(cluster), table, item("a"))
    request.data = request.data.ljust(16 * MIB)
    assert send(plain_connection, request) is None
    with refused("RequestEntityTooLarge"):
        put(client, table, item("b", text="x" * 16 * MIB))
    assert scan(client, table) == [item("a")]
