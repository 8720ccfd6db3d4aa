#!/bin/sh
# moto 5.2.7: a DynamoDB stream has records of a transaction that was cancelled.
#
# One would expect: a cancelled TransactWriteItems changes nothing, so neither the table nor its stream has its put.
#
# What happens: the table lacks the item, but an iterator that was opened before the transaction gets an INSERT of it.
#
# Why it matters: moto can't be an oracle for our Streams, and a consumer that is tested on it sees changes that never were.
#
# Needs Python 3 with venv. Exits with 1 if the behaviour has changed.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
python3 -m venv venv
venv/bin/pip install --quiet --disable-pip-version-check --no-compile 'moto[dynamodb]==5.2.7' boto3==1.45.11
venv/bin/python - <<'PYTHON'
import sys

import boto3
import moto

print("moto", moto.__version__)
with moto.mock_aws():
    client, streams = (boto3.client(name, region_name="us-east-1") for name in ("dynamodb", "dynamodbstreams"))
    arn = client.create_table(
        TableName="orders",
        BillingMode="PAY_PER_REQUEST",
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
        StreamSpecification={"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"},
    )["TableDescription"]["LatestStreamArn"]
    shard = streams.describe_stream(StreamArn=arn)["StreamDescription"]["Shards"][0]["ShardId"]
    iterator = streams.get_shard_iterator(StreamArn=arn, ShardId=shard, ShardIteratorType="TRIM_HORIZON")
    put = {"TableName": "orders", "Item": {"id": {"S": "7"}}}
    check = {"TableName": "orders", "Key": {"id": {"S": "absent"}}, "ConditionExpression": "attribute_exists(id)"}
    try:
        client.transact_write_items(TransactItems=[{"Put": put}, {"ConditionCheck": check}])
        sys.exit("the transaction has committed")
    except client.exceptions.TransactionCanceledException:
        print("the transaction was cancelled")
    items = client.scan(TableName="orders")["Items"]
    records = streams.get_records(ShardIterator=iterator["ShardIterator"])["Records"]

events = [(record["eventName"], record["dynamodb"]["Keys"]["id"]["S"]) for record in records]
print("items:  ", items)
print("records:", events)
sys.exit(0 if (items, events) == ([], [("INSERT", "7")]) else 1)
PYTHON
