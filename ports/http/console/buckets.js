// The buckets with their load, limits and policies.

import { badge, card, count, duration, empty, h, plural, size, table } from "./dom.js";

const CONFLICT_RULES = { siblings: "siblings", lww: "last writer wins" };
const VALUE_NOUNS = { set: "element", map: "field" };

/** Every role includes reading. The node enforces this; the console only avoids offering what would be refused. */
export function mayRead({ user, grants }, name) {
  return user === null || grants.some(({ bucket }) => bucket === "*" || bucket === name);
}

export function isOfNodes(name) {
  return name.startsWith("@");
}

export function mayWrite({ user, grants }, name) {
  const allows = ({ bucket, role }) => (bucket === "*" || bucket === name) && ["write", "admin"].includes(role);
  return !isOfNodes(name) && (user === null || grants.some(allows));
}

/** The card to show if the user can't read the bucket of this name, or else null. No other bucket may stand in. */
export function unreadableCard({ me, buckets }, name) {
  const others = h("p", {}, h("a", { href: "#buckets" }, "Choose another bucket"));
  if (!mayRead(me, name)) {
    const grant = h("code", {}, `cartwheel user grant ${me.user} read --bucket ${shellWord(name)}`);
    const text = empty(`You may not read the bucket ${name}. An administrator can change that with `, grant, ".");
    return card("No access", null, text, others);
  }
  if (buckets.some(({ bucket }) => bucket.name === name)) return null;
  const deleted = buckets.filter(({ bucket }) => bucket.deletion?.name === name);
  const latest = deleted.toSorted((a, b) => b.bucket.deletion.time_ms - a.bucket.deletion.time_ms)[0];
  const undo = latest && [
    ` It was deleted, and until ${new Date(latest.restorable_until_ms).toLocaleString()} you can restore it with `,
    h("code", {}, `cartwheel restore --bucket ${name}`),
    ".",
  ];
  return card("No such bucket", null, empty(`The cluster has no bucket ${name}.`, undo), others);
}

/** Anyone can write a link, so only a valid name goes from the address into a command that is meant to be copied. */
function shellWord(name) {
  return /^[\w.@-]+$/.test(name) ? name : "NAME";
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

function conflictRule({ conflict, value_type, stamp_on_arrival }) {
  if (value_type !== "bytes") return "merged";
  return (CONFLICT_RULES[conflict] ?? conflict) + (stamp_on_arrival ? ", stamped on arrival" : "");
}

/** One setting limits the siblings of a key, the elements of a set, and the fields of a map. */
function mostValues(bucket) {
  if (isLinearizable(bucket) || bucket.value_type === "counter") return "1 value";
  return plural(bucket.siblings_max, VALUE_NOUNS[bucket.value_type] ?? "sibling");
}

function feedRetention(me, { name, feed_retention_ms }) {
  if (!feed_retention_ms) return "off";
  const link = h("a", { href: `#buckets/${name}`, "aria-label": `watch ${name}` }, "watch");
  return [duration(feed_retention_ms), mayRead(me, name) && [" · ", link]];
}

/** The word that `cartwheel bucket list` has for the bucket. */
function kindOf({ table, redis_database, value_type, conflict }) {
  if (table) return "table";
  if (redis_database !== undefined) return "redis";
  return value_type === "bytes" ? conflict : value_type;
}

function kindDetails({ ordered, partitioned, redis_database, table }) {
  if (table) return table.indexes.map((index) => `index ${index.name}`);
  const database = redis_database !== undefined && `database ${redis_database}`;
  return [database, ordered && "ordered", partitioned && "partitioned"].filter(Boolean);
}

function kind(bucket) {
  return [kindOf(bucket), h("small", {}, kindDetails(bucket).join(", "))];
}

function quota(sizes, { name, quota_bytes }) {
  if (!quota_bytes) return "none";
  const isExceeded = sizes?.some((own) => own.name === name && own.bytes > quota_bytes);
  return isExceeded ? badge("warn", `${size(quota_bytes)}: exceeded`) : size(quota_bytes);
}

function rateLimit({ rate_limit }) {
  return rate_limit ? `${count(rate_limit)}/s per node` : "none";
}

/** The buckets that were deleted or truncated with a history, the latest first. */
function deletedCard(me, listed, bytesOf) {
  const deleted = listed.filter(({ bucket }) => bucket.deletion);
  if (deleted.length === 0) return null;
  deleted.sort((a, b) => b.bucket.deletion.time_ms - a.bucket.deletion.time_ms);
  const time = (ms) => new Date(ms).toLocaleString();
  const names = ({ name, deletion }) => [
    h("strong", {}, mayRead(me, name) ? h("a", { href: `#keys/${name}` }, deletion.name) : deletion.name),
    h("small", {}, name),
  ];
  const columns = [
    { title: "Bucket", cell: ({ bucket }) => names(bucket) },
    { title: "Kind", class: "prose", cell: ({ bucket }) => kind(bucket) },
    { title: "Size", class: "number", cell: ({ bucket }) => bytesOf(bucket) },
    { title: "Deleted or truncated", cell: ({ bucket }) => time(bucket.deletion.time_ms) },
    { title: "Can be restored until", cell: ({ restorable_until_ms }) => time(restorable_until_ms) },
  ];
  const undo = ["undo with ", h("code", {}, "cartwheel restore --bucket NAME --as NEW")];
  return card("Deleted buckets", undo, table(columns, deleted, ({ bucket }) => bucket.name));
}

export function bucketsPage({ me, buckets, sizes, history, showsOwnBuckets }, toggleOwnBuckets) {
  if (!buckets) return empty("Loading…");
  const link = ({ name }) => h("strong", {}, mayRead(me, name) ? h("a", { href: `#keys/${name}` }, name) : name);
  const counted = (field, show) => (bucket) => {
    const own = sizes?.find(({ name }) => name === bucket.name);
    return own ? show(own[field]) : "…";
  };
  const rate = (field) => (bucket) => count(history.bucketRate(bucket.name, field));
  const usage = [
    { title: "Bucket", cell: link },
    { title: "Kind", class: "prose", cell: kind },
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
    { title: "History", cell: ({ history_ms }) => (history_ms ? duration(history_ms) : "off") },
    ...["n", "r", "w"].map((name) => ({ title: name, cell: (bucket) => bucket[name] })),
    { title: "Quorum", cell: quorumKind },
    { title: "Conflicts", cell: conflictRule },
    { title: "Durability", cell: ({ durability }) => durability },
    { title: "Longest key", class: "number", cell: ({ key_len_max }) => size(key_len_max) },
    { title: "Largest value", class: "number", cell: ({ value_len_max }) => size(value_len_max) },
    { title: "Most in a key", class: "number", cell: mostValues },
  ];
  const all = buckets.map(({ bucket }) => bucket).filter(({ deletion }) => !deletion);
  const rows = all.filter(({ name }) => showsOwnBuckets || !isOfNodes(name));
  const ownCount = all.filter(({ name }) => isOfNodes(name)).length;
  const toggleText = `${showsOwnBuckets ? "Hide" : "Show"} ${plural(ownCount, "bucket")} of the nodes`;
  const toggle = h("div", { class: "actions" }, h("button", { class: "small", onclick: toggleOwnBuckets }, toggleText));
  const tableOf = (columns) => table(columns, rows, ({ name }) => name);
  return [
    card("Buckets", "choose a bucket to explore its keys", tableOf(usage), ownCount > 0 && toggle),
    deletedCard(me, buckets, counted("bytes", size)),
    card("Policies", null, tableOf(policies)),
  ];
}
