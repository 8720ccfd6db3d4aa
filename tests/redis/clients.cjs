// `node clients.cjs LIBRARY URL`: everyday calls of node-redis or ioredis, with their default settings.
const { deepEqual, rejects } = require("node:assert/strict");

const [library, url] = process.argv.slice(2);
const [text, number, hash] = ["text", "number", "hash"].map((name) => `${library}:${name}`);

async function common(client) {
  deepEqual(await client.set(text, "grüß"), "OK");
  deepEqual(await client.get(text), "grüß");
  deepEqual(await client.get(number), null);
  const totals = Array.from({ length: 100 }, (_, index) => index + 1);
  deepEqual(await Promise.all(totals.map(() => client.incr(number))), totals);
  await rejects(client.incr(text), /not an integer/);
}

async function nodeRedis() {
  const client = await require("redis").createClient({ url }).connect();
  await common(client);
  await client.hSet(hash, { a: "1" });
  deepEqual({ ...(await client.hGetAll(hash)) }, { a: "1" });
  deepEqual(await client.multi().incr(number).expire(number, 600).exec(), [101, 1]);
  const keys = [];
  for await (const page of client.scanIterator({ MATCH: `${library}:*`, COUNT: 2 })) keys.push(...page);
  deepEqual(keys.sort(), [hash, number, text]);
  await client.close();
}

async function ioredis() {
  const client = new (require("ioredis"))(url);
  await common(client);
  await client.hset(hash, { a: "1" });
  deepEqual(await client.hgetall(hash), { a: "1" });
  deepEqual(await client.multi().incr(number).expire(number, 600).exec(), [[null, 101], [null, 1]]);
  const pages = await client.scanStream({ match: `${library}:*`, count: 2 }).toArray();
  deepEqual(pages.flat().sort(), [hash, number, text]);
  await client.quit();
}

({ "node-redis": nodeRedis, ioredis })[library]();
