#!/bin/sh
# dynoxide 1.5.0 (the crate dynoxide-rs 3.2.0): an UpdateItem that creates its item returns old attributes.
#
# One would expect: with `ReturnValues: ALL_OLD`, the reply has no `Attributes` if there was no item, as for PutItem.
# That is how a program learns whether its update has created the item.
#
# What happens: the reply has the key, as if the item had existed.
#
# Why it matters: dynoxide is an oracle of our differential test of the DynamoDB API, and we must not follow it here.
#
# Needs curl, a free port 18655, and cargo unless dynoxide 1.5.0 is on PATH. Exits with 1 if the behaviour has changed.
set -eu
folder=$(mktemp -d)
server=
trap '[ -z "$server" ] || kill "$server"; rm -rf "$folder"' EXIT
cd "$folder"
if ! dynoxide --version 2>/dev/null | grep -q ' 1\.5\.0$'; then
    cargo install --quiet --debug --root . dynoxide-rs --version 3.2.0
    PATH=$folder/bin:$PATH
fi
dynoxide --version
dynoxide --port 18655 --log quiet &
server=$!

call() {
    curl --silent --fail --noproxy '*' --retry 5 --retry-connrefused http://127.0.0.1:18655 \
        -H 'Content-Type: application/x-amz-json-1.0' -H "X-Amz-Target: DynamoDB_20120810.$1" \
        -H 'Authorization: AWS4-HMAC-SHA256 Credential=test, SignedHeaders=host, Signature=test' \
        -H 'X-Amz-Date: 20270101T000000Z' --data "{\"TableName\": \"people\", $2}"
}
call CreateTable '"BillingMode": "PAY_PER_REQUEST", "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
    "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}]' >/dev/null
put=$(call PutItem '"Item": {"id": {"S": "ada"}}, "ReturnValues": "ALL_OLD"')
update=$(call UpdateItem '"Key": {"id": {"S": "bob"}}, "ReturnValues": "ALL_OLD",
    "UpdateExpression": "ADD visits :one", "ExpressionAttributeValues": {":one": {"N": "1"}}')
echo "PutItem of a new item:    $put"
echo "UpdateItem of a new item: $update"
[ "$put" = '{}' ] && [ "$update" = '{"Attributes":{"id":{"S":"bob"}}}' ]
