// The node's HTTP API, and the loop that polls it.

const POLL_MS = 1000;
// Longer than the node waits for a silent member, and than the default timeout of a read.
const TIMEOUT_MS = 8000;
const LISTING_MS = 20_000;

// The password lives in this variable only: a reload forgets it, and no other page can make the browser send it.
let authorization = null;
// How far the cluster time is ahead of the browser's clock. Each reply of the key-value API, such as a listing, tells.
let clockOffsetMs = 0;

/** A request without a useful reply. `status` is 0 if the node did not reply at all. */
export class ApiError extends Error {
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

export function toBase64(bytes) {
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
}

export function fromBase64(text) {
  return Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
}

export function setLogin(user, password) {
  authorization = `Basic ${toBase64(new TextEncoder().encode(`${user}:${password}`))}`;
}

export function forgetLogin() {
  authorization = null;
}

/** The time by which values expire, in milliseconds since 1970. */
export function clusterTime() {
  return Date.now() + clockOffsetMs;
}

async function exchange(path, { method, headers, body } = {}) {
  try {
    const response = await fetch(path, {
      method,
      body,
      headers: { ...headers, ...(authorization && { Authorization: authorization }) },
      // Otherwise the browser answers a 401 with its own dialog, and then caches the password.
      credentials: "omit",
      cache: "no-store",
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    const time = response.headers.get("Cartwheel-Time");
    if (time) clockOffsetMs = Number(time) - Date.now();
    return { response, text: await response.text() };
  } catch (error) {
    throw new ApiError(
      0,
      error.name === "TimeoutError" ? "The node did not reply in time." : "The node can't be reached.",
    );
  }
}

/** Keeps the text of each number that JavaScript would change, such as one of 38 digits, for `JSON.stringify`. */
function keepDigits(_, value, { source }) {
  return typeof value === "number" && String(value) !== source ? JSON.rawJSON(source) : value;
}

/** Whether the node is to decode the bucket's keys and values. A browser that would round numbers shows stored ones. */
function isDecoded(bucket) {
  return "rawJSON" in JSON && (Boolean(bucket.table) || bucket.redis_database !== undefined);
}

function parse(text, reviver) {
  try {
    return JSON.parse(text, reviver);
  } catch {
    return null;
  }
}

export async function get(path) {
  return bodyOf(await exchange(path));
}

function bodyOf({ response, text }, reviver) {
  const body = parse(text, reviver);
  // The verdict "unavailable" comes with the status 503, and is a reply like any other.
  if (body !== null && (response.ok || body.verdict)) return body;
  throw new ApiError(response.status, body?.detail ?? `Unexpected reply with HTTP status ${response.status}.`);
}

function bucketPath({ name }) {
  return `/v1/buckets/${encodeURIComponent(name)}`;
}

function toBase64Url(bytes) {
  return toBase64(bytes).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
}

/** The end of a key's path. A stored key travels in base64url, because a browser would resolve ".." as a path. */
function keyPath({ bytes, typed }) {
  return bytes ? `${toBase64Url(bytes)}?encoding=base64url` : `${encodeURIComponent(typed)}?`;
}

/** A read of keys or values, at a path that has a query already. */
async function readData(bucket, path, headers) {
  const reply = await exchange(isDecoded(bucket) ? `${path}&format=json` : path, { headers });
  const body = bodyOf(reply, isDecoded(bucket) ? keepDigits : undefined);
  // The version stays text, because a number would round it to 53 bits.
  return { ...body, version: reply.response.headers.get("Cartwheel-Version") };
}

/** Up to `limit` keys. A busy node ends a page early, even without a key, so this follows the cursor for a while. */
export async function listKeys(bucket, cursor, limit) {
  const listed = { keys: [], attributes: [], next: cursor, incomplete: [] };
  const deadline = Date.now() + LISTING_MS;
  do {
    const query = new URLSearchParams({ cursor: listed.next ?? "", limit: limit - listed.keys.length });
    query.set("partial", "true");
    const page = await readData(bucket, `${bucketPath(bucket)}/keys?${query}`);
    listed.keys.push(...page.keys);
    listed.attributes.push(...page.keys.map((_, index) => page.attributes?.[index]));
    listed.incomplete = [...new Set([...listed.incomplete, ...page.incomplete])];
    listed.next = page.next;
  } while (listed.next && listed.keys.length < limit && Date.now() < deadline);
  return listed;
}

/** Up to `limit` changes after the cursor, without waiting. An empty cursor starts now. */
export function readChanges(bucket, cursor, limit) {
  const query = new URLSearchParams({ cursor, limit, from_now: true, wait_ms: 0 });
  return readData(bucket, `${bucketPath(bucket)}/changes?${query}`);
}

/** One page of a key's changes. Without a cursor, the page begins at the age `since`, or with the oldest change. */
export function readHistory(bucket, { bytes, typed }, { since, cursor }) {
  const key = bytes ? { key: toBase64Url(bytes), encoding: "base64url" } : { key: typed };
  const query = new URLSearchParams({ ...key, ...(cursor ? { cursor } : since && { since }) });
  return readData(bucket, `${bucketPath(bucket)}/history?${query}`);
}

/** With the context of a write, the read sees that write even if its quorums do not overlap. */
export function readKey(bucket, key, context) {
  const headers = context ? { "Cartwheel-Context": context } : {};
  return readData(bucket, `/api${bucketPath(bucket)}/keys/${keyPath(key)}`, headers);
}

/** One page of a query. The bounds travel in the encoding of the partition key. */
export function queryPartition(bucket, { partition, bounds, reverse }, cursor, limit) {
  const query = new URLSearchParams({ cursor: cursor ?? "", limit, reverse });
  for (const [name, text] of bounds) {
    query.set(name, partition.bytes ? toBase64Url(new TextEncoder().encode(text)) : text);
  }
  return readData(bucket, `${bucketPath(bucket)}/partitions/${keyPath(partition)}&${query}`);
}

/** An item in DynamoDB JSON, whose numbers are strings. */
export async function readStoredItem(bucket, key) {
  const { values } = await get(`/api${bucketPath(bucket)}/keys/${keyPath(key)}`);
  if (values.length === 0) throw new ApiError(404, "The item has been deleted since it was read.");
  return JSON.parse(new TextDecoder().decode(fromBase64(values[0].value)));
}

/** Sends a write once, and returns its context. */
async function write(bucket, key, request, ttl) {
  const inDoubt = "The write may have taken effect: read the key before you repeat the write.";
  const path = `${bucketPath(bucket)}/keys/${keyPath(key)}${ttl ? `&ttl=${ttl}` : ""}`;
  const { response, text } = await exchange(path, request).catch((error) => {
    throw new ApiError(0, `${error.message} ${inDoubt}`);
  });
  if (response.ok) return response.headers.get("Cartwheel-Context");
  if (response.status === 412) {
    throw new ApiError(412, "Nothing was written, because the item has changed since it was read. Read it again.");
  }
  const detail = parse(text)?.detail ?? `Unexpected reply with HTTP status ${response.status}`;
  throw new ApiError(response.status, response.status >= 500 ? `${detail}. ${inDoubt}` : detail);
}

/** Replaces the item with this version, or creates an item if the version is null. */
export function putItem(bucket, key, version, body) {
  const condition = version ? { "If-Match": `"${version}"` } : { "If-None-Match": "*" };
  return write(bucket, key, { method: "PUT", headers: { ...condition, "Content-Type": "application/json" }, body });
}

export function deleteItem(bucket, key, version) {
  return write(bucket, key, { method: "DELETE", headers: { "If-Match": `"${version}"` } });
}

/** Without `ttl`, the fields that are set get the time to live of the bucket. */
export function updateMap(bucket, key, body, ttl) {
  return write(bucket, key, { method: "POST", headers: { "Content-Type": "application/json" }, body }, ttl);
}

/** What the console polls: each feed with the time between two of its requests, if that is more than one round. */
const FEEDS = {
  me: { path: "/api/v1/whoami" },
  health: { path: "/health/cluster" },
  status: { path: "/api/v1/status" },
  counters: { path: "/api/v1/counters" },
  jobs: { path: "/api/v1/jobs" },
  cluster: { path: "/api/v1/cluster" },
  ring: { path: "/api/v1/ring", everyMs: 5000 },
  buckets: { path: "/api/v1/buckets", everyMs: 5000 },
  sizes: { path: "/api/v1/buckets/sizes", everyMs: 30000 },
  repair: { path: "/api/v1/repair", everyMs: 5000 },
  slow: { path: "/api/v1/slow", everyMs: 5000 },
  layouts: { path: "/api/v1/cluster/history", everyMs: 5000 },
};

/** Polls in rounds. A round starts only after the last one has ended, so requests never pile up on a slow node. */
export class Poller {
  #wanted;
  #onRound;
  #fetchedAt = {};
  #timer = null;
  #isBusy = false;
  #isStopped = false;

  /** `wanted()` names the feeds to poll; `onRound` gets a round's start time, replies and errors. */
  constructor(wanted, onRound) {
    this.#wanted = wanted;
    this.#onRound = onRound;
  }

  /** Starts a round, unless one is running. A hidden page does not poll: call this again when it is shown. */
  async poll() {
    if (this.#isBusy || this.#isStopped || document.hidden) return;
    clearTimeout(this.#timer);
    this.#isBusy = true;
    const round = { at: Date.now(), replies: {}, errors: {} };
    // The login goes first and alone: a revoked password then fails once, not once for each feed.
    await this.#fetch("me", round);
    const due =
      round.errors.me || this.#isStopped || document.hidden ? [] : this.#wanted().filter((name) => this.#isDue(name));
    await Promise.all(due.map((name) => this.#fetch(name, round)));
    this.#isBusy = false;
    if (this.#isStopped) return;
    this.#timer = setTimeout(() => this.poll(), Math.min(POLL_MS, round.at + POLL_MS - Date.now()));
    this.#onRound(round);
  }

  /** Makes the slow feeds due, too. */
  pollAll() {
    this.#fetchedAt = {};
    this.poll();
  }

  stop() {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }

  #isDue(name) {
    return Math.abs(Date.now() - (this.#fetchedAt[name] ?? 0)) >= (FEEDS[name].everyMs ?? 0);
  }

  async #fetch(name, round) {
    try {
      round.replies[name] = await get(FEEDS[name].path);
      this.#fetchedAt[name] = round.at;
    } catch (error) {
      round.errors[name] = error;
    }
  }
}
