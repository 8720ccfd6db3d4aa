// The buckets with their policies.

import { card, count, duration, empty, h, size, table } from "./dom.js";

const CONFLICT_RULES = { siblings: "siblings", lww: "last writer wins", refuse: "refuse" };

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
  const isStrict = bucket.strict || isByZone || bucket.conflict === "refuse";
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

export function bucketsPage({ me, buckets, sizes }) {
  if (!buckets) return empty("Loading…");
  const link = ({ name }) => h("strong", {}, mayRead(me, name) ? h("a", { href: `#keys/${name}` }, name) : name);
  const estimate = (field, show) => (bucket) => {
    const own = sizes?.find(({ name }) => name === bucket.name);
    return own ? show(own[field]) : "…";
  };
  const columns = [
    { title: "Bucket", cell: link },
    { title: "Type", cell: ({ value_type, ordered }) => value_type + (ordered ? ", ordered" : "") },
    { title: "~Keys", class: "number", cell: estimate("keys", count) },
    { title: "~Size", class: "number", cell: estimate("bytes", size) },
    { title: "Expiry", cell: ({ ttl_ms }) => (ttl_ms ? duration(ttl_ms) : "never") },
    ...["n", "r", "w"].map((name) => ({ title: name, cell: (bucket) => bucket[name] })),
    { title: "Quorum", cell: quorumKind },
    { title: "Conflicts", cell: conflictRule },
    { title: "Durability", cell: ({ durability }) => durability },
    { title: "Feed", cell: (bucket) => feedRetention(me, bucket) },
    { title: "Longest key", class: "number", cell: ({ key_len_max }) => size(key_len_max) },
    { title: "Largest value", class: "number", cell: ({ value_len_max }) => size(value_len_max) },
    { title: "Most siblings", class: "number", cell: mostSiblings },
  ];
  const rows = buckets.map(({ bucket }) => bucket);
  return card(
    "Buckets",
    "choose a bucket to explore its keys",
    table(columns, rows, ({ name }) => name),
  );
}
