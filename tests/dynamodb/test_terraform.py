"""The calls of Terraform's AWS provider that need more than a table."""

import boto3
import pytest
from cartwheel_client.testing import LocalCluster

from sdk import SMALL_CLUSTER, connect, create_table, refused, url_of

ENCRYPTED = {"Enabled": True, "SSEType": "KMS"}


@pytest.mark.parametrize(("service", "call"), [("sts", "get_caller_identity"), ("iam", "get_user")])
def test_a_call_for_the_account_is_refused_with_the_settings_that_skip_it(cluster, service, call):
    client = boto3.client(service, endpoint_url=url_of(cluster))
    for setting in ("skip_credentials_validation", "skip_requesting_account_id"):
        with refused("InvalidAction", setting):
            getattr(client, call)()


def test_encryption_is_refused_with_the_setting_that_declares_it(client):
    with refused("ValidationException", "storage.encrypted_volume"):
        create_table(client, SSESpecification=ENCRYPTED)


def test_a_table_on_encrypted_volumes_reports_the_encryption_that_it_has_asked_for(tmp_path):
    with LocalCluster(tmp_path, nodes=1, settings=SMALL_CLUSTER | {"storage.encrypted_volume": "true"}) as node:
        client = connect(url_of(node))

        def status(table):
            return client.describe_table(TableName=table)["Table"].get("SSEDescription", {}).get("Status")

        plain, encrypted = create_table(client), create_table(client, SSESpecification=ENCRYPTED)
        client.update_table(TableName=encrypted, TableClass="STANDARD")
        assert (status(plain), status(encrypted)) == (None, "ENABLED")
        client.update_table(TableName=plain, SSESpecification=ENCRYPTED)
        client.update_table(TableName=encrypted, SSESpecification={"Enabled": False})
        assert (status(plain), status(encrypted)) == ("ENABLED", None)
        with refused("ValidationException", "KMSMasterKeyId"):
            create_table(client, SSESpecification=ENCRYPTED | {"KMSMasterKeyId": "alias/shop"})
