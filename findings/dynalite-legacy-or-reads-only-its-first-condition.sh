#!/bin/sh
# dynalite 4.0.0: a filter with `ConditionalOperator: OR` looks only at its first condition.
#
# One would expect: an item that meets either condition is found, in whichever order they are written.
#
# What happens: the item is found only if the condition that it meets comes first. There is no error.
#
# Why it matters: dynalite is an oracle of our differential test of the DynamoDB API, and can't judge these requests.
#
# Needs Node.js 20 and npm. Exits with 1 if the behaviour has changed.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --prefix . dynalite@4.0.0

timeout 60 node - <<'END'
console.log('dynalite', require('dynalite/package.json').version);
const server = require('dynalite')({createTableMs: 0});
const call = (operation, request) => fetch(`http://127.0.0.1:${server.address().port}`, {
  method: 'POST',
  headers: {
    'Content-Type': 'application/x-amz-json-1.0',
    'X-Amz-Target': `DynamoDB_20120810.${operation}`,
    'X-Amz-Date': '20270101T000000Z',
    Authorization: 'AWS4-HMAC-SHA256 Credential=test, SignedHeaders=host, Signature=test',
  },
  body: JSON.stringify({TableName: 'people', ...request}),
}).then(reply => reply.json());

server.listen(0, '127.0.0.1', async () => {
  await call('CreateTable', {
    BillingMode: 'PAY_PER_REQUEST',
    KeySchema: [{AttributeName: 'id', KeyType: 'HASH'}],
    AttributeDefinitions: [{AttributeName: 'id', AttributeType: 'S'}],
  });
  while ((await call('DescribeTable')).Table.TableStatus !== 'ACTIVE');
  await call('PutItem', {Item: {id: {S: 'ada'}, phone: {S: '555'}}});
  const exists = {ComparisonOperator: 'NOT_NULL'};
  const counts = [];
  for (const ScanFilter of [{phone: exists, email: exists}, {email: exists, phone: exists}]) {
    counts.push((await call('Scan', {ScanFilter, ConditionalOperator: 'OR'})).Count);
    console.log(Object.keys(ScanFilter).join(' OR '), 'finds', counts.at(-1));
  }
  process.exit(counts.join() === '1,0' ? 0 : 1);
});
END
