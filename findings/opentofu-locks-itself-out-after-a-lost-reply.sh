#!/bin/sh
# OpenTofu 1.11.5: after one lost reply from DynamoDB, the S3 backend fails on its own state lock, and leaves it behind.
#
# One would expect: a lock has a random id, so a client that finds its own id knows that it holds the lock.
#
# What happens: the AWS SDK repeats the conditional put, which fails on its first attempt. OpenTofu reads the lock,
# prints it as another's, and exits. Later runs fail too, until someone runs `tofu force-unlock`.
#
# Why it matters: a server can't leave lost replies to its clients. Both attempts have the same header
# amz-sdk-invocation-id, by which Cartwheel gives a retry the outcome of its first attempt.
#
# Needs Linux, Node.js with npm, and micromamba; dynalite stands in for DynamoDB. Exits with 1 if the behaviour has changed.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
micromamba create --yes --quiet --prefix "$folder/packages" \
    --override-channels --channel conda-forge opentofu=1.11.5 >install.log 2>&1 || { cat install.log; exit 1; }
npm install --silent --ignore-scripts --no-audit --prefix . dynalite@4.0.0
export PATH="$folder/packages/bin:$PATH" TF_CLI_CONFIG_FILE=/dev/null
tofu version

cat >main.tf <<'TOFU'
terraform {
  backend "s3" {
    bucket                      = "state"
    key                         = "state"
    dynamodb_table              = "locks"
    region                      = "us-east-1"
    access_key                  = "any"
    secret_key                  = "any"
    use_path_style              = true
    skip_credentials_validation = true
    skip_requesting_account_id  = true
  }
}
TOFU

node - <<'JAVASCRIPT'
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const http = require("node:http");

const listen = (server) =>
  new Promise((done) => server.listen(0, "127.0.0.1", () => done(`http://127.0.0.1:${server.address().port}`)));
const tofu = (command) =>
  new Promise((done) => execFile("tofu", [command, "-no-color"], { timeout: 120000 }, (error, _, text) =>
    done(error ? text.match(/Error: (.*)/)[1] : "ok")));

async function main() {
  const dynamodb = await listen(require("dynalite")({ createTableMs: 0 }));
  const created = await fetch(dynamodb, {
    method: "POST",
    headers: {
      "Content-Type": "application/x-amz-json-1.0",
      "X-Amz-Target": "DynamoDB_20120810.CreateTable",
      "X-Amz-Date": "20270101T000000Z",
      Authorization: "AWS4-HMAC-SHA256 Credential=any, SignedHeaders=host, Signature=any",
    },
    body: JSON.stringify({
      TableName: "locks",
      BillingMode: "PAY_PER_REQUEST",
      AttributeDefinitions: [{ AttributeName: "LockID", AttributeType: "S" }],
      KeySchema: [{ AttributeName: "LockID", KeyType: "HASH" }],
    }),
  });
  assert(created.ok);

  // An empty bucket is enough for a plan.
  process.env.AWS_ENDPOINT_URL_S3 = await listen(http.createServer((request, reply) => {
    if (request.url.includes("list-type")) reply.end("<ListBucketResult/>");
    else reply.writeHead(404).end("<Error><Code>NoSuchKey</Code></Error>");
  }));
  const puts = [];
  process.env.AWS_ENDPOINT_URL_DYNAMODB = await listen(http.createServer((request, reply) => {
    const { method, headers } = request;
    const isLost = headers["x-amz-target"].endsWith("PutItem") && puts.push(headers["amz-sdk-invocation-id"]) === 2;
    request.pipe(http.request(dynamodb, { method, headers, agent: false }, (result) => {
      if (isLost) reply.destroy();
      else result.pipe(reply.writeHead(result.statusCode, result.headers));
    }));
  }));

  assert.equal(await tofu("init"), "ok");
  const plans = { before: await tofu("plan"), withALostReply: await tofu("plan"), after: await tofu("plan") };
  console.log(plans, "\ninvocation ids of the puts:", puts);
  const locked = "Error acquiring the state lock";
  assert.deepEqual(plans, { before: "ok", withALostReply: locked, after: locked });
  assert.equal(puts[1], puts[2]);
  process.exit(0);
}
main();
JAVASCRIPT
