// `node libraries.cjs LIBRARY TABLE` creates the table and uses it. The endpoint and the key are in the environment.
const assert = require("node:assert/strict");
const { CreateTableCommand, DynamoDBClient, waitUntilTableExists } = require("@aws-sdk/client-dynamodb");
const { DynamoDBDocument, paginateQuery } = require("@aws-sdk/lib-dynamodb");

const [library, TableName] = process.argv.slice(2);
const client = new DynamoDBClient({});

async function createTable() {
  const keys = (hash, range) => [{ AttributeName: hash, KeyType: "HASH" }, { AttributeName: range, KeyType: "RANGE" }];
  await client.send(new CreateTableCommand({
    TableName,
    BillingMode: "PAY_PER_REQUEST",
    AttributeDefinitions: ["pk", "sk", "gpk", "gsk"].map((AttributeName) => ({ AttributeName, AttributeType: "S" })),
    KeySchema: keys("pk", "sk"),
    GlobalSecondaryIndexes: [{ IndexName: "gsi", KeySchema: keys("gpk", "gsk"), Projection: { ProjectionType: "ALL" } }],
  }));
  await waitUntilTableExists({ client, maxWaitTime: 60 }, { TableName });
}

async function sdk() {
  await createTable();
  const documents = DynamoDBDocument.from(client);
  const Key = { pk: "ada", sk: "profile" };
  const Item = { ...Key, big: 10n ** 30n + 1n, bytes: Uint8Array.of(0, 255), tags: new Set(["é"]), deep: [{ a: null }] };
  await documents.put({ TableName, Item });
  assert.deepEqual((await documents.get({ TableName, Key })).Item, Item);
  const ifAbsent = { TableName, Item, ConditionExpression: "attribute_not_exists(pk)" };
  await assert.rejects(documents.put(ifAbsent), { name: "ConditionalCheckFailedException" });

  const orders = ["1", "2", "3", "4", "5"].map((sk) => ({ pk: "orders", sk }));
  await documents.batchWrite({ RequestItems: { [TableName]: orders.map((Item) => ({ PutRequest: { Item } })) } });
  const query = { TableName, KeyConditionExpression: "pk = :pk", ExpressionAttributeValues: { ":pk": "orders" } };
  const pages = [];
  for await (const page of paginateQuery({ client: documents, pageSize: 2 }, query)) {
    pages.push(page.Items.map((order) => order.sk));
  }
  assert.deepEqual(pages, [["1", "2"], ["3", "4"], ["5"]]);

  const TransactItems = [{ Delete: { TableName, Key: orders[0] } }, { Put: ifAbsent }];
  const error = await documents.transactWrite({ TransactItems }).catch((error) => error);
  assert.deepEqual(error.CancellationReasons.map((reason) => reason.Code), ["None", "ConditionalCheckFailed"]);
}

async function electrodb() {
  const { Entity, Service } = require("electrodb");
  await createTable();
  const text = { type: "string" };
  const task = new Entity({
    model: { service: "board", entity: "task", version: "1" },
    attributes: { project: text, id: text, owner: text, points: { type: "number" } },
    indexes: {
      byProject: { pk: { field: "pk", composite: ["project"] }, sk: { field: "sk", composite: ["id"] } },
      byOwner: { index: "gsi", pk: { field: "gpk", composite: ["owner"] }, sk: { field: "gsk", composite: ["id"] } },
    },
  }, { client, table: TableName });
  const key = (id) => ({ project: "site", id });
  const tasksOf = async (owner) => (await task.query.byOwner({ owner }).go({ pages: "all" })).data.map(({ id }) => id);

  await task.put(["a", "b", "c"].map((id) => ({ ...key(id), owner: "ada", points: 1 }))).go();
  await assert.rejects(task.create({ ...key("a"), owner: "bob" }).go(), /conditional request failed/);
  const patched = await task.patch(key("b")).set({ owner: "bob" }).add({ points: 2 }).go({ response: "all_new" });
  assert.deepEqual(patched.data, { ...key("b"), owner: "bob", points: 3 });
  assert.deepEqual([await tasksOf("ada"), await tasksOf("bob")], [["a", "c"], ["b"]]);
  const large = await task.query.byProject({ project: "site" }).where(({ points }, { gt }) => gt(points, 1)).go();
  assert.deepEqual(large.data, [patched.data]);

  await new Service({ task }).transaction.write(({ task }) => [
    task.remove(key("a")).commit(),
    task.create({ ...key("d"), owner: "bob" }).commit(),
  ]).go();
  assert.deepEqual([await tasksOf("ada"), await tasksOf("bob")], [["c"], ["b", "d"]]);
}

async function onetable() {
  const { Table } = require("dynamodb-onetable");
  const User = {
    pk: { type: String, value: "user#${name}" },
    sk: { type: String, value: "user" },
    name: { type: String, required: true },
    email: { type: String, unique: true },
  };
  const indexes = { primary: { hash: "pk", sort: "sk" } };
  const schema = { format: "onetable:1.1.0", version: "1.0.0", indexes, models: { User } };
  const table = new Table({ client, name: TableName, schema, partial: true });
  await table.createTable();
  const users = table.getModel("User");

  const email = "first@example.com";
  const results = await Promise.allSettled(["ada", "bob", "cy"].map((name) => users.create({ name, email })));
  assert.deepEqual(results.map(({ reason }) => reason?.code ?? "ok").sort(), ["UniqueError", "UniqueError", "ok"]);
  const { name } = results.find((result) => result.value).value;
  await users.update({ name, email: "second@example.com" }, { return: "get" });
  await users.create({ name: "dan", email });
  await assert.rejects(users.create({ name: "eve", email: "second@example.com" }), { code: "UniqueError" });
  await users.remove({ name });
  assert.deepEqual((await users.scan()).map((user) => [user.name, user.email]), [["dan", email]]);
}

({ sdk, electrodb, onetable })[library]().then(() => client.destroy());
