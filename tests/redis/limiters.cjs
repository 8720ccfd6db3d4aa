// `node limiters.cjs LIBRARY URL URL URL`: a rate limiter or a lock, with one client for each node.
const { deepEqual, rejects } = require("node:assert/strict");
const { once } = require("node:events");
const Redis = require("ioredis");

const [library, ...urls] = process.argv.slice(2);
const key = `limiters:${library}`;
const DAY_MS = 86_400_000;
const threeOfTen = (admitted, refused) => [...Array(3).fill(admitted), ...Array(7).fill(refused)];

async function ten(request) {
  const results = [];
  for (let number = 0; number < 10; number++) results.push(await request(number % urls.length));
  return results;
}

async function rateLimiterFlexible(clients) {
  const { RateLimiterRedis, RateLimiterRes } = require("rate-limiter-flexible");
  const limiters = clients.map((storeClient) => new RateLimiterRedis({ storeClient, points: 3, duration: 86_400 }));
  // It rejects both for a refusal and for an error.
  const refusal = (reason) => (reason instanceof RateLimiterRes ? false : reason);
  const consume = (node) => limiters[node].consume(key).then(() => true, refusal);
  deepEqual(await ten(consume), threeOfTen(true, false));
  deepEqual((await limiters[1].get(key)).consumedPoints, 10);
  deepEqual(await limiters[2].delete(key), true);
  deepEqual(await consume(0), true);
}

async function expressRateLimit(clients) {
  const { rateLimit } = require("express-rate-limit");
  const { RedisStore } = require("rate-limit-redis");
  const app = require("express")();
  const limiters = clients.map((client, node) => {
    const store = new RedisStore({ sendCommand: (...words) => client.call(...words) });
    const limiter = rateLimit({ store, limit: 3, windowMs: DAY_MS, keyGenerator: () => key });
    app.get(`/${node}`, limiter, (_, response) => response.end());
    return limiter;
  });
  const server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
  const get = async (node) => (await fetch(`http://127.0.0.1:${server.address().port}/${node}`)).status;
  deepEqual(await ten(get), threeOfTen(200, 429));
  deepEqual((await limiters[1].getKey(key)).totalHits, 10);
  await limiters[2].resetKey(key);
  deepEqual(await get(0), 200);
  server.close().closeAllConnections();
}

async function redlock(clients) {
  const Redlock = require("redlock");
  // It reports an error like a held lock, except by this event.
  const errors = [];
  const [one, other] = clients.map((client) =>
    new Redlock([client], { retryCount: 0 }).on("clientError", (error) => errors.push(error)),
  );
  for (const keys of [[key], [`${key}:a`, `${key}:b`]]) {
    const lock = await one.lock(keys, DAY_MS);
    await rejects(other.lock([`${key}:free`, keys.at(-1)], DAY_MS), { name: "LockError" });
    await lock.extend(3 * DAY_MS);
    deepEqual((await clients[2].pttl(keys.at(-1))) > 2 * DAY_MS, true);
    await lock.unlock();
    await (await other.lock([`${key}:free`, ...keys], DAY_MS)).unlock();
  }
  deepEqual(errors, []);
}

const ONE_ATTEMPT = { lockTimeout: DAY_MS, acquireTimeout: DAY_MS, acquireAttemptsLimit: 1, refreshInterval: 0 };
const refreshing = ({ identifier }) => ({ ...ONE_ATTEMPT, identifier, acquiredExternally: true });

async function semaphore(clients) {
  const { Semaphore } = require("redis-semaphore");
  const acquire = (node, options = ONE_ATTEMPT) => new Semaphore(clients[node], key, 3, options).tryAcquire();
  const first = new Semaphore(clients[0], key, 3, ONE_ATTEMPT);
  deepEqual(await first.tryAcquire(), true);
  deepEqual(await acquire(1, refreshing(first)), true);
  await first.release();
  deepEqual(await acquire(1, refreshing(first)), false);
  deepEqual(await ten(acquire), threeOfTen(true, false));
}

async function mutex(clients) {
  const { Mutex } = require("redis-semaphore");
  const [one, other] = clients.map((client) => new Mutex(client, key, ONE_ATTEMPT));
  deepEqual([await one.tryAcquire(), await other.tryAcquire()], [true, false]);
  deepEqual(await new Mutex(clients[2], key, refreshing(one)).tryAcquire(), true);
  await one.release();
  deepEqual([await other.tryAcquire(), await one.tryAcquire()], [true, false]);
}

const limiters = { "rate-limiter-flexible": rateLimiterFlexible, "express-rate-limit": expressRateLimit };
const clients = urls.map((url) => new Redis(url));
// A failure is an unhandled rejection. The status also tells if the test has never finished.
process.exitCode = 1;
({ ...limiters, redlock, semaphore, mutex })[library](clients).then(() => {
  process.exitCode = 0;
  for (const client of clients) client.disconnect();
});
