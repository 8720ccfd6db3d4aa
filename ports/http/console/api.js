// The node's HTTP API, and the loop that polls it.

const POLL_MS = 1000;
// Longer than the node waits for a silent member, and than the default timeout of a read.
const TIMEOUT_MS = 8000;
const LISTING_MS = 20_000;

// The password lives in this variable only: a reload forgets it, and no other page can make the browser send it.
let authorization = null;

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

async function exchange(path) {
  try {
    const response = await fetch(path, {
      headers: authorization ? { Authorization: authorization } : {},
      // Otherwise the browser answers a 401 with its own dialog, and then caches the password.
      credentials: "omit",
      cache: "no-store",
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    return { response, text: await response.text() };
  } catch (error) {
    throw new ApiError(
      0,
      error.name === "TimeoutError" ? "The node did not reply in time." : "The node can't be reached.",
    );
  }
}

function parse(text) {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}

export async function get(path) {
  return bodyOf(await exchange(path));
}

function bodyOf({ response, text }) {
  const body = parse(text);
  // The verdict "unavailable" comes with the status 503, and is a reply like any other.
  if (body !== null && (response.ok || body.verdict)) return body;
  throw new ApiError(response.status, body?.detail ?? `Unexpected reply with HTTP status ${response.status}.`);
}

/** Up to `limit` keys. A busy node ends a page early, even without a key, so this follows the cursor for a while. */
export async function listKeys(bucket, cursor, limit) {
  const listed = { keys: [], next: cursor, incomplete: [] };
  const deadline = Date.now() + LISTING_MS;
  do {
    const query = new URLSearchParams({ cursor: listed.next ?? "", limit: limit - listed.keys.length });
    const page = await get(`/v1/buckets/${encodeURIComponent(bucket)}/keys?${query}`);
    listed.keys.push(...page.keys);
    listed.incomplete = [...new Set([...listed.incomplete, ...page.incomplete])];
    listed.next = page.next;
  } while (listed.next && listed.keys.length < limit && Date.now() < deadline);
  return listed;
}

/** Up to `limit` changes after the cursor, without waiting. An empty cursor starts now. */
export function readChanges(bucket, cursor, limit) {
  const query = new URLSearchParams({ cursor, limit, from_now: true, wait_ms: 0 });
  return get(`/v1/buckets/${encodeURIComponent(bucket)}/changes?${query}`);
}

/** The key travels in base64url, because a browser would resolve a key such as ".." as a path. */
export async function readKey(bucket, key) {
  const encoded = toBase64(key).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
  const reply = await exchange(`/api/v1/buckets/${encodeURIComponent(bucket)}/keys/${encoded}?encoding=base64url`);
  // The version stays text, because a number would round it to 53 bits.
  return { ...bodyOf(reply), version: reply.response.headers.get("Cartwheel-Version") };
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
