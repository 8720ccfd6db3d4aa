// The buckets with their load, limits and policies.

import { badge, card, count, duration, empty, h, size, table } from "./dom.js";

const CONFLICT_RULES = { siblings: "siblings", lww: "last writer wins" };

/** Every role includes reading. The node enforces this; the console only avoids offering what would be refused. */
export function mayRead({ user, grants }, name) {
  return user === null || grants.some(({ bucket }) => bucket === "*" || bucket === name);
}

function isLinearizable({ conflict }) {
  return conflict === "linearizable";
}

function quorumKind(bucket) {
  if (isLinearizable(bucket)) return "majority";
  const isByZone = [bucket.r, bucket.w].every((level) => level === "local" || level === "each");
  const isStrict = bucket.strict || isByZone;
  const minimums = ["pr", "pw", "dw"].filter((name) => bucket[name] > 0).map((name) => `${name} = ${bucket[name]}`);
  return [isStrict ? "strict" : "sloppy", ...minimums].join(", ");
}

function conflictRule({ conflict, stamp_on_arrival }) {
  return (CONFLICT_RULES[conflict] ?? conflict) + (stamp_on_arrival ? ", stamped on arrival" : "");
}

function mostSiblings(bucket) {
  return isLinearizable(bucket) ? "none" : count(bucket.siblings_max);
}

function feedRetention(me, { name, feed_retention_ms }) {
  if (!feed_retention_ms) return "off";
  const link = h("a", { href: `#buckets/${name}`, "aria-label": `watch ${name}` }, "watch");
  return [duration(feed_retention_ms), mayRead(me, name) && [" · ", link]];
}

function kind({ value_type, ordered, partitioned, redis_database, table }) {
  if (table) return ["DynamoDB table", ...table.indexes.map((index) => `index ${index.name}`)].join(", ");
  const database = redis_database === undefined ? "" : `, Redis database ${redis_database}`;
  return value_type + (ordered ? ", ordered" : "") + (partitioned ? ", partitioned" : "") + database;
}

function quota(sizes, { name, quota_bytes }) {
  if (!quota_bytes) return "none";
  const isExceeded = sizes?.some((own) => own.name === name && own.bytes > quota_bytes);
  return isExceeded ? badge("warn", `${size(quota_bytes)}: exceeded`) : size(quota_bytes);
}

function rateLimit({ rate_limit }) {
  return rate_limit ? `${count(rate_limit)}/s per node` : "none";
}

export function bucketsPage({ me, buckets, sizes, history }) {
  if (!buckets) return empty("Loading…");
  const link = ({ name }) => h("strong", {}, mayRead(me, name) ? h("a", { href: `#keys/${name}` }, name) : name);
  const counted = (field, show) => (bucket) => {
    const own = sizes?.find(({ name }) => name === bucket.name);
    return own ? show(own[field]) : "…";
  };
  const rate = (field) => (bucket) => count(history.bucketRate(bucket.name, field));
  const usage = [
    { title: "Bucket", cell: link },
    { title: "Type", cell: kind },
    { title: "Keys", class: "number", cell: counted("keys", count) },
    { title: "Size", class: "number", cell: counted("bytes", size) },
    { title: "Quota", class: "number", cell: (bucket) => quota(sizes, bucket) },
    { title: "Requests/s", class: "number", cell: rate("requests") },
    { title: "Errors/s", class: "number", cell: rate("errors") },
    { title: "Rate limit", class: "number", cell: rateLimit },
    { title: "Feed", cell: (bucket) => feedRetention(me, bucket) },
  ];
  const policies = [
    { title: "Bucket", cell: ({ name }) => h("strong", {}, name) },
    { title: "Expiry", cell: ({ ttl_ms }) => (ttl_ms ? duration(ttl_ms) : "never") },
    ...["n", "r", "w"].map((name) => ({ title: name, cell: (bucket) => bucket[name] })),
    { title: "Quorum", cell: quorumKind },
    { title: "Conflicts", cell: conflictRule },
    { title: "Durability", cell: ({ durability }) => durability },
    { title: "Longest key", class: "number", cell: ({ key_len_max }) => size(key_len_max) },
    { title: "Largest value", class: "number", cell: ({ value_len_max }) => size(value_len_max) },
    { title: "Most siblings", class: "number", cell: mostSiblings },
  ];
  const rows = buckets.map(({ bucket }) => bucket);
  const tableOf = (columns) => table(columns, rows, ({ name }) => name);
  return [
    card("Buckets", "choose a bucket to explore its keys", tableOf(usage)),
    card("Policies", null, tableOf(policies)),
  ];
}
