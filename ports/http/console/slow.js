// The slow logs of all nodes: who has sent the slowest requests, and where their time went.

import { card, count, duration, empty, h, latency, nodeName, sum, table } from "./dom.js";
import { loggedKey } from "./tables.js";

const SHOWN_MAX = 50;
const PHASES = { queue_us: "queue", keys_us: "keys", ranges_us: "ranges", transactions_us: "transactions" };

/** The requests of each bucket and user, the most expensive first. */
function sourcesOf(requests) {
  const sources = new Map();
  for (const { bucket, user, duration_us, costs } of requests) {
    const key = JSON.stringify([bucket, user]);
    const source = sources.get(key) ?? { key, bucket, user, requests: 0, duration_us: 0, records: 0 };
    source.requests += 1;
    source.duration_us += duration_us;
    source.records += costs.records;
    sources.set(key, source);
  }
  return [...sources.values()].sort((a, b) => b.duration_us - a.duration_us);
}

function phases({ duration_us, costs }) {
  const times = Object.entries(PHASES).map(([field, name]) => [name, costs[field]]);
  times.push(["port", duration_us - sum(times.map(([, us]) => us))]);
  const long = times.filter(([, us]) => us >= 1000);
  return long.map(([name, us]) => `${name} ${latency(us)}`).join(", ");
}

function records({ costs }) {
  return [count(costs.records), costs.tombstones > 0 && h("small", {}, `${count(costs.tombstones)} deleted or expired`)];
}

const SOURCE_COLUMNS = [
  { title: "Bucket", cell: ({ bucket }) => h("strong", {}, bucket) },
  { title: "User", cell: ({ user }) => user },
  { title: "Slow requests", class: "number", cell: ({ requests }) => count(requests) },
  { title: "Total time", class: "number", cell: ({ duration_us }) => latency(duration_us) },
  { title: "Records", class: "number", cell: ({ records }) => count(records) },
];

const REQUEST_COLUMNS = [
  { title: "Time", class: "number", cell: ({ duration_us }) => latency(duration_us) },
  { title: "Request", cell: ({ operation, port }) => [h("strong", {}, operation), h("small", {}, `${port} port`)] },
  { title: "Bucket and key", class: "prose", cell: ({ bucket, key }) => [bucket, key && h("small", {}, key)] },
  { title: "Client", class: "optional", cell: ({ user, address }) => user ?? address },
  { title: "Phases", class: "prose optional", cell: phases },
  { title: "Records", class: "number", cell: records },
  { title: "Node", class: "name optional", cell: ({ node }) => nodeName(node) },
  { title: "Age", class: "number optional", cell: ({ time_ms }) => duration(Math.max(0, Date.now() - time_ms)) },
];

function shownKey({ bucket: name, key }, buckets) {
  const schema = buckets?.find(({ bucket }) => bucket.name === name)?.bucket.table;
  return (key && schema && loggedKey(schema, key)) ?? key;
}

export function slowPage({ slow, buckets }) {
  if (!slow) return empty("Loading…");
  const requests = slow.flatMap(({ node, reply }) => (reply?.requests ?? []).map((request) => ({ ...request, node })));
  const silent = slow.filter(({ reply }) => !reply).map(({ node, error }) => `${nodeName(node)}: ${error}`);
  const remark = silent.join("; ") || "the 32 slowest of each node and minute, for 15 minutes";
  if (requests.length === 0) return card("Slow requests", remark, empty("No slow request is known."));
  requests.sort((a, b) => b.duration_us - a.duration_us);
  const sources = table(SOURCE_COLUMNS, sourcesOf(requests).slice(0, SHOWN_MAX), ({ key }) => key);
  const rows = requests.slice(0, SHOWN_MAX).map((request) => ({ ...request, key: shownKey(request, buckets) }));
  const slowest = table(REQUEST_COLUMNS, rows, ({ node, id }) => `${node} ${id}`);
  return [card("By bucket and user", null, sources), card("Slow requests", remark, slowest)];
}
